package ipvsnl_test

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

// openSync returns a Handle for a new namespace with an interface that has an address.
func openSync(t *testing.T) (*ipvsnl.Handle, *testenv.Netns, string) {
	t.Helper()
	h, ns := openKernel(t)
	const ifname = "sync0"
	var err error
	ns.Do(t, func() {
		link := &netlink.Veth{Name: ifname, PeerName: "sync0p"}
		addErr := netlink.LinkAdd(link)
		upErr := testenv.SetUp(ifname, "192.0.2.1/24")
		err = errors.Join(addErr, upErr)
	})
	if err != nil {
		t.Fatalf("making an interface: %v", err)
	}
	return h, ns, ifname
}

func TestConnectionSyncKeepsTheContractOnTheKernel(t *testing.T) {
	testenv.IPVS(t)
	ipvstest.SyncContract(t, func(t *testing.T) (ipvsctl.SyncHandle, string) {
		h, _, ifname := openSync(t)
		return h, ifname
	})
}

// TestIpvsadmReadsTheDaemons verifies above all the port, which is in host byte order here, and in network byte order
// everywhere else.
func TestIpvsadmReadsTheDaemons(t *testing.T) {
	h, ns, ifname := openSync(t)
	d := ipvsctl.SyncDaemon{
		Role:      ipvsctl.SyncMaster,
		Interface: ifname,
		ID:        51,
		Group:     addr("239.1.2.3"),
		Port:      9000,
		TTL:       3,
	}
	if err := h.StartSync(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	listed := ipvsadm(t, ns, "", "-l", "--daemon")
	parts := []string{"master sync daemon (mcast=sync0, syncid=51", "group=239.1.2.3", "port=9000", "ttl=3"}
	for _, want := range parts {
		if !strings.Contains(listed, want) {
			t.Errorf("ipvsadm lists %q, want %q in it", listed, want)
		}
	}
	ipvsadm(t, ns, "", "--stop-daemon", "master")
	ipvsadm(t, ns, "", "--start-daemon", "backup", "--mcast-interface", ifname, "--syncid", "3", "--mcast-port", "9001")
	live, err := h.SyncDaemons(t.Context())
	if err != nil || len(live) != 1 {
		t.Fatalf("daemons = %v, %v, want the one of ipvsadm", live, err)
	}
	want := ipvsctl.SyncDaemon{Role: ipvsctl.SyncBackup, Interface: ifname, ID: 3, Port: 9001}
	if !live[0].Same(want) {
		t.Errorf("daemon = %+v, want %+v", live[0], want)
	}
	if err := h.StopSync(t.Context(), live[0]); err != nil {
		t.Error(err)
	}
}

// TestADaemonRefusesMixedFamilies: the synchronisation messages have no format for such destinations.
func TestADaemonRefusesMixedFamilies(t *testing.T) {
	h, _, ifname := openSync(t)
	table := ipvsctl.Table{{
		Key:       ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: addr("2001:db8::1"), Port: 80},
		Scheduler: "rr",
		Dests: []ipvsctl.Dest{
			{Key: ipvsctl.DestKey{Address: addr("198.51.100.1"), Port: 80}, Forward: ipvsctl.TUN, Weight: 1},
		},
	}}
	reconcile(t, h, table, nil)
	err := h.StartSync(t.Context(), ipvsctl.SyncDaemon{Role: ipvsctl.SyncMaster, Interface: ifname})
	if !errors.Is(err, ipvsctl.ErrInvalid) || !strings.Contains(err.Error(), "other address family") {
		t.Errorf("starting = %v, want the reason", err)
	}
}

// The backup daemon also runs on the master, and must not stop it from forwarding.
func TestIPVSBalancesWhileBothDaemonsRunOnTheKernel(t *testing.T) {
	h, ns, ifname := openSync(t)
	ns.Do(t, func() {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			t.Error(err)
			return
		}
		for _, a := range []string{"198.51.100.1/32", "198.51.100.2/32"} {
			address, _ := netlink.ParseAddr(a)
			upErr := netlink.LinkSetUp(lo)
			addErr := netlink.AddrAdd(lo, address)
			if err := errors.Join(upErr, addErr); err != nil {
				t.Error(err)
			}
		}
		set := func(name, value string) {
			path := "/proc/sys/net/ipv4/vs/" + name
			if err := os.WriteFile(path, []byte(value), 0o644); err != nil {
				t.Error(err)
			}
		}
		set("backup_only", "1") // as many users of keepalived set it
		const retries, defaultQueue = 1, 0
		for _, s := range ipvsctl.SyncSettings(10*time.Second, retries, defaultQueue) {
			set(s.Name, s.Value)
		}
	})
	table := ipvsctl.Table{{
		Key:       ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: addr("198.51.100.1"), Port: 80},
		Scheduler: "rr",
		Dests: []ipvsctl.Dest{
			{Key: ipvsctl.DestKey{Address: addr("198.51.100.2"), Port: 8080}, Weight: 1, Forward: ipvsctl.NAT},
		},
	}}
	reconcile(t, h, table, nil)
	for _, role := range []ipvsctl.SyncRole{ipvsctl.SyncMaster, ipvsctl.SyncBackup} {
		d := ipvsctl.SyncDaemon{Role: role, Interface: ifname, ID: 1}
		if err := h.StartSync(t.Context(), d); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := h.StopSync(context.Background(), d); err != nil {
				t.Error(err)
			}
		})
	}
	_ = serve(t, ns, "198.51.100.2:8080")
	ns.Do(t, func() {
		c, err := net.DialTimeout("tcp", "198.51.100.1:80", 20*time.Second)
		if err != nil {
			t.Errorf("a client of the virtual address: %v", err)
			return
		}
		_ = c.Close()
	})
}
