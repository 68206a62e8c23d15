package alertlog

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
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
