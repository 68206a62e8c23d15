package peertable

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

var (
	noon  = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	other = netip.MustParseAddr("192.0.2.2")
)

func newTable() *Table {
	index := nodeview.NewIndex(configtest.Pair("lvs1"))
	return New("run of lvs1", index, slog.New(slog.DiscardHandler))
}

// hear gives a table a message of lvs2.
func hear(t *testing.T, table *Table, m peermsg.Message, now time.Time) {
	t.Helper()
	datagrams, err := peermsg.Encode(m)
	testenv.Must(t, err)
	for _, payload := range datagrams {
		table.Receive(peermsg.Datagram{From: other, Interface: "eth0", Payload: payload}, now)
	}
}

func TestAdvertsAreRememberedOfTheLatestMasters(t *testing.T) {
	table := newTable()
	for i := range 3 * maxMasters {
		from := netip.MustParseAddr(fmt.Sprint("192.0.2.", i+1))
		var heardNothing vrrp.RouterStatus
		heardMaster := vrrp.RouterStatus{Heard: &vrrp.Heard{From: from}}
		table.HearAdverts([]vrrp.RouterStatus{heardNothing, heardMaster}, noon)
	}
	got := table.Masters()
	want := netip.MustParseAddr(fmt.Sprint("192.0.2.", 3*maxMasters))
	if len(got) != maxMasters || got[maxMasters-1] != want {
		t.Errorf("masters %v, want %d up to %s", got, maxMasters, want)
	}
}

func TestOtherDirectorsIncludeTheirServerAddresses(t *testing.T) {
	table := newTable()
	six := netip.MustParseAddr("2001:db8::2")
	hear(t, table, peermsg.Message{Node: "lvs2", RunID: "x", Seq: 1, RealServerAddrs: []netip.Addr{six}}, noon)
	if got := table.Directors(noon); !slices.Equal(got, []netip.Addr{other, six}) {
		t.Errorf("directors %v, want where it was heard from, and %s", got, six)
	}
}

func TestDirectorWithALingerGetsAReplyWhenItBecomesABackup(t *testing.T) {
	lingers := []peermsg.Linger{{Address: configtest.VIP.Prefix.Addr(), State: peermsg.LingerReady}}
	tests := []struct {
		from    vrrp.State
		lingers []peermsg.Linger
		reply   bool
	}{
		{vrrp.Master, lingers, true},
		{vrrp.Init, lingers, true},
		{vrrp.Backup, lingers, false},
		{vrrp.Master, nil, false},
	}
	for _, test := range tests {
		p := newPublisher()
		replies := func(seq uint64, state vrrp.State) bool {
			routers := []peermsg.Router{{Name: "edge", State: vrrpstate.Of(state)}}
			m := peermsg.Message{Node: "lvs2", RunID: "x", Seq: seq, Routers: routers, Lingers: test.lingers}
			hear(t, p.Table, m, p.v.Now)
			p.Advance(p.v.Now)
			return p.publish() != nil
		}
		replies(1, test.from)
		if got := replies(2, vrrp.Backup); got != test.reply {
			t.Errorf("from %v with %d lingers: reply is %t, want %t", test.from, len(test.lingers), got, test.reply)
		}
	}
}

// Each new process of another director gets a reply at once, but a flood of them waits for the tick.
func TestRepliesAreLimited(t *testing.T) {
	table := newTable()
	replies := 0
	for i := range 3 * maxReplies {
		now := noon.Add(time.Duration(i))
		hear(t, table, peermsg.Message{Node: "lvs2", RunID: fmt.Sprint(i), Seq: 1}, now)
		if changed := table.Advance(now); changed {
			replies++
		}
	}
	if replies != maxReplies {
		t.Errorf("%d replies within a moment, want %d", replies, maxReplies)
	}
	tick := noon.Add(peermsg.Every)
	table.Tick(tick)
	if changed := table.Advance(tick); !changed {
		t.Error("the tick does not pass on the remaining news")
	}
}

func TestNewKeySignsOnceTheOtherNodeHasItUnlessThisOneStops(t *testing.T) {
	old := []vrrp.HMACKey{{ID: 1, Secret: []byte("old")}}
	next := []vrrp.HMACKey{{ID: 2, Secret: []byte("new")}}
	for _, stops := range []bool{false, true} {
		table := newTable()
		table.ResumeKeys(SavedKeys{Used: old}, next, nil, noon)
		if stops {
			table.FreezeKeys()
		}
		hear(t, table, peermsg.Message{Node: "lvs2", RunID: "x", Seq: 1, KeyProofs: proofs(next, "lvs2")}, noon)
		table.Advance(noon)
		if table.AwaitsNewKey() != stops {
			t.Errorf("stops: %v, and key %d signs", stops, table.Keys()[0].ID)
		}
	}
}
