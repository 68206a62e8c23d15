package apply

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

var moving = netif.Address{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.100/24")}

// The values of the parameter holds of wantChanges.
const withAddress, withoutAddress = true, false

// lingerFixture is an Applier that is not running, with its host.
type lingerFixture struct {
	t       *testing.T
	host    *applytest.Host
	applier *Applier
}

func newLingerFixture(t *testing.T, host *applytest.Host) lingerFixture {
	return lingerFixture{t: t, host: host, applier: applierOf(t, host)}
}

// wantChanges applies a state, and checks that the changes begin with the wanted texts, in this order.
func (f lingerFixture) wantChanges(holds bool, l desired.Lingering, want ...string) Outcome {
	f.t.Helper()
	w := Work{Lingering: l, Generation: f.applier.last.Generation + 1}
	if holds {
		w.State.Addresses = []netif.Address{moving}
	}
	f.applier.Set(w)
	f.applier.applyLatest(f.t.Context())
	got := slices.DeleteFunc(f.host.Did(), func(change string) bool {
		return change == "read back"
	})
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		f.t.Errorf("changes %q, want %q", got, want)
	}
	return f.applier.Outcome()
}

func TestRulesOfALingerComeFirstAndGoLast(t *testing.T) {
	host := applytest.NewHost()
	address := moving.Prefix.Addr()
	f := newLingerFixture(t, host)
	relays := desired.Lingering{Relays: []relay.Relay{{Address: address}}}
	hidden := desired.Lingering{Hidden: []relay.Hidden{{Address: address}}}
	f.wantChanges(withAddress, relays, "1 relays", "add")
	f.wantChanges(withoutAddress, hidden, "1 hidden", "1 routes", "remove", "0 relays")
	f.wantChanges(withAddress, desired.Lingering{}, "add", "0 routes", "0 hidden")
}

// slowRelays is a host on which the rules of a relay take some time.
type slowRelays struct {
	*applytest.Host
	takes time.Duration
}

func (h slowRelays) SetRelays(ctx context.Context, relays []relay.Relay) (bool, error) {
	<-time.After(h.takes)
	return h.Host.SetRelays(ctx, relays)
}

func TestOnlyATakeoverOvertakesSlowRules(t *testing.T) {
	tests := map[string]struct {
		urgent bool
		takes  time.Duration
		want   []string
	}{
		"handover":               {false, time.Second, []string{"1 relays", "add"}},
		"takeover, busy backup":  {true, 300 * time.Millisecond, []string{"1 relays", "add"}},
		"takeover, just in time": {true, 499 * time.Millisecond, []string{"1 relays", "add"}},
		"takeover, late rules":   {true, 501 * time.Millisecond, []string{"add"}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newLingerFixture(t, applytest.NewHost())
				f.applier.host = slowRelays{f.host, test.takes}
				l := desired.Lingering{Relays: []relay.Relay{{Address: moving.Prefix.Addr(), Urgent: test.urgent}}}
				f.wantChanges(withAddress, l, test.want...)
				<-time.After(test.takes)
				f.host.Mu.Lock()
				defer f.host.Mu.Unlock()
				if len(f.host.Relays) != 1 {
					t.Errorf("in the end, the host has the relays %v, want one", f.host.Relays)
				}
			})
		})
	}
}

func TestHandoverContinuesWithoutRefusedRules(t *testing.T) {
	host := applytest.NewHost()
	host.NoLinger = errors.New("refused")
	f := newLingerFixture(t, host)
	address := moving.Prefix.Addr()
	relays := desired.Lingering{Relays: []relay.Relay{{Address: address}}}
	hidden := desired.Lingering{Hidden: []relay.Hidden{{Address: address}}}
	f.wantChanges(withAddress, relays, "add")
	out := f.wantChanges(withoutAddress, hidden, "remove")
	if !errors.Is(out.Err(), host.NoLinger) {
		t.Errorf("the outcome has the error %v", out.Err())
	}
}

func TestSocketsAreResetWhileTheAddressCanSend(t *testing.T) {
	host := applytest.NewHost()
	address := moving.Prefix.Addr()
	connection := tcpconn.Connection{Local: netip.AddrPortFrom(address, 80)}
	host.Sockets = []tcpconn.Socket{{Connection: connection}}
	f := newLingerFixture(t, host)
	gone := desired.Lingering{Gone: []netip.Addr{address}}
	f.wantChanges(withAddress, desired.Lingering{}, "add")
	f.wantChanges(withoutAddress, gone,
		"remove", "1 hidden", "1 routes", "reset 1 sockets", "0 routes", "0 hidden")
	f.wantChanges(withoutAddress, gone)
}

func TestOnlyClosedSocketsAreResetWhileTheAddressMayReturn(t *testing.T) {
	host := applytest.NewHost()
	at := []netip.Addr{moving.Prefix.Addr()}
	host.Sockets = []tcpconn.Socket{
		{Local: netip.AddrPortFrom(at[0], 80), Closed: true},
		{Local: netip.AddrPortFrom(at[0], 22)},
	}
	f := newLingerFixture(t, host)
	f.wantChanges(withAddress, desired.Lingering{}, "add")
	f.wantChanges(withoutAddress, desired.Lingering{Lost: at},
		"remove", "1 hidden", "1 routes", "reset 1 sockets", "0 routes", "0 hidden")
	if len(host.Sockets) != 1 || host.Sockets[0].Closed {
		t.Errorf("the sockets %v are left, want the open one", host.Sockets)
	}
	f.wantChanges(withoutAddress, desired.Lingering{Gone: at},
		"1 hidden", "1 routes", "reset 1 sockets", "0 routes", "0 hidden")
}

func TestResetIsAnEventOfALingerOnlyAfterOne(t *testing.T) {
	address := moving.Prefix.Addr()
	before := map[journal.Kind]desired.Lingering{
		journal.KindAddress: {},
		journal.KindLinger:  {Hidden: []relay.Hidden{{Address: address}}},
	}
	for want, lingering := range before {
		host := applytest.NewHost()
		host.Sockets = []tcpconn.Socket{{Local: netip.AddrPortFrom(address, 80)}}
		a := applierOf(t, host)
		var kinds []journal.Kind
		a.record = func(e journal.Event) { kinds = append(kinds, e.Kind) }
		for i, l := range []desired.Lingering{lingering, {Gone: []netip.Addr{address}}} {
			a.Set(Work{Lingering: l, Generation: uint64(i + 1)})
			a.applyLatest(t.Context())
		}
		if !slices.Equal(kinds, []journal.Kind{want}) {
			t.Errorf("the events have the kinds %v, want %v", kinds, want)
		}
	}
}
