package track

import (
	"testing"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestReplicaIsOutWithoutAFault(t *testing.T) {
	replica := Factor{Name: "patroni", Status: Down, Server: true, NotLeader: true}
	tests := []struct {
		name         string
		other        Factor
		why, servers string
	}{
		{
			name:  "healthy",
			other: Factor{Name: "uplink", Status: Up},
			why:   "not the leader",
		},
		{
			name:  "a weight",
			other: Factor{Name: "uplink", Status: Down, Weight: -10},
			why:   "not the leader",
		},
		{
			name:  "a fault",
			other: Factor{Name: "uplink", Status: Down},
			why:   "uplink is down",
		},
		{
			name:    "an excused server",
			other:   Factor{Name: "proxy", Status: Down, Server: true, LastResort: true},
			why:     "not the leader",
			servers: "proxy is down",
		},
	}
	for _, test := range tests {
		got := Effective(100, []Factor{replica, test.other}, EffectivePriority{Eligible: true}, waitIsOver)
		ineligible := got.IneligibleReason() == vrrp.ReasonNotLeader && !got.LastResort
		if !ineligible || got.Why != test.why || got.DownServers.String() != test.servers {
			t.Errorf("%s: %+v", test.name, got)
		}
	}
}
