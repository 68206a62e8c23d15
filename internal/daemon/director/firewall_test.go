package director

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestBothNodesNameTheFirewallThatDropsAdverts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.end()
		reportFirewall := func(now vrrp.Blocked) {
			blocked := speaker.Blocked{Router: "edge", Blocked: now}
			if err := p.nodes["lvs2"].atSpeaker.Send(speaker.KindBlocked, "edge", blocked); err != nil {
				t.Fatal(err)
			}
			settle(3 * election)
		}
		reportFirewall(vrrp.Blocked{In: true})
		const verdict = "Redundant with a difference: lvs1 holds the VIP, lvs2 can take over, " +
			"but the firewall on lvs2 drops VRRP adverts (IP protocol 112)."
		const remedy = "open [{eth0 false false false}]"
		p.wantVerdicts("the firewall drops adverts", map[string]string{"lvs1": verdict, "lvs2": verdict})
		tests := map[string]string{
			"lvs1": "allow VRRP in that firewall; haldir status on that node prints the command",
			"lvs2": remedy,
		}
		for name, want := range tests {
			s, err := p.nodes[name].director.backend.Status(t.Context())
			if err != nil || s.Pair.Remedy != want {
				t.Errorf("the remedy on %s is %q, %v, want %q", name, s.Pair.Remedy, err, want)
			}
		}
		reportFirewall(vrrp.Blocked{})
		p.wantVerdicts("the firewall is open", map[string]string{"lvs1": "OK", "lvs2": "OK"})
		events, _ := p.nodes["lvs2"].events(0)
		events = withPrefix(events, "firewall")
		want := []string{
			"firewall lvs2: drops VRRP adverts (IP protocol 112 (remedy: " + remedy + "))",
			"firewall lvs2: accepts adverts",
		}
		if !slices.Equal(events, want) {
			t.Errorf("the events are %q, want %q", events, want)
		}
	})
}
