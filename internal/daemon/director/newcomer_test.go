package director

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func (l *memoryLink) hear(t *testing.T, m peermsg.Message) {
	t.Helper()
	l.hearFrom(t, "192.0.2.2", m)
}

func (l *memoryLink) hearFrom(t *testing.T, from string, m peermsg.Message) {
	t.Helper()
	datagrams, err := peermsg.Encode(m)
	if err != nil {
		t.Fatal(err)
	}
	for _, payload := range datagrams {
		l.sink(peermsg.Datagram{From: netip.MustParseAddr(from), Interface: "eth0", Payload: payload})
	}
	settle(time.Millisecond)
}

func (l *memoryLink) sendCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.times
}

// A new director may become master within three short intervals. By then it must know which directors have the IPVS
// entries.
func TestNewDirectorGetsImmediateReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := configtest.Pair("lvs1")
		six := netip.MustParseAddr("2001:db8::1")
		c.Services[0].Real[0].Address = six
		host := applytest.NewHost()
		address := netif.Address{Interface: "eth0", Prefix: netip.PrefixFrom(six, 64)}
		host.Present = []netif.PresentAddress{{Address: address}}
		n := newSingleNodeWith(t, c, host)
		defer n.end()
		link := &memoryLink{}
		n.peers = link
		n.start()
		settle(time.Millisecond)
		if got := link.sendCount(); got != 1 {
			t.Fatalf("it sent its state %d times at its start, want once", got)
		}
		other := peermsg.Message{Node: "lvs2", RunID: "first", Seq: 1}
		steps := []struct {
			what          string
			changeMessage func()
			sends         int // so far
		}{
			{"a newcomer", func() {}, 2},
			{"one that is known", func() { other.Seq++ }, 2},
			{"another run of it", func() {
				other.RunID = "second"
				other.Seq = 1
			}, 3},
			{"an address of its own", func() {
				other.Seq = 2
				other.RealServerAddrs = []netip.Addr{netip.MustParseAddr("2001:db8::2")}
			}, 4},
			{"the same address", func() { other.Seq++ }, 4},
		}
		for _, step := range steps {
			step.changeMessage()
			before := link.sendCount()
			sent := link.sent[0]
			link.hear(t, other)
			got := link.sendCount()
			if got != step.sends {
				t.Errorf("%s: it has sent its state %d times, want %d", step.what, got, step.sends)
			}
			replied := got > before
			if replied && bytes.Equal(link.sent[0], sent) {
				t.Errorf("%s: it repeats its previous state", step.what)
			}
		}

		// The messages must have the serving addresses of both IP families.
		inbox := peermsg.NewInbox("another")
		for _, payload := range link.sent {
			inbox.Hear(time.Now(), peermsg.Datagram{Payload: payload})
		}
		got := inbox.Peers(time.Now())
		if len(got) != 1 || !slices.Equal(got[0].RealServerAddrs, []netip.Addr{six}) {
			t.Errorf("it sent %+v, want the server address %s", got, six)
		}
	})
}
