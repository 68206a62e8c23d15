package director

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// If both directors have the IPVS table, one forged datagram can keep a real server from getting connections, but
// only for a moment.
func TestForgedMessageExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := configtest.Pair("lvs1")
		c.Services[0].LoadAlways = true
		n := newSingleNodeWith(t, c, applytest.NewHost())
		defer n.end()
		link := &memoryLink{}
		n.peers = link
		n.start()
		n.sendVerdict(configtest.Web1, healthcheck.Up)
		n.sendVerdict(configtest.Web2, healthcheck.Up)
		settle(10 * time.Second)
		weight := func() int {
			table, err := n.host.Table(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			return int(table[0].Dests[0].Weight)
		}
		if weight() == 0 {
			t.Fatal("a real server that is up gets nothing")
		}
		server := c.Services[0].Real[0].Address
		link.hear(t, peermsg.Message{Node: "lvs2", RunID: "x", Seq: 1, RealServerAddrs: []netip.Addr{server}})
		settle(5 * time.Second)
		if weight() != 0 {
			t.Error("the other node is a real server, has the table too, and gets new connections")
		}
		settle(silentTimeout)
		if weight() == 0 {
			t.Error("it still gets nothing long after the last message")
		}
	})
}

// Forged messages with the name of the other director must not prevent a handover.
func TestForgedMessageDoesNotPreventHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSingleNode(t)
		defer n.end()
		link := &memoryLink{}
		n.peers = link
		n.start()
		settle(election)
		hear := func(from, run string, seq uint64, edge peermsg.Router) {
			link.hearFrom(t, from, peermsg.Message{
				Node:    "lvs2",
				RunID:   run,
				Seq:     seq,
				Routers: []peermsg.Router{edge},
			})
		}
		ineligible := func(why string) peermsg.Router {
			absent := hindrance.Of(hindrance.Absent).Described(why)
			return peermsg.Router{Name: "edge", State: "init", Priority: 100}.Hindered(absent, hindrance.Hindrance{})
		}
		tryFailover := func() (refused []api.Handover) {
			result, err := n.director.backend.Failover(t.Context(), api.FailoverRequest{})
			testenv.Must(t, err)
			// If nothing speaks against an attempt, it fails, because there is no second speaker.
			return slicesx.Filter(result.Handovers, func(h api.Handover) bool {
				return !strings.HasPrefix(h.Problem, "no other node took over")
			})
		}
		hear("192.0.2.2", "a", 1, peermsg.Router{Name: "edge", State: "backup", Priority: 100})
		hear("192.0.2.66", "b", 1, ineligible("made up"))
		if got := tryFailover(); len(got) > 0 {
			t.Errorf("a forged message from another address counts: %+v", got)
		}
		hear("192.0.2.2", "a", 2, ineligible("link down"))
		got := tryFailover()
		if len(got) != 1 || got[0].Problem != "lvs2 cannot take over: link down" {
			t.Errorf("after a message of the node itself: %+v, want the problem that its link is down", got)
		}
	})
}

// Forged changes make this director answer only a few times a second.
func TestRepliesToChangedMessagesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSingleNode(t)
		defer n.end()
		link := &memoryLink{}
		n.peers = link
		n.start()
		settle(time.Millisecond)
		const seconds = 3
		before := link.sendCount()
		var latest netip.Addr
		for i := range 100 * seconds {
			latest = netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})
			link.hear(t, peermsg.Message{
				Node: "lvs2", RunID: "x", Seq: uint64(i + 1), RealServerAddrs: []netip.Addr{latest},
			})
			settle(10 * time.Millisecond)
		}
		most := (seconds + 1) * (maxReplies + 1) // the replies and the periodic message of each second that has begun
		got := link.sendCount() - before
		if got > most || got < seconds {
			t.Errorf("it answered %d times in %d s, want %d at most", got, seconds, most)
		}
		settle(2 * peermsg.Every)
		var served []netip.Addr
		n.onLoop(func() { served = n.director.peerTable.Directors(time.Now()) })
		if !slices.Contains(served, latest) {
			t.Errorf("in the end the director serves at %v, want %s", served, latest)
		}
	})
}
