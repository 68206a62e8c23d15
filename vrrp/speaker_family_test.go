package vrrp_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

var (
	alpha6 = netip.MustParseAddr("fe80::1")
	beta6  = netip.MustParseAddr("fe80::2")
	local6 = netip.MustParseAddr("fe80::100")
	vip6   = netip.MustParseAddr("2001:db8::100")
)

func config6(priority uint8) vrrp.RouterConfig {
	cfg := config(priority)
	cfg.Name = "edge6"
	cfg.Addresses = []netip.Addr{local6, vip6}
	return cfg
}

// Over IPv4 and IPv6, the same VRID on one interface means two independent routers (RFC 5798,
// section 1: "the virtual routers in each of the IPv4 and IPv6 address families are a domain unto
// themselves and do not overlap").
func TestFamiliesAreIndependent(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha, local6, alpha6)
		b := w.startNode("b", beta, beta6)
		a.setRouters(config(200), config6(100))
		b.setRouters(config(100), config6(200))
		time.Sleep(10 * time.Second)
		want := map[string][2]vrrp.State{ // over IPv4 and over IPv6
			"a": {vrrp.Master, vrrp.Backup},
			"b": {vrrp.Backup, vrrp.Master},
		}
		linkLocal := map[string]netip.Addr{"a": alpha6, "b": beta6}
		for name, n := range map[string]*node{"a": a, "b": b} {
			all, err := n.Status(w.Context())
			if err != nil || len(all) != 2 {
				w.Fatalf("Status = %+v, %v", all, err)
			}
			for i, s := range all {
				troubleFree := len(s.Dropped) == 0 && s.Problem == ""
				if s.State != want[name][i] || !troubleFree {
					w.Errorf("%s on %s is %v, dropped %v, problem %q; want %v",
						s.Name, name, s.State, s.Dropped, s.Problem, want[name][i])
				}
			}
			got := all[1].Source
			if got != linkLocal[name] {
				w.Errorf("source of %s = %v, want its own link-local address", name, got)
			}
		}
	})
}

// An interface has one carrier, which concerns the routers of both families.
func TestCarrierAffectsBothFamilies(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha, alpha6)
		a.setRouters(config(100), config6(100))
		w.discardEvents()
		a.Link("eth0", false)
		w.want("0s a: backup to init: link down", "0s a: backup to init: link down")
		a.Link("eth0", true)
		w.want("0s a: init to backup: link up", "0s a: init to backup: link up")
	})
}

// IPv6 waits for a link-local address, for example during duplicate address detection. IPv4
// does not wait.
func TestIPv6WaitsForALinkLocalAddress(t *testing.T) {
	inBubble(t, func(w *world) {
		host := w.lan.Host("a", "eth0", alpha, vip6)
		a := w.startNodeOn("a", host)
		a.setRouters(config(100), config6(100))
		got := w.takeEvents()
		slices.Sort(got) // the families are opened at the same time
		w.compare([]string{"0s a: init to backup: start", "0s a: init to init: no source address"}, got)
		host.SetAddresses(alpha, vip6, alpha6)
		time.Sleep(time.Second)
		w.want("1s a: init to backup: start")
	})
}

// The same name with addresses of the other family is a different router.
func TestChangeOfFamilyHandsOverFirst(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha, alpha6)
		a.setRouters(config(255))
		w.discardEvents()
		six := config6(255)
		six.Name = "edge"
		a.setRouters(six)
		time.Sleep(4 * time.Second)
		w.want("0s a sends 0", "0s a: master to leaving: removed from the configuration",
			"4s a: leaving to init: no successor heard", "4s a sends 255", "4s a: init to master: address owner")
		synctest.Wait()
		if got := a.status().Source; got != alpha6 {
			w.Errorf("source = %v, want %v", got, alpha6)
		}
	})
}

// The longest advert that IPv6 allows is received whole.
func TestIPv6LongestAdvertIsReceived(t *testing.T) {
	inBubble(t, func(w *world) {
		full := func(priority uint8) vrrp.RouterConfig {
			cfg := config6(priority)
			for i := len(cfg.Addresses); i < vrrp.MaxAddresses; i++ {
				address := netip.AddrFrom16([16]byte{0: 0x20, 1: 0x01, 14: 1, 15: byte(i)}) // 2001::1xx
				cfg.Addresses = append(cfg.Addresses, address)
			}
			return cfg
		}
		a := w.startNode("a", alpha6)
		b := w.startNode("b", beta6)
		a.setRouters(full(255))
		b.setRouters(full(100))
		time.Sleep(1500 * time.Millisecond)
		got := b.status()
		if got.Received == 0 || len(got.Dropped) != 0 || got.Problem != "" {
			w.Errorf("received %d, dropped %v, problem %q", got.Received, got.Dropped, got.Problem)
		}
	})
}

// Most pairs are no default router, and need no link-local virtual address.
func TestRouterWithoutLinkLocalAddressLogsNoWarning(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha, alpha6)
		for _, priority := range []uint8{100, 200} {
			cfg := config6(priority)
			cfg.Addresses = []netip.Addr{vip6}
			a.setRouters(cfg)
			time.Sleep(10 * time.Second)
		}
		a.crash()
		if log := a.log.String(); strings.Contains(log, "link-local") {
			w.Errorf("the log has a warning:\n%s", log)
		}
	})
}

func TestOpenUsesTheFamilyOfTheRouter(t *testing.T) {
	host := vrrptest.NewLAN().Host("a", "eth0", alpha, alpha6)
	for want, cfg := range map[netip.Addr]vrrp.RouterConfig{alpha: config(100), alpha6: config6(100)} {
		port, err := vrrp.Open(host, &cfg)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := port.Source(vrrp.SourceRule{}); got != want {
			t.Errorf("Source = %v, %v, want %v", got, err, want)
		}
	}
}
