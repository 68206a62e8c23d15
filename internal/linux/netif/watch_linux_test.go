package netif

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/goleak"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// startWatch runs Watch until the test ends and returns its events.
func startWatch(t *testing.T) <-chan Event {
	t.Helper()
	ignore := goleak.IgnoreCurrent()
	ctx, cancel := context.WithCancel(t.Context())
	events := make(chan Event, 1000)
	ended := make(chan error, 1)
	collect := func(e Event) { events <- e }
	go func() { ended <- Watch(ctx, collect) }()
	t.Cleanup(func() {
		cancel()
		select {
		case err := <-ended:
			if err != nil {
				t.Errorf("Watch: %v", err)
			}
		case <-time.After(testenv.Patience):
			t.Error("Watch does not end with its context")
		}
		goleak.VerifyNone(t, ignore)
	})
	return events
}

// awaitEvent returns the first event that matches, and fails at a forbidden one.
func awaitEvent(t *testing.T, events <-chan Event, what string, match func(Event) bool, never ...EventKind) Event {
	t.Helper()
	limit := time.After(testenv.Patience)
	for {
		select {
		case e := <-events:
			if match(e) {
				return e
			}
			for _, kind := range never {
				if e.Kind == kind {
					t.Fatalf("%v of %s while waiting for: %s", e.Kind, e.Link.Name, what)
				}
			}
		case <-limit:
			t.Fatalf("no event: %s", what)
		}
	}
}

func isEvent(kind EventKind, name string) func(Event) bool {
	return func(e Event) bool { return e.Kind == kind && e.Link.Name == name }
}

func TestWatchReportsLinks(t *testing.T) {
	link, peer := newVeth(t, "eth0", "eth0p")
	events := startWatch(t)
	awaitEvent(t, events, "what is there", isEvent(LinkUp, "eth0"))
	awaitEvent(t, events, "the end of the first reading", isEvent(Synced, ""))

	must(t, netlink.LinkSetDown(peer))
	lost := awaitEvent(t, events, "loss of carrier", isEvent(LinkDown, "eth0"))
	if !lost.Link.Up || lost.Link.Carrier {
		t.Errorf("up %v, carrier %v, want true, false", lost.Link.Up, lost.Link.Carrier)
	}
	must(t, netlink.LinkSetUp(peer))
	awaitEvent(t, events, "carrier again", isEvent(LinkUp, "eth0"))
	must(t, netlink.LinkSetDown(link))
	off := awaitEvent(t, events, "set down", isEvent(LinkDown, "eth0"))
	if off.Link.Up {
		t.Error("the link is reported up after it was set down")
	}
	must(t, netlink.LinkSetName(link, "lan"))
	awaitEvent(t, events, "renamed: gone", isEvent(LinkGone, "eth0"))
	awaitEvent(t, events, "renamed: new", isEvent(LinkNew, "lan"))
	must(t, netlink.LinkDel(link))
	awaitEvent(t, events, "deleted", isEvent(LinkGone, "lan"))
}

func TestWatchReportsANewMACAddressAndMTU(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	events := startWatch(t)
	awaitEvent(t, events, "the first reading", isEvent(Synced, ""))
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 0x77}
	must(t, netlink.LinkSetHardwareAddr(link, mac))
	e := awaitEvent(t, events, "another MAC address", isEvent(LinkChanged, "eth0"))
	if e.Link.MAC.String() != mac.String() || !e.Renews() {
		t.Errorf("got an event with %v, renews %v, want %v, true", e.Link.MAC, e.Renews(), mac)
	}
	must(t, netlink.LinkSetMTU(link, 1000))
	awaitEvent(t, events, "another MTU", isEvent(LinkChanged, "eth0"))
}

// An IPv6 address cannot be a source before duplicate address detection ends.
func TestWatchReportsEndOfTentativeAddress(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	events := startWatch(t)
	awaitEvent(t, events, "the first reading", isEvent(Synced, ""))
	addForeign(t, link, "2001:db8::7/64")
	addr := netip.MustParseAddr("2001:db8::7")
	for _, tentative := range []bool{true, false} {
		awaitEvent(t, events, fmt.Sprintf("tentative: %v", tentative), func(e Event) bool {
			added := e.Kind == AddressNew && e.Address.Prefix.Addr() == addr
			return added && e.Address.Tentative == tentative
		})
	}
}

func TestWatchIgnoresLeavingBridgePort(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	bridge := &netlink.Bridge{Name: "br0"}
	must(t, netlink.LinkAdd(bridge))
	t.Cleanup(func() { _ = netlink.LinkDel(bridge) })
	events := startWatch(t)
	awaitEvent(t, events, "the first reading", isEvent(Synced, ""))
	must(t, netlink.LinkSetMaster(link, bridge))
	must(t, netlink.LinkSetNoMaster(link))
	must(t, netlink.LinkSetDown(bridge))
	must(t, netlink.LinkDel(bridge))
	const forbidden = LinkGone // of any other link
	awaitEvent(t, events, "only the bridge gone", isEvent(LinkGone, "br0"), forbidden)
}

