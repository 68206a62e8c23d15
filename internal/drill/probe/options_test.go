package probe

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestOptionsAreChecked(t *testing.T) {
	good := Target{Address: netip.MustParseAddrPort("192.0.2.100:80"), Protocol: "http", Rate: 500}
	withTarget := func(change func(*Target)) Options {
		target := good
		change(&target)
		return Options{Targets: []Target{target}}
	}
	tests := []struct {
		options Options
		want    string
	}{
		{Options{}, "no service to probe"},
		{Options{Targets: []Target{good, good, good}}, "1500 requests a second to all services together"},
		{Options{Targets: []Target{good}, Timeout: time.Hour}, "must be 1ms to 1m"},
		{Options{Targets: []Target{good}, Longest: time.Hour}, "must be 0s to 10m"},
		{withTarget(func(t *Target) { t.Address = netip.AddrPort{} }), "expected the address and port"},
		{withTarget(func(t *Target) { t.Address = netip.MustParseAddrPort("224.0.0.18:80") }),
			"expected the address and port"},
		{withTarget(func(t *Target) { t.Protocol = "sctp" }), "must be udp, tcp or http"},
		{withTarget(func(t *Target) { t.Rate = 0 }), "must be 1 to 1000"},
		{withTarget(func(t *Target) { t.Path = "up" }), "must begin with /"},
		{withTarget(func(t *Target) { t.Path = "/a b" }), "must not contain spaces"},
		{withTarget(func(t *Target) { t.Host = "a\r\nX: y" }), "spaces or control"},
		{withTarget(func(t *Target) { t.Status = 42 }), "must be 100 to 599"},
		{withTarget(func(t *Target) { t.Lasting = -1 }), "must be 0 to 100"},
		{withTarget(func(t *Target) {
			t.Protocol = "tcp"
			t.Status = 200
		}), "valid only for HTTP"},
		{withTarget(func(t *Target) {
			t.Protocol = "tcp"
			t.Who = "Server"
		}), "have no header"},
		{withTarget(func(t *Target) { t.Protocol = "udp" }), "say what to send"},
	}
	for _, c := range tests {
		_, err := c.options.Checked()
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: the error is %v, want %q", c.options, err, c.want)
		}
	}
	twoGood := Options{Targets: []Target{good, good}}
	o, err := twoGood.Checked()
	if err != nil || o.Timeout != DefaultTimeout || o.Longest != MaxTime {
		t.Errorf("two good targets become %+v, %v", o, err)
	}
}
