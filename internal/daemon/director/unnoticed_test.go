package director

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Another director may have become master behind a partition, and clients may still use it.
func TestMasterAnnouncesItsAddressesAgainWhenAnotherDirectorFallsSilentOrReturns(t *testing.T) {
	testenv.Simulation(t)
	synctest.Test(t, func(t *testing.T) {
		n := newSingleNode(t)
		defer n.end()
		link := &memoryLink{}
		n.peers = link
		n.start()
		settle(time.Minute)
		n.host.Did()
		message := peermsg.Message{
			Node:    "lvs2",
			RunID:   "x",
			Seq:     1,
			Routers: []peermsg.Router{{Name: "edge", State: "backup"}},
		}
		wantAnnouncement := func(when string, wait time.Duration, want bool) {
			t.Helper()
			settle(wait)
			did := n.host.Did()
			announced := slices.Contains(did, "announce 192.0.2.100")
			if announced != want {
				t.Errorf("%s: %q, want another announcement: %v", when, did, want)
			}
		}
		link.hear(t, message)
		wantAnnouncement("when it is heard first", 0, true)
		for range 20 {
			message.Seq++
			link.hear(t, message)
			settle(time.Second)
		}
		wantAnnouncement("while it is heard", 0, false)
		wantAnnouncement("before it may have announced the addresses twice", unnoticedAfter-2*time.Second, false)
		wantAnnouncement("after that", 3*time.Second, true)
		wantAnnouncement("later", time.Hour, false)
		message.Seq++
		link.hear(t, message)
		wantAnnouncement("after its return", 0, true)
	})
}
