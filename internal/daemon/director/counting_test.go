package director

import (
	"testing"
	"testing/synctest"

	"github.com/haldir-lb/haldir/internal/daemon/peertable"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestMessageHasConnectionCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := &memoryLink{}
		n := startAlone(t, func(n *testNode) {
			n.config = configtest.ConnectionSync("lvs1")
			n.peers = link
		})
		defer n.end()
		n.host.Mu.Lock()
		n.host.ConnTable = []ipvsctl.Connection{{}, {Learned: true}, {Learned: true}}
		n.host.Mu.Unlock()
		settle(2 * peertable.CountInterval)
		got := link.message().Connections
		if got == nil {
			t.Fatal("the message to the others has no count")
		}
		if got.AgeMS < 0 || got.AgeMS > peertable.CountInterval.Milliseconds() {
			t.Errorf("the count is %d ms old, want 0 to %v", got.AgeMS, peertable.CountInterval)
		}
		if got.Own != 1 || got.Learned != 2 || got.More {
			t.Errorf("the message to the others has %+v, want 1 own and 2 learned connections", got)
		}
		n.reload(configtest.Pair("lvs1"))
		settle(2 * peertable.CountInterval)
		if got := link.message().Connections; got != nil {
			t.Errorf("without synchronisation the message to the others has %+v, want no count", got)
		}
	})
}