func TestWatchReportsAddresses(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	vip := address("eth0", "192.0.2.9/24")
	events := startWatch(t)
	awaitEvent(t, events, "the first reading", isEvent(Synced, ""))
	mustApply(t, vip)
	added := awaitEvent(t, events, "the address", isEvent(AddressNew, "eth0"))
	want := PresentAddress{Address: vip, Ours: true, Proto: Protocol, Scope: "global"}
	if added.Address != want {
		t.Errorf("new address %+v, want %+v", added.Address, want)
	}
	vipAddr := &netlink.Addr{IPNet: ipNet("192.0.2.9/24")}
	must(t, netlink.AddrDel(link, vipAddr))
	gone := awaitEvent(t, events, "the address gone", isEvent(AddressGone, "eth0"))
	if gone.Address.Address != vip || !gone.Address.Ours {
		t.Errorf("gone %+v, want %v, ours", gone.Address, vip)
	}
	peerAddr := &netlink.Addr{IPNet: ipNet("198.51.100.1/32"), Peer: ipNet("198.51.100.2/32")}
	must(t, netlink.AddrAdd(link, peerAddr))
	awaitEvent(t, events, "a point-to-point address", isEvent(AddressNew, "eth0"))
	must(t, netlink.AddrDel(link, peerAddr))
	awaitEvent(t, events, "the point-to-point address gone", isEvent(AddressGone, "eth0"))
}

// After a slow sink has lost events, Watch still reports the current state.
func TestWatchRecoversFromLostEvents(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	ctx, cancel := context.WithCancel(t.Context())
	var mu sync.Mutex
	present := map[netip.Prefix]bool{}
	syncs := 0
	resume := make(chan struct{})
	ended := make(chan error, 1)
	stalled := make(chan struct{})
	record := func(e Event) {
		mu.Lock()
		switch e.Kind {
		case AddressNew:
			present[e.Address.Prefix] = true
		case AddressGone:
			delete(present, e.Address.Prefix)
		case Synced:
			syncs++
		}
		count := syncs
		mu.Unlock()
		if e.Kind == Synced && count == 1 {
			close(stalled)
			<-resume
		}
	}
	const smallBuffer = 16 << 10
	go func() { ended <- watch(ctx, smallBuffer, record) }()
	<-stalled
	stale := &netlink.Addr{IPNet: ipNet("192.0.2.1/32")}
	flood := &netlink.Addr{IPNet: ipNet("192.0.2.2/32")}
	must(t, netlink.AddrAdd(link, stale))
	for range 400 {
		must(t, netlink.AddrAdd(link, flood))
		must(t, netlink.AddrDel(link, flood))
	}
	must(t, netlink.AddrDel(link, stale))
	addForeign(t, link, "192.0.2.3/32")
	close(resume)
	testenv.Await(t, "the state after the flood", func() bool {
		mu.Lock()
		defer mu.Unlock()
		has := func(s string) bool { return present[netip.MustParsePrefix(s)] }
		hasRemoved := has("192.0.2.1/32") || has("192.0.2.2/32")
		return syncs > 1 && has("192.0.2.3/32") && !hasRemoved
	})
	cancel()
	must(t, <-ended)
}

func addressMessage(bits uint8, attrs map[uint16][]byte) []byte {
	data := []byte{unix.AF_INET, bits, 0, 0, 7, 0, 0, 0} // struct ifaddrmsg, for interface 7
	for _, kind := range []uint16{unix.IFA_ADDRESS, unix.IFA_LOCAL, unix.IFA_FLAGS, ifaProto, unix.IFA_RT_PRIORITY} {
		if value, ok := attrs[kind]; ok {
			length := unix.SizeofRtAttr + len(value)
			data = binary.NativeEndian.AppendUint16(data, uint16(length))
			data = binary.NativeEndian.AppendUint16(data, kind)
			data = append(data, value...)
			for len(data)%4 != 0 {
				data = append(data, 0)
			}
		}
	}
	return data
}

