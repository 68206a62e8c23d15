package arp

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// manyLinks is a host whose Announcer watches many interfaces, each of which leads to the same neighbor.
type manyLinks struct {
	t              *testing.T
	host, neighbor *testenv.Netns
	announcer      *Announcer
}

func newManyLinks(t *testing.T) *manyLinks {
	testenv.Root(t)
	return &manyLinks{
		t: t, host: testenv.NewNetns(t), neighbor: testenv.NewNetns(t),
		announcer: NewAnnouncer(SharedOpener(), discardLog()),
	}
}

func (m *manyLinks) connect(name string) {
	m.host.Connect(m.t, name, m.neighbor)
	for _, ns := range []*testenv.Netns{m.host, m.neighbor} {
		ns.Do(m.t, func() { must(m.t, testenv.SetUp(name)) })
	}
}

// watch runs Claims on an interface, and returns when it hears the neighbor in both IP families.
func (m *manyLinks) watch(name string) (claims chan Claim, ended chan error) {
	claims, ended = make(chan Claim, 1000), make(chan error, 1)
	held := func(a netip.Addr) bool { return a == claimed4 || a == vip6 }
	var running sync.WaitGroup
	m.t.Cleanup(running.Wait)
	running.Go(func() {
		m.host.Do(m.t, func() {
			ended <- m.announcer.Claims(m.t.Context(), name, held, func(c Claim) { syncx.Offer(claims, c) })
		})
	})
	m.neighbor.Do(m.t, func() {
		port, err := Open(name)
		must(m.t, err)
		defer func() { _ = port.Close() }()
		mac := port.(*packetPort).ifi.HardwareAddr
		for form, address := range map[Form]netip.Addr{RequestForm: claimed4, AdvertisementForm: vip6} {
			testenv.Await(m.t, "a claim on "+name, func() (heard bool) {
				must(m.t, port.Announce(form, address))
				for len(claims) > 0 {
					c := <-claims
					heard = heard || (c.Address == address && c.MAC.String() == mac.String())
				}
				return heard
			})
		}
	})
	return claims, ended
}

var claimed4 = netip.MustParseAddr("192.0.2.9")

func (m *manyLinks) packetSockets() (count int) {
	m.host.Do(m.t, func() {
		table, err := os.ReadFile("/proc/thread-self/net/packet")
		must(m.t, err)
		count = strings.Count(string(table), "\n") - 1
	})
	return count
}

func TestManyInterfacesShareTheirSockets(t *testing.T) {
	m := newManyLinks(t)
	const links = maxDedicated + 5
	var claims [links]chan Claim
	var ended [links]chan error
	open := SharedOpener()
	for i := range links {
		name := fmt.Sprint("v", i)
		m.connect(name)
		claims[i], ended[i] = m.watch(name)
		m.host.Do(t, func() {
			port, err := open(name)
			must(t, err)
			t.Cleanup(func() { must(t, port.Close()) })
			must(t, port.Announce(RequestForm, claimed4))
		})
	}
	const families, senders = 2, 1
	if got, want := m.packetSockets(), families*(maxDedicated+1)+senders; got != want {
		t.Errorf("%d packet sockets for %d interfaces, want %d", got, links, want)
	}

	// A claim is only reported for the interface that it arrived on.
	for i, heard := range claims {
		m.neighbor.Do(t, func() {
			ifi, err := ethernetInterface(fmt.Sprint("v", i))
			must(t, err)
			for len(heard) > 0 {
				if c := <-heard; c.MAC.String() != ifi.HardwareAddr.String() {
					t.Errorf("%s has heard %+v from another link", ifi.Name, c)
				}
			}
		})
	}

	// A shared socket doesn't fail when one of its interfaces is deleted.
	last := fmt.Sprint("v", links-1)
	m.host.Do(t, func() { must(t, netlink.LinkDel(&netlink.Veth{Name: last})) })
	m.connect(last)
	m.announcer.Renew(last, nil)
	testenv.Await(t, "the end of Claims", func() bool { return len(ended[links-1]) > 0 })
	if err := <-ended[links-1]; !errors.Is(err, errReplaced) {
		t.Errorf("Claims on a re-created interface: %v, want %v", err, errReplaced)
	}
	m.watch(last)
}

func TestStuckInterfaceDoesNotBlockTheSharedSocketsOtherPorts(t *testing.T) {
	m := newManyLinks(t)
	m.connect("stuck")
	m.connect("free")
	m.host.Do(t, func() {
		blockQueue(t, "stuck")
		open := SharedOpener()
		var ports []Port
		for _, name := range []string{"stuck", "free"} {
			port, err := open(name)
			must(t, err)
			defer func() { _ = port.Close() }()
			ports = append(ports, port)
		}
		var err error
		for i := 0; err == nil && i < 10_000; i++ {
			err = ports[0].Announce(RequestForm, claimed4)
		}
		if !errors.Is(err, errQueueFull) {
			t.Errorf("with a queue that does not move: %v, want %v", err, errQueueFull)
		}
		if err := ports[1].Announce(RequestForm, claimed4); err != nil {
			t.Errorf("on the other interface: %v", err)
		}
	})
}

// The kernel checks every jump, and limits the size of a filter.
func TestKernelAcceptsTheFilterForAnyNumberOfInterfaces(t *testing.T) {
	testenv.Root(t)
	for _, n := range []int{1, 255, 256, 4000} {
		indexes := make([]int, n)
		for i := range indexes {
			indexes[i] = i + 1
		}
		conn, err := listenAnywhere(etherTypeIPv6, onInterfaces(ndpClaims.filter, indexes))
		if err != nil {
			t.Fatalf("%d interfaces: %v", n, err)
		}
		must(t, conn.Close())
	}
}
