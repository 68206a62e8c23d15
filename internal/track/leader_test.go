package track

import (
	"testing"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestReplicaIsOutWithoutAFault(t *testing.T) {
	replica := Factor{Name: "patroni", Status: Down, Server: true, Follows: true}
	for _, test := range []struct {
		name          string
		other         Factor
		why, unserved string
	}{
		{"healthy", Factor{Name: "uplink", Status: Up}, NotLeader, ""},
		{"a weight", Factor{Name: "uplink", Status: Down, Weight: -10}, NotLeader, ""},
		{"a fault", Factor{Name: "uplink", Status: Down}, "uplink down", ""},
		{"an excused server", Factor{Name: "proxy", Status: Down, Server: true, LastResort: true}, NotLeader, "proxy is down"},
	} {
		got := Judge(100, []Factor{replica, test.other}, EffectivePriority{Eligible: true}, true)
		if got.Ineligible() != vrrp.ReasonNotLeader || got.LastResort || got.Why != test.why || got.Unserved != test.unserved {
			t.Errorf("%s: %+v", test.name, got)
		}
	}
}
