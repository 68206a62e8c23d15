package track

import (
	"testing"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestReplicaIsOutWithoutAFault(t *testing.T) {
	replica := Factor{Name: "patroni", Status: Down, Server: true, Follows: true}
	for _, test := range []struct {
		name         string
		other        Factor
		why, servers string
	}{
		{"healthy", Factor{Name: "uplink", Status: Up}, "not the leader", ""},
		{"a weight", Factor{Name: "uplink", Status: Down, Weight: -10}, "not the leader", ""},
		{"a fault", Factor{Name: "uplink", Status: Down}, "uplink down", ""},
		{"an excused server", Factor{Name: "proxy", Status: Down, Server: true, LastResort: true},
			"not the leader", "proxy is down"},
	} {
		got := Judge(100, []Factor{replica, test.other}, EffectivePriority{Eligible: true}, true)
		barred := got.Ineligible() == vrrp.ReasonNotLeader && !got.LastResort
		if !barred || got.Why != test.why || got.Servers.String() != test.servers {
			t.Errorf("%s: %+v", test.name, got)
		}
	}
}
