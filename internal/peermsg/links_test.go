package peermsg

import (
	"slices"
	"testing"
	"time"
)

func TestOnlyALinkThatWorkedSteadilyCanBeLost(t *testing.T) {
	type step struct {
		seconds int
		links   []string // the interfaces on which a datagram arrives each second
		lost    bool     // whether eth1 counts as lost afterward
	}
	both := []string{"eth1", "eth0"}
	one := []string{"eth0"}
	firewallRestarts := []step{{15, both, false}, {10, one, false}}
	tests := map[string][]step{
		"it never worked": {{120, one, false}},
		"it worked from the start": {
			{8, both, false}, {3, one, false}, {5, one, true}, {3600, one, true},
			{1, both, false}, {8, one, true}, // a link stays proven
		},
		"it opened late":                     {{10, one, false}, {62, both, false}, {8, one, true}},
		"the firewall restarts":              {{10, one, false}, {2, both, false}, {120, one, false}},
		"the firewall restarts at the start": {{3, both, false}, {120, one, false}},
		"the firewall keeps restarting":      append([]step{{10, one, false}}, slices.Repeat(firewallRestarts, 10)...),
		"the other node pauses":              {{10, both, false}, {20, nil, false}, {2, one, false}, {8, one, true}},
	}
	for name, steps := range tests {
		in := NewInbox("a")
		now := epoch
		for i, step := range steps {
			for range step.seconds {
				now = now.Add(time.Second)
				for _, ifname := range step.links {
					d := messageFrom(t, "lvs2", "b", 1)
					d.Interface = ifname
					d.Watched = ifname != "eth0"
					in.Hear(now, d)
				}
			}
			p := in.Peers(now)[0]
			if p.Interface != "eth0" {
				t.Errorf("%s, step %d: the peer is on %s, which has no adverts", name, i, p.Interface)
			}
			var want []string
			if step.lost {
				want = []string{"eth1"}
			}
			if !slices.Equal(p.LostInterfaces, want) {
				t.Errorf("%s, step %d: lost %v, want %v", name, i, p.LostInterfaces, want)
			}
		}
	}
}
