package load

import (
	"slices"
	"testing"
)

const syslogService = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 100
addresses = ["192.0.2.100/24"]
[[service]]
name = "syslog"
listen = ["192.0.2.100:514"]
protocol = "udp"
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }]
`

func TestUDPSchedulerBalancesOrIsWarnedOf(t *testing.T) {
	tests := []struct {
		settings, scheduler string
		warned              bool
	}{
		{"", "wlc", false},
		{"scheduler = 'lc'", "lc", false},
		{"scheduler = 'sed'", "sed", true},
		{"scheduler = 'nq'", "nq", true},
		{"scheduler = 'ovf'", "ovf", true},
		{"one_packet = true", "wrr", false},
		{"one_packet = true\nstateless = true", "mh", false},
		{"one_packet = true\nscheduler = 'rr'", "rr", false},
		{"one_packet = true\nscheduler = 'wlc'", "wlc", true},
	}
	for _, test := range tests {
		c := loadText(t, syslogService+test.settings, testHost())
		if got := c.Services[0].Scheduler; got != test.scheduler || (len(c.Warnings) > 0) != test.warned {
			t.Errorf("%q: scheduler %s, with the warnings %v", test.settings, got, c.Warnings)
		}
	}
}

// Every release computes the digest with wlc here, and confirmed.json stores it.
func TestDerivedSchedulerKeepsTheDigest(t *testing.T) {
	unset := loadText(t, syslogService+"one_packet = true", testHost())
	set := loadText(t, syslogService+"one_packet = true\nscheduler = 'wlc'", testHost())
	if unset.Digest() != set.Digest() {
		t.Error("the derived scheduler changes the digest")
	}
	want := []string{`service "syslog": scheduler: wrr (default) -> wlc`}
	if got := Changes(unset, set); !slices.Equal(got, want) {
		t.Errorf("a reload reports %q, want %q", got, want)
	}
}
