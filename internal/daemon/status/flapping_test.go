package status

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/alertlog"
)

func TestTheRemedyForFlappingNamesOnlySettingsThatCanHelp(t *testing.T) {
	server := []config.Tracker{{Kind: config.TrackCheck, Subject: "tcp", Check: &config.Check{Type: "tcp", Port: 53}}}
	link := []config.Tracker{{Kind: config.TrackInterface, Subject: "eth1"}}
	tests := map[string]struct {
		missedAdverts       bool
		change              func(*config.Config)
		wantFall, wantPeers bool
	}{
		"a tracked server": {
			change:   func(c *config.Config) { c.VRRP[0].Track = server },
			wantFall: true,
		},
		"a server that the sync group tracks": {
			change: func(c *config.Config) {
				c.SyncGroups = []config.SyncGroup{{Name: "all", Members: []string{"edge"}, Track: server}}
			},
			wantFall: true,
		},
		"a tracked interface, which has no fall": {
			change: func(c *config.Config) { c.VRRP[0].Track = link },
		},
		"lost multicast": {
			missedAdverts: true,
			change:        func(c *config.Config) { c.VRRP[0].Track = server },
			wantPeers:     true,
		},
		"lost unicast": {
			missedAdverts: true,
			change:        func(c *config.Config) { c.VRRP[0].Peers = []netip.Addr{netip.MustParseAddr("192.0.2.3")} },
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var moves alertlog.Moves
			for range alertlog.FlappingMoves {
				moves = moves.After("a failure", test.missedAdverts, noon)
			}
			v := healthyView()
			test.change(v.Config)
			v.Unplanned = map[string]alertlog.Moves{"edge": moves}
			got := strings.Join(v.Status().Problems, "\n")
			if strings.Contains(got, "tracker's fall") != test.wantFall {
				t.Errorf("the problems are %q; should they name fall? %v", got, test.wantFall)
			}
			if strings.Contains(got, "set peers") != test.wantPeers {
				t.Errorf("the problems are %q; should they name peers? %v", got, test.wantPeers)
			}
		})
	}
}