func FuzzDecodeAddress(f *testing.F) {
	f.Add(addressMessage(24, map[uint16][]byte{
		unix.IFA_LOCAL:   {192, 0, 2, 1},
		unix.IFA_ADDRESS: {192, 0, 2, 1},
		ifaProto:         {Protocol},
	}))
	f.Add(addressMessage(32, map[uint16][]byte{
		unix.IFA_LOCAL:   {192, 0, 2, 1},
		unix.IFA_ADDRESS: {192, 0, 2, 2},
		unix.IFA_FLAGS:   {unix.IFA_F_PERMANENT, 0, 0, 0},
	}))
	f.Add([]byte{2, 24, 0, 0, 1, 0, 0, 0, 5, 0, 11, 0, 72}) // only our tag, without padding
	f.Fuzz(func(t *testing.T, data []byte) {
		h, ok := decodeAddress(data)
		if !ok {
			return
		}
		tagged := h.Proto == Protocol
		if !h.Prefix.IsValid() || h.index < 0 || h.Ours != tagged {
			t.Errorf("decoded %+v", h)
		}
	})
}

func TestDecodeAddress(t *testing.T) {
	onlyLocal := addressMessage(24, map[uint16][]byte{unix.IFA_LOCAL: {192, 0, 2, 1}})
	tests := []struct {
		name string
		data []byte
		want heldAddress
		ok   bool
	}{
		{
			name: "plain",
			data: addressMessage(24, map[uint16][]byte{
				unix.IFA_LOCAL:   {192, 0, 2, 1},
				unix.IFA_ADDRESS: {192, 0, 2, 1},
				ifaProto:         {Protocol},
			}),
			want: heldAddress{
				PresentAddress: PresentAddress{Address: address("", "192.0.2.1/24"), Ours: true, Proto: Protocol},
				index:          7,
			},
			ok: true,
		},
		{
			name: "tagged by its metric",
			data: addressMessage(24, map[uint16][]byte{
				unix.IFA_LOCAL:       {192, 0, 2, 1},
				unix.IFA_ADDRESS:     {192, 0, 2, 1},
				unix.IFA_RT_PRIORITY: ourMetric,
			}),
			want: heldAddress{
				PresentAddress: PresentAddress{Address: address("", "192.0.2.1/24"), Ours: true, Proto: Protocol},
				index:          7,
				byMetric:       true,
			},
			ok: true,
		},
		{
			name: "with the metric of another program",
			data: addressMessage(24, map[uint16][]byte{
				unix.IFA_LOCAL:       {192, 0, 2, 1},
				unix.IFA_ADDRESS:     {192, 0, 2, 1},
				unix.IFA_RT_PRIORITY: {100, 0, 0, 0},
			}),
			want: heldAddress{PresentAddress: PresentAddress{Address: address("", "192.0.2.1/24")}, index: 7},
			ok:   true,
		},
		{
			name: "secondary",
			data: addressMessage(24, map[uint16][]byte{
				unix.IFA_LOCAL:   {192, 0, 2, 1},
				unix.IFA_ADDRESS: {192, 0, 2, 1},
				unix.IFA_FLAGS:   {unix.IFA_F_SECONDARY, 0, 0, 0},
			}),
			want: heldAddress{
				PresentAddress: PresentAddress{Address: address("", "192.0.2.1/24")},
				index:          7,
				secondary:      true,
			},
			ok: true,
		},
		{
			name: "peer",
			data: addressMessage(24, map[uint16][]byte{
				unix.IFA_LOCAL:   {192, 0, 2, 1},
				unix.IFA_ADDRESS: {10, 0, 0, 1},
			}),
			want: heldAddress{
				PresentAddress: PresentAddress{Address: address("", "192.0.2.1/32")},
				index:          7,
				peer:           netip.MustParsePrefix("10.0.0.1/24"),
			},
			ok: true,
		},
		{
			name: "no address",
			data: addressMessage(24, nil),
			want: heldAddress{},
			ok:   false,
		},
		{
			name: "prefix too long",
			data: addressMessage(33, map[uint16][]byte{
				unix.IFA_LOCAL:   {192, 0, 2, 1},
				unix.IFA_ADDRESS: {192, 0, 2, 1},
			}),
			want: heldAddress{},
			ok:   false,
		},
		{
			name: "cut",
			data: onlyLocal[:len(onlyLocal)-2],
			want: heldAddress{},
			ok:   false,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			got, ok := decodeAddress(test.data)
			got.attributes = Attributes{}
			got.Scope = ""
			wrongAddress := ok && got != test.want
			if ok != test.ok || wrongAddress {
				t.Errorf("got %+v, %v, want %+v, %v", got, ok, test.want, test.ok)
			}
		})
	}
}

func TestKernelNameOfAnAltname(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	must(t, netlink.LinkAddAltName(link, "enp2s0"))
	for given, want := range map[string]string{"enp2s0": "eth0", "eth0": "eth0", "eth9": "eth9"} {
		if got := KernelName(given); got != want {
			t.Errorf("KernelName(%q) = %q, want %q", given, got, want)
		}
	}
}
