package pairverdict

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

func TestABackupWithoutMessagesJudgesItsOwnPorts(t *testing.T) {
	web := []string{"80/tcp"}
	tests := map[string]struct {
		ports          doctor.Ports
		replica, heard bool
		want           api.Cause
	}{
		"all are closed":             {ports: doctor.Ports{Closed: web}, want: api.CauseFirewall},
		"also on a replica":          {ports: doctor.Ports{Closed: web}, replica: true, want: api.CauseFirewall},
		"it is open":                 {ports: doctor.Ports{Open: web}},
		"another one is open":        {ports: doctor.Ports{Closed: web, Open: []string{"443/tcp"}}},
		"another one may be open":    {ports: doctor.Ports{Closed: web, Incomplete: true}},
		"it is not for clients":      {ports: doctor.Ports{Closed: []string{"9100/tcp"}}},
		"the master can be compared": {ports: doctor.Ports{Closed: web}, heard: true},
	}
	for name, test := range tests {
		backup := eligibility.Member{
			Node:           "lvs1",
			CanTakeOver:    true,
			OpenPorts:      hindrance.NamesOf(test.ports.Open...),
			ClosedPorts:    hindrance.NamesOf(test.ports.Closed...),
			AllPortsClosed: test.ports.AllClosed(),
		}
		if test.replica {
			backup.Ineligible = hindrance.Of(hindrance.NotLeader)
		}
		f := healthyFacts()
		f.Routers = []eligibility.Router{{Members: []eligibility.Member{backup, {Node: "lvs2", Master: true}}}}
		if !test.heard {
			f.Nodes[1].LastMessage = time.Time{}
		}
		if v := Judge(f); v.Cause.Name != test.want {
			t.Errorf("%s: %q has the cause %q, want %q", name, v.Text, v.Cause.Name, test.want)
		}
	}
}
