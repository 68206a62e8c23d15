package handover

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/peer"
)

// A node whose link has just come up may lose the packets of the clients that it gets.
func TestHandoverWaitsForASettledSuccessor(t *testing.T) {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	other := func(state string, backupFor, heard time.Duration) peer.Peer {
		edge := peer.Router{Name: "edge", State: state, For: backupFor.Milliseconds()}
		return peer.Peer{
			Message: peer.Message{Routers: []peer.Router{edge}},
			At:      now.Add(-heard),
			Last:    now.Add(-heard),
		}
	}
	const ms = time.Millisecond
	tests := map[string]struct {
		others []peer.Peer
		want   time.Duration
	}{
		"none":                {nil, 0},
		"settled":             {[]peer.Peer{other("backup", time.Hour, 0)}, 0},
		"link just came up":   {[]peer.Peer{other("backup", 100*ms, 200*ms)}, 700 * ms},
		"another one settled": {[]peer.Peer{other("backup", 100*ms, 0), other("backup", time.Hour, 0)}, 0},
		"no backup":           {[]peer.Peer{other("init", 100*ms, 0)}, 0},
		"silent":              {[]peer.Peer{other("backup", 100*ms, time.Minute)}, 0},
	}
	for name, test := range tests {
		if got := untilSettled(now, "edge", test.others); got != test.want {
			t.Errorf("%s: waits for %v, want %v", name, got, test.want)
		}
	}
}
