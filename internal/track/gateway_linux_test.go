package track

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// gateway is a host at the other end of uplink, with 192.0.2.254 and 2001:db8::254.
type gateway struct {
	t  *testing.T
	ns *testenv.Netns
}

func newGateway(t *testing.T) gateway {
	t.Helper()
	testenv.Root(t)
	pair := &netlink.Veth{Name: "uplink", PeerName: "uplinkp"}
	must(t, netlink.LinkAdd(pair))
	t.Cleanup(func() { _ = netlink.LinkDel(pair) })
	peer, err := netlink.LinkByName("uplinkp")
	must(t, err)
	g := gateway{t, testenv.NewNetns(t)}
	must(t, netlink.LinkSetNsFd(peer, g.ns.Fd()))
	g.ns.Do(t, func() { must(t, testenv.SetUp("uplinkp")) })
	g.changeAddresses(netlink.AddrAdd)
	must(t, testenv.SetUp("uplink", "192.0.2.1/24"))
	return g
}

func parseAddress(t *testing.T, text string) *netlink.Addr {
	t.Helper()
	a, err := netlink.ParseAddr(text)
	must(t, err)
	a.Flags = 0x02 // IFA_F_NODAD: it answers at once
	return a
}

// changeAddresses adds the addresses of the gateway, or removes them.
func (g gateway) changeAddresses(change func(netlink.Link, *netlink.Addr) error) {
	g.t.Helper()
	g.ns.Do(g.t, func() {
		link, err := netlink.LinkByName("uplinkp")
		must(g.t, err)
		for _, text := range []string{"192.0.2.254/24", "2001:db8::254/64"} {
			address := parseAddress(g.t, text)
			must(g.t, change(link, address))
		}
	})
}

// Even if a busy machine makes the check too late, the reason is the missing interface.
func TestAMissingInterfaceIsTheReasonOfALateCheck(t *testing.T) {
	check, err := Neighbour{Interface: "none"}.checker(nil)
	must(t, err)
	late, cancel := context.WithDeadline(t.Context(), time.Now())
	defer cancel()
	target := healthcheck.Target{Address: netip.MustParseAddrPort("192.0.2.254:1")}
	began := time.Now().Add(-time.Second)
	got := check(late, began, target)
	if got.Reason != healthcheck.ReasonUnreachable {
		t.Errorf("%s, %q, want %s", got.Reason, got.Detail, healthcheck.ReasonUnreachable)
	}
}

// A Runner follows a gateway by ping, by ARP and by neighbour discovery, as in the checker process.
func TestGatewayIsFollowed(t *testing.T) {
	g := newGateway(t)
	target := func(id, kind, address string, o healthcheck.Options) healthcheck.Target {
		return healthcheck.Target{
			ID:      id,
			Type:    kind,
			Options: o,
			Address: netip.AddrPortFrom(netip.MustParseAddr(address), 1),
			Every:   200 * time.Millisecond,
			Timeout: 200 * time.Millisecond,
			Rise:    1,
			Fall:    2,
		}
	}
	uplink := Encode(Neighbour{Interface: "uplink"})
	targets := []healthcheck.Target{
		target("ping", "ping", "192.0.2.254", ""),
		target("arp", TypeNeighbour, "192.0.2.254", uplink),
		target("nd", TypeNeighbour, "2001:db8::254", uplink),
		target("no interface", TypeNeighbour, "192.0.2.254", Encode(Neighbour{Interface: "none"})),
	}
	verdicts := make(chan healthcheck.Verdict, 1000)
	collect := func(v healthcheck.Verdict) { verdicts <- v }
	runner := healthcheck.NewRunner(collect, slog.New(slog.DiscardHandler))
	runner.Extend(new(Servers).Types())
	runner.Set(targets, nil)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- runner.Run(ctx) }()
	defer func() {
		cancel()
		<-ended
	}()

	// On a busy machine, a late check can have a different reason. So await waits for the expected one.
	type state struct {
		status healthcheck.Status
		reason healthcheck.Reason
	}
	last := make(map[string]healthcheck.Verdict)
	reached := func(states map[string]state) bool {
		for id, want := range states {
			rightReason := want.reason == "" || last[id].Reason == want.reason
			if last[id].Status != want.status || !rightReason {
				return false
			}
		}
		return true
	}
	await := func(when string, want map[string]state) {
		t.Helper()
		timeout := time.After(testenv.Patience)
		for !reached(want) {
			select {
			case v := <-verdicts:
				last[v.ID] = v
			case <-timeout:
				t.Fatalf("%s: %+v, want %v", when, last, want)
			}
		}
	}
	answered := state{healthcheck.Up, healthcheck.ReasonAnswered}
	await("with the gateway", map[string]state{
		"ping":         answered,
		"arp":          answered,
		"nd":           answered,
		"no interface": {healthcheck.Down, healthcheck.ReasonUnreachable},
	})
	g.ns.Do(t, func() {
		link, err := netlink.LinkByName("uplinkp")
		must(t, err)
		mac := link.Attrs().HardwareAddr.String()
		if last["arp"].Detail != mac {
			t.Errorf("by ARP: an answer of %s, want %s", last["arp"].Detail, mac)
		}
	})
	g.changeAddresses(netlink.AddrDel)
	silent := state{healthcheck.Down, ReasonSilent}
	await("without the address", map[string]state{"ping": {healthcheck.Down, ""}, "arp": silent, "nd": silent})
	g.changeAddresses(netlink.AddrAdd)
	await("with the address again", map[string]state{"ping": answered, "arp": answered, "nd": answered})
}
