package clientwatch

import (
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func (d *database) ports(now time.Time, peers FromPeers) (p doctor.Ports) {
	c, _ := tracking("tcp", "", 8404)
	c.Services = nil
	d.inspector.usage.nextRead = time.Time{}
	d.node.Do(d, func() { p = d.inspector.Inspect(d.Context(), now, c, peers).Ports["edge"] })
	return p
}

func TestPortsWithClientsAreNeededForADay(t *testing.T) {
	d := newDatabase(t)
	var onlyVIP net.Listener
	d.node.Do(t, func() {
		var err error
		onlyVIP, err = net.Listen("tcp", "192.0.2.100:6379")
		testenv.Must(t, err)
	})
	t.Cleanup(func() { _ = onlyVIP.Close() })
	d.listeners[6379] = onlyVIP
	t.Cleanup(d.connect(d.client, "192.0.2.100:6379"))
	t.Cleanup(d.connect(d.client, "192.0.2.1:9100"))

	now := time.Now()
	d.ports(now, FromPeers{})
	var needed []string
	testenv.Await(t, "a needed port", func() bool {
		for range 5 {
			d.connect(d.client, "192.0.2.100:9100")() // a scan
		}
		client := d.dial("192.0.2.100:5432")
		_, _ = client.Write([]byte("hello"))
		_ = d.accept(5432).Close()
		_ = client.Close()
		needed = d.ports(now, FromPeers{}).Needed
		return len(needed) > 0
	})
	if !slices.Equal(needed, []string{"5432/tcp"}) {
		t.Errorf("the needed ports are %q, want only 5432/tcp", needed)
	}
	d.ports(now, FromPeers{})
	if p := d.ports(now.Add(needMemory/2), FromPeers{}); !slices.Equal(p.Needed, needed) {
		t.Errorf("after a quiet night, the needed ports are %q", p.Needed)
	}
	if p := d.ports(now.Add(2*needMemory), FromPeers{}); len(p.Needed) > 0 {
		t.Errorf("after two days, %q are still needed", p.Needed)
	}
}

func TestPortOfAnotherServerIsNotNeeded(t *testing.T) {
	const nobody = 65534
	d := newDatabase(t)
	socket, err := d.listeners[9100].(*net.TCPListener).SyscallConn()
	testenv.Must(t, err)
	testenv.Must(t, socket.Control(func(fd uintptr) { err = syscall.Fchown(int(fd), nobody, nobody) }))
	testenv.Must(t, err)
	t.Cleanup(d.connect(d.client, "192.0.2.100:5432"))
	t.Cleanup(d.connect(d.client, "192.0.2.100:9100"))
	var needed []string
	for range minSightings {
		needed = d.ports(time.Now(), FromPeers{}).Needed
	}
	if !slices.Equal(needed, []string{"5432/tcp"}) {
		t.Errorf("the needed ports are %q, want only 5432/tcp", needed)
	}
}

func TestServerThatBindsEachAddressNeedNotListenOnAbsentVIPs(t *testing.T) {
	on := func(address netip.Addr, port uint16) facts.Listener {
		return facts.Listener{Protocol: "tcp", At: netip.AddrPortFrom(address, port)}
	}
	anywhere, loopback := netip.IPv4Unspecified(), netip.MustParseAddr("127.0.0.1")
	all := []facts.Listener{on(loopback, 53), on(vip.Addr(), 53), on(vip.Addr(), 443), on(anywhere, 80), on(anywhere, 43905)}
	testenv.NewNetns(t).Do(t, func() {
		testenv.Must(t, os.WriteFile("/proc/sys/net/ipv4/ip_nonlocal_bind", []byte("1"), 0))
		for port, want := range map[uint16]bool{53: false, 443: true, 80: true, 43905: false} {
			if got := listensOnBackups(on(vip.Addr(), port).At, all, []netip.Addr{vip.Addr()}); got != want {
				t.Errorf("port %d: %v, want %v", port, got, want)
			}
		}
	})
}

// The other node has rebooted, so this one may be all that remembers a port.
func TestMasterKeepsAPortThatItNeverServedButNotOneThatItRetires(t *testing.T) {
	d := newDatabase(t)
	now := time.Now()
	d.ports(now, FromPeers{Needed: map[string][]string{"edge": {"5432/tcp", "6379/tcp"}}})
	testenv.Must(t, d.listeners[5432].Close())
	backup := FromPeers{Needed: map[string][]string{"edge": {"5432/tcp"}}}
	for range 4 {
		now = now.Add(time.Hour)
		if p := d.ports(now, backup); !slices.Equal(p.Missing, []string{"6379/tcp"}) || len(p.Needed) > 0 {
			t.Fatalf("%q are needed and %q are missing, want only 6379/tcp missing", p.Needed, p.Missing)
		}
	}
}

func TestPortsThatAnotherNodeNeedsAreMissingUnlessTheServerIsDown(t *testing.T) {
	d := newDatabase(t)
	peers := FromPeers{Needed: map[string][]string{"edge": {"5432/tcp", "6379/tcp"}}}
	if p := d.ports(time.Now(), peers); len(p.Missing) > 0 {
		t.Errorf("after a single look, %q are missing", p.Missing)
	}
	if p := d.ports(time.Now(), peers); !slices.Equal(p.Missing, []string{"6379/tcp"}) {
		t.Errorf("the missing ports are %q, want only 6379/tcp", p.Missing)
	}
	testenv.Must(t, d.listeners[8404].Close())
	if p := d.ports(time.Now(), peers); len(p.Missing) > 0 {
		t.Errorf("while the tracked server is down, %q are missing", p.Missing)
	}
}
