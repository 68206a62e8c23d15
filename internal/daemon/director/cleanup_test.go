package director

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// deadNode returns the host and the state directory of lvs1, which was killed as master.
func deadNode(t *testing.T) (*applytest.Host, string) {
	host := applytest.NewHost()
	dir := t.TempDir()
	host.Present = []netif.PresentAddress{
		{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.1/24")},
		{Address: configtest.VIP, Ours: true},
	}
	routers := desired.Routers(configtest.Pair("lvs1"))
	if err := apply.SavePlan(dir, routers, nil); err != nil {
		t.Fatal(err)
	}
	return host, dir
}

func TestCleanupResignsAndWaitsForTheSuccessor(t *testing.T) {
	peers := []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")}
	tests := map[string]func(*config.VRRP){
		"version 3": func(*config.VRRP) {},
		"RFC 9568 checksum": func(v *config.VRRP) {
			v.Version = 3
			v.Checksum = "rfc9568"
		},
		"version 2": func(v *config.VRRP) {
			v.Version = 2
			v.Interval = 2 * time.Second
		},
		"version 2, authentication, unicast": func(v *config.VRRP) {
			v.Version = 2
			v.Authentication = "s3cret"
			v.Peers = peers
			v.MinTTL = 255
		},
		"unicast": func(v *config.VRRP) { v.Peers = peers },
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { cleanupForSuccessor(t, change) })
		})
	}
}

func cleanupForSuccessor(t *testing.T, change func(*config.VRRP)) {
	ours := configtest.Pair("lvs1")
	theirs := configtest.Pair("lvs2")
	change(&ours.VRRP[0])
	change(&theirs.VRRP[0])
	self := netip.MustParseAddr("192.0.2.1")
	other := netip.MustParseAddr("192.0.2.2")
	lan := vrrptest.NewLAN()
	peer := newNode(t, theirs, lan.Host("lvs2", "eth0", other), applytest.NewHost())
	defer peer.end()
	dead := lan.Host("lvs1", "eth0", self)
	if len(ours.VRRP[0].Peers) > 0 { // the first address of the host is not in the list of peers
		dead.SetAddresses(netip.MustParseAddr("203.0.113.1"), self)
	}
	peer.start()
	settle(time.Second)
	ourRouter := desired.Routers(ours)[0]
	advertise(t, dead, ourRouter, self, other)
	settle(time.Millisecond)

	host, dir := deadNode(t)
	if err := apply.SavePlan(dir, desired.Routers(ours), nil); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := apply.Cleanup(t.Context(), dir, host, dead, nil, discardLog()); err != nil {
		t.Fatal(err)
	}
	// The backup takes over one skew time after the advert with priority 0.
	router := desired.Routers(theirs)[0]
	took := time.Since(began)
	if want := router.SkewTime(router.Interval); took != want {
		t.Errorf("cleanup took %v, want the skew time of the backup, %v", took, want)
	}
	synctest.Wait()
	if !peer.holdsVIP() {
		t.Error("the backup has not taken over")
	}
	wantCalls(t, host, "cleanup", "remove 192.0.2.100/24", "restore sysctls")
}

// The longest adverts over IPv6 are longer than any over IPv4.
func TestCleanupHearsASuccessorWithTheMostAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		router := desired.Routers(configtest.Pair("lvs1"))[0]
		router.Addresses = nil
		for i := range vrrp.MaxAddresses {
			linkLocal := netip.MustParseAddr(fmt.Sprintf("fe80::%x", i))
			router.Addresses = append(router.Addresses, linkLocal)
		}
		self := netip.MustParseAddr("fe80::1:1")
		other := netip.MustParseAddr("fe80::1:2")
		lan := vrrptest.NewLAN()
		dead := lan.Host("lvs1", "eth0", self)
		peer := lan.Host("lvs2", "eth0", other)
		time.AfterFunc(time.Second, func() { advertise(t, peer, router, other, self) })
		host := applytest.NewHost()
		dir := t.TempDir()
		address := netif.Address{Interface: "eth0", Prefix: netip.PrefixFrom(router.Addresses[0], 64)}
		host.Present = []netif.PresentAddress{{Address: address, Ours: true}}
		if err := apply.SavePlan(dir, []vrrp.RouterConfig{router}, nil); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		if err := apply.Cleanup(t.Context(), dir, host, dead, nil, discardLog()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took != time.Second {
			t.Errorf("waited for %v, want the second until the successor speaks", took)
		}
	})
}

