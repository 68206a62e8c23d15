package handover

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// A node whose link has just come up may lose the packets of the clients that it gets.
func TestHandoverWaitsForASettledSuccessor(t *testing.T) {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	other := func(state vrrpstate.State, backupFor, heard time.Duration) peermsg.Peer {
		edge := peermsg.Router{Name: "edge", State: state, StateAgeMS: backupFor.Milliseconds()}
		return peermsg.Peer{
			Message: peermsg.Message{Routers: []peermsg.Router{edge}},
			At:      now.Add(-heard),
			Last:    now.Add(-heard),
		}
	}
	const ms = time.Millisecond
	tests := map[string]struct {
		others []peermsg.Peer
		want   time.Duration
	}{
		"none":                {nil, 0},
		"settled":             {[]peermsg.Peer{other("backup", time.Hour, 0)}, 0},
		"link just came up":   {[]peermsg.Peer{other("backup", 100*ms, 200*ms)}, 700 * ms},
		"another one settled": {[]peermsg.Peer{other("backup", 100*ms, 0), other("backup", time.Hour, 0)}, 0},
		"no backup":           {[]peermsg.Peer{other("init", 100*ms, 0)}, 0},
		"silent":              {[]peermsg.Peer{other("backup", 100*ms, time.Minute)}, 0},
	}
	for name, test := range tests {
		if got := untilSettled(now, "edge", test.others); got != test.want {
			t.Errorf("%s: waits for %v, want %v", name, got, test.want)
		}
	}
}
