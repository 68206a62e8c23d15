package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Messages to other directors have only recent counts.
func TestMessageHasRecentConnectionCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := synced(t)
		defer n.end()
		n.host.Mu.Lock()
		n.host.ConnTable = []ipvsctl.Connection{{}, {Learned: true}, {Learned: true}}
		n.host.Mu.Unlock()
		settle(2 * countEvery)
		d := n.director
		var got *peer.Connections
		tell := func(now time.Time) {
			t.Helper()
			if err := d.do(t.Context(), func() { got = d.message(now).Connections }); err != nil {
				t.Fatal(err)
			}
		}
		tell(time.Now())
		if got == nil || got.Own != 1 || got.Learned != 2 || got.More || got.Ago < 0 || got.Ago > countEvery.Milliseconds() {
			t.Errorf("the message to the others has %+v, want 1 own and 2 learned connections", got)
		}
		if tell(time.Now().Add(countExpiry + countEvery)); got != nil {
			t.Errorf("the message to the others has the old count %+v, want none", got)
		}
		n.reload(configtest.Pair("lvs1"))
		settle(2 * countEvery)
		if tell(time.Now()); got != nil {
			t.Errorf("without synchronisation the message to the others has %+v, want no count", got)
		}
	})
}
