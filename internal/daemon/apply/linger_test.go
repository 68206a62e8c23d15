package apply

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

var moving = netif.Address{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.100/24")}

// The values of the parameter holds of wantChanges.
const withAddress, withoutAddress = true, false

// wantChanges applies a state, and checks the order of the changes by their beginnings.
func wantChanges(
	t *testing.T, a *Applier, host *applytest.Host, holds bool, l desired.Lingering, want ...string,
) Outcome {
	t.Helper()
	w := Work{Lingering: l, Generation: a.last.Generation + 1}
	if holds {
		w.State.Addresses = []netif.Address{moving}
	}
	a.Set(w)
	a.applyLatest(t.Context())
	got := slices.DeleteFunc(host.Did(), func(change string) bool {
		return change == "read back"
	})
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("changes %q, want %q", got, want)
	}
	return a.Outcome()
}

func TestRulesOfALingerComeFirstAndGoLast(t *testing.T) {
	host := applytest.NewHost()
	address := moving.Prefix.Addr()
	a := applierOf(t, host)
	relays := desired.Lingering{Relays: []relay.Relay{{Address: address}}}
	hidden := desired.Lingering{Hidden: []relay.Hidden{{Address: address}}}
	wantChanges(t, a, host, withAddress, relays, "1 relays", "add")
	wantChanges(t, a, host, withoutAddress, hidden, "1 hidden", "1 routes", "remove", "0 relays")
	wantChanges(t, a, host, withAddress, desired.Lingering{}, "add", "0 routes", "0 hidden")
}

func TestHandoverContinuesWithoutRefusedRules(t *testing.T) {
	host := applytest.NewHost()
	host.NoLinger = errors.New("refused")
	a := applierOf(t, host)
	address := moving.Prefix.Addr()
	relays := desired.Lingering{Relays: []relay.Relay{{Address: address}}}
	hidden := desired.Lingering{Hidden: []relay.Hidden{{Address: address}}}
	wantChanges(t, a, host, withAddress, relays, "add")
	out := wantChanges(t, a, host, withoutAddress, hidden, "remove")
	if !errors.Is(out.Err(), host.NoLinger) {
		t.Errorf("the outcome has the error %v", out.Err())
	}
}

func TestSocketsAreResetWhileTheAddressCanSend(t *testing.T) {
	host := applytest.NewHost()
	address := moving.Prefix.Addr()
	connection := tcpconn.Connection{Local: netip.AddrPortFrom(address, 80)}
	host.Sockets = []tcpconn.Socket{{Connection: connection}}
	a := applierOf(t, host)
	gone := desired.Lingering{Gone: []netip.Addr{address}}
	wantChanges(t, a, host, withAddress, desired.Lingering{}, "add")
	wantChanges(t, a, host, withoutAddress, gone,
		"remove", "1 hidden", "1 routes", "reset 1 sockets", "0 routes", "0 hidden")
	wantChanges(t, a, host, withoutAddress, gone)
}
