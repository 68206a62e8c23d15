package pairverdict

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

func TestRemedyNamesAMoveOnlyIfTheOtherNodeIsBetter(t *testing.T) {
	type member = eligibility.Member
	dead := hindrance.Of(hindrance.ServerDown, "proxy")
	web := hindrance.NamesOf("80/tcp")
	const failover = "run haldir failover on a"
	tests := map[string]struct {
		master, backup member
		maintenance    bool
		tooOld         bool
		want           string
	}{
		"a dead server":  {master: member{Lack: dead}, want: failover},
		"on both nodes":  {master: member{Lack: dead}, backup: member{Lack: dead}},
		"a closed port":  {master: member{ClosedPorts: web}, backup: member{OpenPorts: web}, want: failover},
		"closed on both": {master: member{ClosedPorts: web}, backup: member{ClosedPorts: web}},
		"a replica":      {master: member{Lack: dead}, backup: member{Ineligible: hindrance.Of(hindrance.NotLeader)}},
		"a failing script": {
			master: member{ClosedPorts: web, Trackers: peermsg.Passing},
			backup: member{
				OpenPorts: web, Trackers: peermsg.Failing, DownTrackers: hindrance.NamesOf("script primary"),
			},
			want: "run haldir failover --force on a if b can serve even though script primary is down there",
		},
		"an old release": {
			master: member{Lack: dead},
			tooOld: true,
			want: "run haldir failover --force on a if b can serve even though " +
				"it runs a release before " + eligibility.OldestRelease + ", which may not report its faults",
		},
		"a maintenance": {
			master:      member{Lack: dead},
			maintenance: true,
			want:        "run haldir maintenance off on b and then haldir failover on a",
		},
	}
	for name, test := range tests {
		now := time.Now()
		nodes := []eligibility.Node{
			{Name: "a", Here: true}, {Name: "b", LastMessage: now, Maintenance: test.maintenance, TooOld: test.tooOld},
		}
		master, backup := test.master, test.backup
		master.Node, master.Master = "a", true
		backup.Node, backup.CanTakeOver = "b", true
		f := facts{eligibility.Facts{Now: now, Silence: time.Minute, Nodes: nodes}}
		if got := f.move(eligibility.Router{Members: []member{master, backup}}); got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
