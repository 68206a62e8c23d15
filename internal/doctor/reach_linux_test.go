package doctor

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

var remoteServer = netip.MustParseAddr("203.0.113.11")

// tunnelDirector is a backup whose TUN real server is behind the gateway. source is added to the default route.
func tunnelDirector(t *testing.T, own, source string) *ward {
	w := newWard(t, "d1", "tun")
	w.withoutIPVS = true
	w.addCable("eth0", own)
	w.run("ip route add default via 192.0.2.1 dev eth0 onlink" + source)
	w.run("ip route add default via 192.0.2.1 dev eth0 onlink metric 100")
	w.setRole("backup")
	w.cfg.Services[0].Real[0].Address = remoteServer
	return w
}

func (w *ward) warnsOfTunnelSource() bool {
	return slices.ContainsFunc(w.examine(), func(f Finding) bool { return f.ID == "tunnel-from-vip" })
}

// The kernel's own choice of a source, once the host holds the VIP, says whether the warning was right.
func TestTunnelFromTheVIPIsPredicted(t *testing.T) {
	for name, tt := range map[string]struct {
		own, source string
		otherVIP    string // a second VIP, which no service listens on
		want        bool
	}{
		"a /32":               {"192.0.2.2/32", "", "", true},
		"a /32 as the source": {"192.0.2.2/32", " src 192.0.2.2", "", false},
		"a network":           {"192.0.2.2/24", "", "", false},
		"a lower VIP":         {"192.0.2.2/32", "", "192.0.2.99/24", false},
		"a lower, longer VIP": {"192.0.2.2/32", "", "192.0.2.50/25", false},
		"a higher VIP":        {"192.0.2.2/32", "", "192.0.2.101/24", true},
	} {
		w := tunnelDirector(t, tt.own, tt.source)
		block := &w.cfg.VRRP[0]
		vip := block.Addresses[0]
		block.Addresses = []netip.Prefix{vip}
		if tt.otherVIP != "" {
			block.Addresses = append(block.Addresses, netip.MustParsePrefix(tt.otherVIP))
		}
		warned := w.warnsOfTunnelSource()

		w.holdVIPs(block.Addresses...)
		if w.warnsOfTunnelSource() != warned {
			t.Errorf("%s: the doctor changes its mind on a master", name)
		}
		var route netif.Route
		w.do(func() (err error) {
			route, err = netif.RouteTo(t.Context(), remoteServer, netip.Addr{})
			return err
		})
		if fromVIP := route.Source == vip.Addr(); warned != tt.want || fromVIP != tt.want {
			t.Errorf("%s: warned: %v, the kernel sends from %s, want the VIP: %v", name, warned, route.Source, tt.want)
		}
	}
}

// With vmac, the VIP isn't on the route's interface. A block with routes may set a source address itself.
func TestTunnelFromTheVIPIsNotPredictedIfTheMasterRoutesDifferently(t *testing.T) {
	for name, change := range map[string]func(*config.VRRP){
		"vmac":   func(v *config.VRRP) { v.VMAC = true },
		"routes": func(v *config.VRRP) { v.Routes = make([]config.Route, 1) },
	} {
		w := tunnelDirector(t, "192.0.2.2/32", "")
		change(&w.cfg.VRRP[0])
		if w.warnsOfTunnelSource() {
			t.Errorf("%s: the doctor warns", name)
		}
	}
}
