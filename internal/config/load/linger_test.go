package load

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
)

const lingerBlock = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
addresses = ["192.0.2.100/24"]
`

func TestLingerIsRefusedWhereItCannotWork(t *testing.T) {
	const linger = "linger = \"10s\"\n"
	tests := map[string]string{
		`linger = "-1s"`:                     "24h",
		`linger = "25h"`:                     "24h",
		linger + `units = ["wg.service"]`:    "its units run only on the master",
		linger + `move.take = ["/bin/true"]`: "a cloud delivers packets",
		linger + `track = [{ check = { port = 8008 }, leader = true }]`: "no longer the leader",
	}
	for keys, want := range tests {
		_, err := tryLoadText(t, lingerBlock+keys, testHost())
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want an error with %q", keys, err, want)
		}
	}
}

func TestMaxPauseSaysWhatItNeeds(t *testing.T) {
	const pause = "max_pause = \"2s\"\n"
	tests := map[string]string{
		pause:                            `linger = "30s" in this block`,
		pause + `linger = "2s"`:          "a longer linger",
		pause + `units = ["wg.service"]`: "no max_pause in this block",
		`max_pause = "11s"`:              `up to "10s"`,
	}
	for keys, want := range tests {
		_, err := tryLoadText(t, lingerBlock+keys, testHost())
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want an error with %q", keys, err, want)
		}
	}
}

func TestMaxPauseInPartOfAGroupCausesWarning(t *testing.T) {
	const keys = "linger = \"30s\"\nmax_pause = \"2s\"\n"
	const group = "[[sync_group]]\nname = \"both\"\nmembers = [\"edge\", \"inner\"]\n"
	inner := strings.NewReplacer("edge", "inner", "51", "52", ".100", ".101").Replace(lingerBlock)
	for rest, want := range map[string]bool{group: true, keys + group: false, "": false} {
		c := loadText(t, lingerBlock+keys+inner+rest, testHost())
		if warns := strings.Contains(fmt.Sprint(c.Warnings), `"inner" moves with this block`); warns != want {
			t.Errorf("with %q, the warnings are %v", rest, c.Warnings)
		}
	}
}

func TestServiceThatCannotLingerCausesWarning(t *testing.T) {
	const service = "linger = \"10s\"\n[[service]]\nname = \"web\"\nlisten = [\"192.0.2.100:80\"]\nforward = \"dr\"\n"
	const remote = "real = [{ address = \"192.0.2.11\" }]\n"
	const stateless = "[[service]]\nname = \"other\"\nlisten = [\"192.0.2.100:81\"]\nforward = \"dr\"\nstateless = true\n"
	tests := map[string]string{
		remote:                               "",
		remote + `sorry = "local"`:           "it has a local server",
		remote + stateless + remote:          "a stateless service",
		`real = [{ address = "192.0.2.1" }]`: "this node is also a real server",
	}
	for keys, want := range tests {
		opt := twoNetworks()
		opt.RequireDirector = true
		warnings := fmt.Sprint(loadText(t, lingerBlock+service+keys, opt).Warnings)
		warns := strings.Contains(warnings, "despite linger: "+want)
		if warns != (want != "") {
			t.Errorf("%s: the warnings are %q, want %q", keys, warnings, want)
		}
	}
}

func TestServiceOnAnInterfaceWithOnlyTheVIPCausesWarning(t *testing.T) {
	const text = `[[vrrp]]
name = "edge"
interface = "eth1"
router_id = 51
addresses = ["203.0.113.100/24 dev eth0"]
linger = "%s"
[[service]]
name = "web"
listen = ["203.0.113.100:80"]
forward = "dr"
real = [{ address = "%s" }]
`
	tests := map[string]struct {
		linger, onEth0, real string
		dummy, missing, want bool
	}{
		"only IPv6":         {"10s", "fe80::1/64", "10.0.0.11", false, false, true},
		"only the VIP":      {"10s", "203.0.113.100/24", "10.0.0.11", false, false, true},
		"a private address": {"10s", "172.16.0.1/24", "10.0.0.11", false, false, false},
		"a /32":             {"10s", "203.0.113.1/32", "10.0.0.11", false, false, false},
		"a dummy":           {"10s", "fe80::1/64", "10.0.0.11", true, false, false},
		"not there yet":     {"10s", "fe80::1/64", "10.0.0.11", false, true, false},
		"no linger":         {"0s", "fe80::1/64", "10.0.0.11", false, false, false},
		"a real server too": {"10s", "fe80::1/64", "10.0.0.1", false, false, false},
	}
	for name, tt := range tests {
		opt := twoNetworks()
		opt.RequireDirector = true
		opt.IsDummy = func(string) bool { return tt.dummy }
		opt.Awaited = func(string) bool { return true }
		opt.Interfaces = func() ([]string, error) {
			if tt.missing {
				return []string{"eth1"}, nil
			}
			return []string{"eth0", "eth1"}, nil
		}
		opt.Addresses = func() ([]HostAddress, error) {
			return []HostAddress{
				{net.Interface{Index: 2, Name: "eth0"}, netip.MustParsePrefix(tt.onEth0)},
				{net.Interface{Index: 3, Name: "eth1"}, netip.MustParsePrefix("10.0.0.1/24")},
			}, nil
		}
		warnings := fmt.Sprint(loadText(t, fmt.Sprintf(text, tt.linger, tt.real), opt).Warnings)
		if strings.Contains(warnings, "can't linger, because eth0 has no IPv4 address") != tt.want {
			t.Errorf("%s: the warnings are %q, want this one: %v", name, warnings, tt.want)
		}
	}
}
