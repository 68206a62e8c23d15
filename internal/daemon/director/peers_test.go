package director

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// memoryLink stores the last message and counts all.
type memoryLink struct {
	mu      sync.Mutex
	times   int
	paths   []peermsg.Path
	sent    [][]byte
	sink    func(peermsg.Datagram)
	beacons []string
}

func (*memoryLink) PortTaken() bool { return false }

func (l *memoryLink) SendBeacon(b peermsg.Beacon, ifname string, to netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.beacons = append(l.beacons, fmt.Sprint(b, " on ", ifname, " to ", to))
}

func (l *memoryLink) Send(paths []peermsg.Path, datagrams [][]byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.paths, l.sent = paths, datagrams
	l.times++
}

func (l *memoryLink) Run(ctx context.Context, sink func(peermsg.Datagram)) error {
	l.mu.Lock()
	l.sink = sink
	l.mu.Unlock()
	<-ctx.Done()
	return nil
}

// message returns the last message that was sent. It must fit into one datagram.
func (l *memoryLink) message() peermsg.Message {
	l.mu.Lock()
	defer l.mu.Unlock()
	inbox := peermsg.NewInbox("another")
	inbox.Hear(time.Now(), peermsg.Datagram{Payload: l.sent[0]})
	heard := inbox.Peers(time.Now())
	return heard[0].Message
}

func TestEachTurnOfTheLoopReadsOneWholeMessage(t *testing.T) {
	d := newIdleDirector(t, configtest.Pair("lvs1"), Options{Peers: &memoryLink{}})
	m := peermsg.Message{RunID: "other", Node: "lvs2"}
	for i := range 100 {
		m.Routers = append(m.Routers, peermsg.Router{Name: fmt.Sprint("r", i), State: vrrpstate.Backup})
	}
	const messages = 2
	for m.Seq = 1; m.Seq <= messages; m.Seq++ {
		parts, err := peermsg.Encode(m)
		if err != nil || len(parts) < 3 {
			t.Fatalf("the message has %d parts, error %v", len(parts), err)
		}
		for _, part := range parts {
			d.peerTable.enqueue(peermsg.Datagram{From: netip.MustParseAddr("192.0.2.2"), Payload: part})
		}
	}
	for m.Seq = 1; m.Seq <= messages; m.Seq++ {
		d.handleDatagrams(<-d.peerTable.received)
		if heard, _ := d.peerTable.Peers(time.Now()); len(heard) != 1 || heard[0].Seq != m.Seq {
			t.Fatalf("turn %d heard %v", m.Seq, heard)
		}
	}
}

func TestADirectorTellsWhatItHasJudgesAndHeard(t *testing.T) {
	link := &memoryLink{}
	d := newIdleDirector(t, configtest.Pair("lvs1"), Options{Release: "v1", Peers: link})
	d.roles.byName["edge"] = desired.Role{State: vrrp.Master}
	d.health.verdicts[configtest.Web1] = healthcheck.Verdict{Status: healthcheck.Up}
	d.health.verdicts[configtest.Web2] = healthcheck.Verdict{Status: healthcheck.Down, Reason: "timeout"}
	vip := configtest.VIP.Prefix.Addr()
	d.roles.claims[vip] = nodeview.Claim{MAC: "02:00:00:00:00:09", At: noon.Add(-5 * time.Second)}
	sendPeriodicMessage(d, noon)

	inbox := peermsg.NewInbox("another")
	for _, datagram := range link.sent {
		inbox.Hear(noon, peermsg.Datagram{Payload: datagram})
	}
	heard := inbox.Peers(noon)
	if len(heard) != 1 {
		t.Fatalf("heard %+v", heard)
	}
	m := heard[0].Message
	if m.Node != "lvs1" || m.Release != "v1" {
		t.Errorf("message %+v, want that of lvs1 with release v1", m)
	}
	if m.ConfigDigest != configtest.Pair("lvs1").Digest() || m.Targets != 2 {
		t.Errorf("message %+v, want lvs1's with its configuration", m)
	}
	if len(m.Routers) != 1 || m.Routers[0].State != vrrpstate.Master {
		t.Errorf("routers %+v, want edge as master", m.Routers)
	}
	notUp := peermsg.NotUp{ID: configtest.Web2, Status: "down", Reason: "timeout"}
	if len(m.NotUp) != 1 || m.NotUp[0] != notUp {
		t.Errorf("not up %+v, want only %+v", m.NotUp, notUp)
	}
	announced := peermsg.Announcement{Address: vip, MAC: "02:00:00:00:00:09", AgeMS: 5000}
	if len(m.Announcements) != 1 || m.Announcements[0] != announced {
		t.Errorf("heard %+v, want only %+v", m.Announcements, announced)
	}
	if len(link.paths) != 1 || link.paths[0].Interface != "eth0" || link.paths[0].Peers != nil {
		t.Errorf("paths %+v, want multicast on eth0", link.paths)
	}
}

