package preflight

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestOnlyTestsWithAClearResultCountAsPassed(t *testing.T) {
	unreadable := []facts.Unknown{{What: "the firewall", Reason: "permission denied"}}
	tests := map[string]struct {
		host  facts.Host
		heard facts.Segment
		want  string
	}{
		"no firewall":            {want: "router_id firewall"},
		"an unreadable firewall": {host: facts.Host{Unknown: unreadable}, want: "router_id"},
		"legacy iptables": {
			host: facts.Host{Firewall: firewall.Tables{Legacy: []string{"ip filter"}}},
			want: "router_id",
		},
		"no test packets": {host: facts.Host{Firewall: firewall.Tables{NFT: []string{"filter"}}}, want: "router_id"},
		"a failed trace":  {heard: facts.Segment{Untraced: "busy"}, want: "router_id"},
		"a deaf host":     {heard: facts.Segment{Unknown: []facts.Unknown{{What: "adverts"}}}, want: "firewall"},
	}
	for name, test := range tests {
		s := Segment{in: doctor.Input{Config: configtest.Pair("lvs1"), Host: &test.host, Segment: &test.heard}}
		var subjects []string
		for _, line := range s.passed() {
			subject, _, _ := strings.Cut(line, ":")
			subjects = append(subjects, subject)
		}
		if got := strings.Join(subjects, " "); got != test.want {
			t.Errorf("%s: passed %q, want %q", name, got, test.want)
		}
	}
}

// Both haldir init and haldir check --director print these findings.
func TestFirewallThatCouldNotBeTestedIsAFinding(t *testing.T) {
	for untraced, want := range map[string]bool{"": false, "no /dev/net/tun": true} {
		s := Segment{in: doctor.Input{Config: configtest.Pair("lvs1"), Segment: &facts.Segment{Untraced: untraced}}}
		if got := slices.ContainsFunc(s.Findings(), doctor.Finding.IsOfFirewall); got != want {
			t.Errorf("untraced %q: got a finding: %v, want %v", untraced, got, want)
		}
	}
}
