package alertlog

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestOnlyFailuresCountAsUnplannedMoves(t *testing.T) {
	tests := map[string]struct {
		vrrp.Transition
		want uint64
	}{
		"takeover": {vrrp.Transition{From: vrrp.Backup, To: vrrp.Master, Reason: vrrp.ReasonMasterDown, Displaced: lvs1}, 1},
		"cable":    {vrrp.Transition{From: vrrp.Master, To: vrrp.Init, Reason: vrrp.ReasonLinkDown}, 1},
		"start":    {vrrp.Transition{From: vrrp.Backup, To: vrrp.Master, Reason: vrrp.ReasonMasterDown}, 0},
		"failback": {vrrp.Transition{From: vrrp.Master, To: vrrp.Backup, Reason: vrrp.ReasonHigherPriority, Master: lvs1}, 0},
		"standby":  {vrrp.Transition{From: vrrp.Backup, To: vrrp.Init, Reason: vrrp.ReasonLinkDown}, 0},
	}
	for name, test := range tests {
		logger := newTestLogger(t)
		test.Router = "edge"
		logger.Transition(test.Transition, desired.Role{}, Intent{}, start)
		logger.Advance(logger.v)
		if got := logger.Moves()["edge"].Count; got != test.want {
			t.Errorf("%s: %d moves, want %d", name, got, test.want)
		}
		if got := logger.Moves()["edge"].MissedAdverts; got != (name == "takeover") {
			t.Errorf("%s: MissedAdverts is %v", name, got)
		}
	}
}

// A node that has just left maintenance can lose its master before it hears an advert.
func TestTakeoverWithoutAnAdvertIsAFailureIfAMasterHadReported(t *testing.T) {
	tests := map[string]struct {
		report peermsg.Router
		ago    time.Duration // when this node became a backup
		from   string
		want   journal.MoveKind
	}{
		"the master dies":       {peermsg.Router{State: "master"}, time.Second, "lvs1", journal.MoveFailure},
		"it had died long ago":  {peermsg.Router{State: "master"}, time.Minute, "", journal.MoveStart},
		"both nodes just start": {peermsg.Router{State: "backup"}, time.Second, "", journal.MoveStart},
	}
	for name, test := range tests {
		logger := newTestLogger(t)
		logger.hear(test.report, false /* maintenance */)
		backup := desired.Role{State: vrrp.Backup, Since: start.Add(test.ago)}
		logger.v.Now = backup.Since.Add(4 * time.Second)
		takeover := vrrp.Transition{Router: "edge", From: vrrp.Backup, To: vrrp.Master, Reason: vrrp.ReasonMasterDown}
		logger.Transition(takeover, backup, Intent{}, logger.v.Now)
		events := logger.Advance(logger.v)
		if len(events) != 1 || events[0].Move.Kind != test.want || events[0].Move.From != test.from {
			t.Errorf("%s: %+v, want one move of the kind %s from %q", name, events, test.want, test.from)
		}
	}
}

func TestFlapping(t *testing.T) {
	tests := map[string]struct {
		minutesAgo []time.Duration
		want       bool
	}{
		"no move":            {},
		"two":                {minutesAgo: []time.Duration{2, 1}},
		"three":              {minutesAgo: []time.Duration{9, 5, 0}, want: true},
		"three, one too old": {minutesAgo: []time.Duration{10, 5, 0}},
		"three after others": {minutesAgo: []time.Duration{90, 60, 3, 2, 1}, want: true},
	}
	for name, test := range tests {
		var moves Moves
		for _, ago := range test.minutesAgo {
			moves = moves.After("a failure", false /* missedAdverts */, start.Add(-ago*time.Minute))
		}
		if got := moves.Flapping(start); got != test.want {
			t.Errorf("%s: flapping is %v", name, got)
		}
	}
}

func TestGivingWayIsOnlyPlannedIfTheOtherNodeWasBackup(t *testing.T) {
	longMaster := peermsg.Router{State: "master", Priority: 150, StateAgeMS: 60_000}
	backup := peermsg.Router{State: "backup", Priority: 150, StateAgeMS: 60_000}
	tests := map[string]struct {
		report peermsg.Router
		ago    time.Duration
		want   journal.MoveKind
	}{
		"it preempts":                  {backup, time.Second, journal.MovePlanned},
		"it has reported that already": {peermsg.Router{State: "master", StateAgeMS: 5}, 0, journal.MovePlanned},
		"it was cut off":               {longMaster, time.Minute, journal.MoveSplitBrain},
		"only its adverts were lost":   {longMaster, 0, journal.MoveSplitBrain},
		"it hasn't reported for long":  {backup, time.Minute, journal.MoveUnknown},
		"an owner may have rebooted":   {peermsg.Router{State: "master", Priority: 255}, time.Minute, journal.MoveUnknown},
	}
	for name, test := range tests {
		logger := newTestLogger(t)
		logger.hear(test.report, false /* maintenance */)
		logger.v.Now = start.Add(test.ago)
		yield := vrrp.Transition{
			Router: "edge", From: vrrp.Master, To: vrrp.Backup, Reason: vrrp.ReasonHigherPriority, Master: lvs1,
		}
		logger.Transition(yield, desired.Role{}, Intent{}, logger.v.Now)
		if events := logger.Advance(logger.v); len(events) != 1 || events[0].Move.Kind != test.want {
			t.Errorf("%s: %+v, want one move of the kind %s", name, events, test.want)
		}
	}
}

// In a failback, a group follows its first member to backup before the others have heard the new master.
func TestGroupThatGivesWayNamesItsSuccessor(t *testing.T) {
	logger := newTestLogger(t)
	logger.hear(peermsg.Router{State: "master"}, false /* maintenance */)
	c := configtest.Pair("lvs2")
	second := c.VRRP[0]
	second.Name = "inner"
	c.VRRP = append(c.VRRP, second)
	c.SyncGroups = []config.SyncGroup{{Name: "both", Members: []string{"edge", "inner"}}}
	logger.v.Index = nodeview.NewIndex(c)
	logger.v.Roles = map[string]desired.Role{
		"edge":  {State: vrrp.Backup, Reason: vrrp.ReasonHigherPriority, Master: lvs1},
		"inner": {State: vrrp.Backup, Reason: vrrp.ReasonGroupYielded},
	}
	follows := vrrp.Transition{Router: "inner", From: vrrp.Master, To: vrrp.Backup, Reason: vrrp.ReasonGroupYielded}
	logger.Transition(follows, desired.Role{}, Intent{}, start)
	if events := logger.Advance(logger.v); len(events) != 1 || events[0].Move.To != "lvs1" {
		t.Errorf("%+v, want one move to lvs1", events)
	}
}

func TestOnlyAWaitInVainDeniesASuccessor(t *testing.T) {
	for reason, want := range map[vrrp.Reason]bool{vrrp.ReasonHandoverTimeout: true, vrrp.ReasonSuccessor: false} {
		logger := newTestLogger(t)
		end := vrrp.Transition{Router: "edge", From: vrrp.Leaving, To: vrrp.Init, Reason: reason}
		logger.Transition(end, desired.Role{}, Intent{}, start)
		logger.Advance(logger.v)
		if got := logger.text.String(); strings.Contains(got, "no successor was heard") != want {
			t.Errorf("%s: the log has %q", reason, got)
		}
	}
}
