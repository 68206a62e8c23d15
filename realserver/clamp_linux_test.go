package realserver

import (
	"context"
	"net"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The MSS fits into the tunnel, but only for connections to the port of the VIP.
func TestClampLowersSegmentSizeOfClients(t *testing.T) {
	testenv.HostOnly(t)
	testenv.Root(t)
	far := segment(t)
	routeVIPViaServer(t, far)
	r, state := runnerOnHost(t, service("web", "dr", "192.0.2.100:80", "192.0.2.11"))
	clamp := netif.Clamp{Address: vip, Port: 80, MSS: 1440}
	state.Clamps = []Clamp{{Clamp: clamp, Services: []string{"web"}}}
	t.Cleanup(func() { _ = r.Remove(context.Background()) })
	if err := r.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	expectAllOK(t, r, state)
	serve(t, "192.0.2.100:80", "web")
	serve(t, "192.0.2.100:81", "other")
	if size := segmentSize(t, far, "192.0.2.100:80"); size != 1440 {
		t.Errorf("the segment size is %d, want 1440", size)
	}
	if size := segmentSize(t, far, "192.0.2.100:81"); size != 1460 {
		t.Errorf("the segment size of another port is %d, want 1460", size)
	}
	if err := r.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
	kernel := new(netif.RealServer)
	clamps, err := kernel.ReadClamps(t.Context())
	if err != nil || clamps.Present {
		t.Errorf("our table of clamps still exists: %v, %v", clamps.Present, err)
	}
	silences, err := kernel.ReadSilences(t.Context())
	if err != nil || silences.Present {
		t.Errorf("our table of silences still exists: %v, %v", silences.Present, err)
	}
}

// segmentSize connects from far and returns the largest segment that it may send, including
// timestamps.
func segmentSize(t *testing.T, far *testenv.Netns, at string) (size int) {
	t.Helper()
	far.Do(t, func() {
		conn, err := net.DialTimeout("tcp", at, testenv.Patience)
		if err != nil {
			t.Errorf("connecting to %s: %v", at, err)
			return
		}
		defer func() { _ = conn.Close() }()
		raw, err := conn.(*net.TCPConn).SyscallConn()
		if err != nil {
			t.Error(err)
			return
		}
		controlErr := raw.Control(func(fd uintptr) {
			size, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG)
		})
		if controlErr != nil || err != nil {
			t.Error(controlErr, err)
		}
	})
	const timestamps = 12
	return size + timestamps
}

func TestSilenceHidesVIPWithWrongSysctls(t *testing.T) {
	testenv.HostOnly(t)
	far := segment6(t)
	six := service("six", "dr", "[2001:db8::100]:80", "2001:db8::11")
	web := service("web", "dr", "192.0.2.100:80", "192.0.2.11")
	r, state := runnerOnHost(t, web, six)
	kernel := new(netif.RealServer)
	if able, err := kernel.CanSilence(); err != nil || !able {
		if testenv.Required("ipvs") {
			t.Fatalf("rules for ARP: %v, %v; a kernel of this kind has them", able, err)
		}
		t.Skip("this kernel has no rules for ARP")
	}
	asker := startARPAsker(t, far, vip, serverAddr)
	solicitor := startNDAsker(t, far, vip6, server6)
	expectSilence := func(when string) {
		t.Helper()
		asker.expectSilence(when)
		solicitor.expectSilence(when)
	}
	t.Cleanup(func() { _ = r.Remove(context.Background()) })
	if err := r.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	expectSilence("after apply")
	for _, name := range []string{"all", "eth0"} {
		zeroSysctl(t, name, "arp_ignore")
		zeroSysctl(t, name, "arp_announce")
	}
	sendFrom(t, vip, netip.MustParseAddr("192.0.2.77")) // the kernel then sends an ARP request with the VIP as source
	expectSilence("with arp_ignore and arp_announce at 0")
	flap(t, "eth0")
	expectSilence("after the interface went down and up")
	t.Cleanup(func() { _ = r.Remove(context.Background()) })
	if err := r.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	expectSilence("after the repair")
	expectAllOK(t, r, state)
	// Without the table, the host answers.
	if err := kernel.SetSilences(t.Context(), nil); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"all", "eth0"} {
		zeroSysctl(t, name, "arp_ignore")
	}
	asker.await("an answer without both locks", func() bool {
		return asker.heardFrom(vip) > 0
	})
	if err := r.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// zeroSysctl sets an IPv4 sysctl of an interface to 0.
func zeroSysctl(t *testing.T, ifname, key string) {
	t.Helper()
	path := "net/ipv4/conf/" + ifname + "/" + key
	testenv.Must(t, netif.WriteSysctl(path, "0"))
}

// flap sets an interface down and up.
func flap(t *testing.T, name string) {
	t.Helper()
	link, err := netlink.LinkByName(name)
	testenv.Must(t, err)
	testenv.Must(t, netlink.LinkSetDown(link))
	testenv.Must(t, netlink.LinkSetUp(link))

	// An interface loses its IPv6 addresses when it goes down.
	prefix := &net.IPNet{IP: server6.AsSlice(), Mask: net.CIDRMask(64, 128)}
	address := &netlink.Addr{IPNet: prefix, Flags: unix.IFA_F_NODAD}
	testenv.Must(t, netlink.AddrReplace(link, address))
}