// Without changes, the director repeats only one page of its message, and sometimes the whole message for peers that
// lost a page.
func TestWhatHasNotChangedIsToldSeldom(t *testing.T) {
	link := &memoryLink{}
	d := newIdleDirector(t, configtest.Pair("lvs1"), Options{Peers: link})
	d.roles.byName["edge"] = desired.Role{State: vrrp.Master, Since: noon.Add(-time.Hour)}
	for i := range 100 { // more than fit into one page
		address := netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})
		d.roles.claims[address] = nodeview.Claim{MAC: "02:00:00:00:00:09", At: noon.Add(-time.Minute)}
	}
	const allPages, onePage = true, false
	now := noon
	wantSent := func(all bool) {
		t.Helper()
		before := link.sent
		sendPeriodicMessage(d, now)
		asWanted := len(link.sent) == 1 && bytes.Equal(link.sent[0], before[0]) // the first page again
		if all {
			asWanted = len(link.sent) >= 2
		}
		if !asWanted {
			t.Errorf("after %v, %d datagrams are sent, want all: %v", now.Sub(noon), len(link.sent), all)
		}
		now = now.Add(time.Second)
	}
	// The time until the next full message grows. After a change it is three seconds again.
	for _, seconds := range []int{3, 5, 10, 20, 20, 20} {
		wantSent(allPages)
		for range seconds - 1 {
			wantSent(onePage)
		}
	}
	for range 2 {
		d.roles.byName["edge"] = desired.Role{State: vrrp.Backup, Since: now}
		wantSent(allPages)
		wantSent(onePage)
		wantSent(onePage)
	}
	wantSent(allPages)
}

// A flood of messages must not hold up the loop.
func TestAFloodOfMessagesIsLostNotQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p peers
		index := nodeview.NewIndex(configtest.Pair("lvs1"))
		p.init(index, discardLog())
		for range 10 * cap(p.received) {
			p.enqueue(peermsg.Datagram{})
		}
		if len(p.received) != cap(p.received) {
			t.Errorf("%d wait, want %d", len(p.received), cap(p.received))
		}
	})
}

// Each director has its own 127.0.0.1. The real server of another director with this address is a different one, and
// must not affect the local one.
func TestTheLoopbackAddressIsNoServerOfAnotherDirector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here := netip.MustParseAddr("127.0.0.1")
		link := &memoryLink{}
		n := startAlone(t, func(n *testNode) {
			n.config = configtest.Pair("lvs1")
			n.peers = link
			n.config.Services[0].Real[0].Address = here
			for _, prefix := range []string{"127.0.0.1/8", "192.0.2.12/24"} {
				address := netif.Address{Interface: "x", Prefix: netip.MustParsePrefix(prefix)}
				n.host.Present = append(n.host.Present, netif.PresentAddress{Address: address})
			}
		})
		defer n.end()
		settle(election)
		serves := func() []netip.Addr { return link.message().RealServerAddrs }
		if got := serves(); len(got) != 1 || got[0] != netip.MustParseAddr("192.0.2.12") {
			t.Errorf("its message to the others has the servers %v, want only its real address", got)
		}
		n.host.Mu.Lock()
		n.host.Present = nil
		n.host.Mu.Unlock()
		settle(2 * apply.SweepEvery)
		if got := serves(); len(got) != 0 {
			t.Errorf("without its addresses its message to the others has the servers %v, want none", got)
		}
	})
}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