// advertise sends one advert of a master, to other if the router is unicast.
func advertise(t *testing.T, network vrrp.Network, r vrrp.RouterConfig, self, other netip.Addr) {
	t.Helper()
	port, err := vrrp.Open(network, &r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = port.Close() }()
	to := r.Family().Group()
	if r.Peers != nil {
		to = other
	}
	packet := vrrp.Packet{
		Version:        r.Version,
		VRID:           r.VRID,
		Priority:       r.Priority,
		Interval:       r.Interval,
		Addresses:      r.Addresses,
		Checksum:       r.Checksum,
		Authentication: r.Authentication,
	}
	advert, err := packet.Append(nil, self, to)
	if err != nil {
		t.Fatal(err)
	}
	if r.Peers != nil {
		_, err = port.SendTo(self, []vrrp.Outgoing{{To: other, Message: advert}})
	} else {
		_, err = port.Send(self, [][]byte{advert})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// Only root may read a file that can contain a password, even if an interrupted write left a file that all users can
// read.
func TestPrivateFiles(t *testing.T) {
	path := filepath.Join(t.TempDir(), "will.json")
	if err := os.WriteFile(path+".new", []byte("a longer text that was left\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := statefile.Save(path, apply.CleanupPlan{}); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if mode := info.Mode(); mode != 0o600 {
		t.Errorf("the mode is %v, but only the owner must have access", mode)
	}
	if err := statefile.Load(path, &apply.CleanupPlan{}); err != nil {
		t.Error(err)
	}
}

func TestCleanupIsBoundedWithoutASuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lan := vrrptest.NewLAN()
		var mu sync.Mutex
		var sent [][]byte
		lan.Tap(func(f vrrptest.Frame) {
			mu.Lock()
			defer mu.Unlock()
			sent = append(sent, f.Message)
		})
		host, dir := deadNode(t)
		began := time.Now()
		network := lan.Host("lvs1", "eth0", netip.MustParseAddr("192.0.2.1"))
		if err := apply.Cleanup(t.Context(), dir, host, network, nil, discardLog()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(began); took != vrrp.HandoverBound(time.Second) {
			t.Errorf("cleanup took %v, want the bound of %v", took, vrrp.HandoverBound(time.Second))
		}
		routers := desired.Routers(configtest.Pair("lvs1"))
		vrid := routers[0].VRID
		const vridAt, priorityAt = 1, 2
		advert := only(t, "sent adverts", sent)
		if advert[vridAt] != vrid || advert[priorityAt] != 0 {
			t.Errorf("sent %x, want one advert of priority 0 for VRID %d", sent, vrid)
		}
		wantCalls(t, host, "cleanup", "remove 192.0.2.100/24", "restore sysctls")
	})
}

func TestCleanupOfACleanNodeSendsNothing(t *testing.T) {
	lan := vrrptest.NewLAN()
	lan.Tap(func(f vrrptest.Frame) { t.Errorf("sent %x", f.Message) })
	host, dir := deadNode(t)
	host.Present = host.Present[:1] // without the virtual address
	network := lan.Host("lvs1", "eth0")
	if err := apply.Cleanup(t.Context(), dir, host, network, nil, discardLog()); err != nil {
		t.Fatal(err)
	}
	wantCalls(t, host, "cleanup", "restore sysctls")
}

func TestCleanupStopsUnits(t *testing.T) {
	host := applytest.NewHost() // a router without addresses may have units too
	dir := t.TempDir()
	if err := apply.SavePlan(dir, nil, []string{"a.service", "b.service"}); err != nil {
		t.Fatal(err)
	}
	var stopped []string
	stop := func(_ context.Context, units []string) error {
		stopped = units
		return nil
	}
	for range 2 {
		network := vrrptest.NewLAN().Host("lvs1", "eth0")
		if err := apply.Cleanup(t.Context(), dir, host, network, stop, discardLog()); err != nil {
			t.Fatal(err)
		}
		if len(stopped) != 2 {
			t.Errorf("stopped %q, want both units", stopped)
		}
	}
}
