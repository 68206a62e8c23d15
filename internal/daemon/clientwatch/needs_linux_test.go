package clientwatch

import (
	"net"
	"net/netip"
	"os"
	"slices"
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

func TestOnlyATrackedProcessHasToListenOnEveryNode(t *testing.T) {
	n := needs{processes: []facts.Process{process(false, 80, 5432, 43905), process(false, 6379)}}
	for port, want := range map[uint16]bool{80: true, 5432: true, 6379: false, 25: false, 43905: false} {
		at := netip.AddrPortFrom(vip.Addr(), port)
		if got := n.isTrackedServer(at, []uint16{80}, nil); got != want {
			t.Errorf("port %d: %v, want %v", port, got, want)
		}
	}
}

func TestServerThatBindsEachAddressNeedNotListenOnAbsentVIPs(t *testing.T) {
	dns, web := netip.AddrPortFrom(vip.Addr(), 53), netip.AddrPortFrom(vip.Addr(), 443)
	n := needs{processes: []facts.Process{{Listens: []netip.AddrPort{netip.MustParseAddrPort("127.0.0.1:53"), dns, web}}}}
	testenv.NewNetns(t).Do(t, func() {
		testenv.Must(t, os.WriteFile("/proc/sys/net/ipv4/ip_nonlocal_bind", []byte("1"), 0))
		for at, want := range map[netip.AddrPort]bool{dns: false, web: true} {
			if got := n.isTrackedServer(at, []uint16{53}, []netip.Addr{vip.Addr()}); got != want {
				t.Errorf("%s: %v, want %v", at, got, want)
			}
		}
	})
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
