package doctor

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	configload "github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// clusterText is the configuration of the tests, with IPv4 and IPv6. MODE is a placeholder.
const clusterText = `
[[vrrp]]
name      = "edge"
interface = "eth0"
router_id = 51
priority  = { d1 = 150, d2 = 100 }
addresses = ["192.0.2.100/24", "2001:db8::100/64"]

[[service]]
name    = "web"
listen  = ["192.0.2.100:80", "[2001:db8::100]:80"]
forward = "MODE"
[[service.real]]
address = "192.0.2.11"
[[service.real]]
address = "2001:db8::11"
`

// tunnelText is the same for tunnels, with only IPv4.
const tunnelText = `
[[vrrp]]
name      = "edge"
interface = "eth0"
router_id = 51
priority  = { d1 = 150, d2 = 100 }
addresses = ["192.0.2.100/24"]

[[service]]
name    = "web"
listen  = ["192.0.2.100:80"]
forward = "tun"
TUNNEL
[[service.real]]
address = "192.0.2.11"
`

// configText returns the configuration for a mode: "dr", "nat", "snat", "tun", "tun6" for both IP families, or a type
// of tunnel.
func configText(mode string) string {
	switch mode {
	case "dr", "nat", "snat":
		return strings.Replace(clusterText, "MODE", mode, 1)
	case "tun6":
		return strings.Replace(clusterText, "MODE", "tun", 1)
	case "tun":
		return strings.Replace(tunnelText, "TUNNEL", "", 1)
	}
	port := ""
	if mode == "gue" {
		port = ", port = 6080"
	}
	line := fmt.Sprintf("tunnel = { type = %q%s }", mode, port)
	return strings.Replace(tunnelText, "TUNNEL", line, 1)
}

func loadConfig(t *testing.T, node, text string) *config.Config {
	t.Helper()
	files := []config.Text{{Name: "haldir.toml", Text: text}}
	cfg, err := configload.Texts(files, configload.Options{Node: node})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

// hostMaker returns a host for a mode of configText.
type hostMaker func(t *testing.T, mode string) *ward

// realServer returns a healthy real server of the service "web".
func realServer(t *testing.T, mode string) *ward {
	w := newWard(t, "rs1", mode)
	w.addCable("eth0", "192.0.2.11/24", "2001:db8::11/64")
	routers := []string{"192.0.2.1", "2001:db8::1"}
	if mode == "nat" {
		routers = []string{"192.0.2.100", "2001:db8::100"}
	} else if mode != "snat" {
		w.sysctl("net/ipv4/conf/all/arp_ignore", "1")
		w.sysctl("net/ipv4/conf/all/arp_announce", "2")
		silence := []netif.Silence{{Address: netip.MustParseAddr("192.0.2.100")}}
		w.do(func() error { return new(netif.RealServer).SetSilences(t.Context(), silence) })
		w.addAddress("lo", "192.0.2.100/32")
		if mode == "dr" || mode == "tun6" {
			w.addAddress("lo", "2001:db8::100/128")
		}
	}
	for _, r := range routers {
		w.setGateway(r, "eth0")
	}
	w.listen(":80")
	return w
}

// director returns a healthy backup with a running daemon.
func director(t *testing.T, mode string) *ward {
	w := newWard(t, "d1", mode)
	w.addCable("eth0", "192.0.2.2/24", "2001:db8::2/64")
	w.setGateway("192.0.2.1", "eth0")
	w.setGateway("2001:db8::1", "eth0")
	w.setRole("backup")
	if mode == "nat" || mode == "snat" {
		w.sysctl("net/ipv4/conf/eth0/forwarding", "1")
		w.sysctl("net/ipv6/conf/eth0/accept_ra", "2")
		w.sysctl("net/ipv6/conf/all/forwarding", "1")
	}
	return w
}

// master returns a healthy master.
func master(t *testing.T, mode string) *ward {
	w := director(t, mode)
	w.setRole("master")
	w.holdVIPs(w.cfg.VRRP[0].Addresses...)
	return w
}

// twoBox returns a backup that is also a real server.
func twoBox(t *testing.T, mode string) *ward {
	w := realServer(t, mode)
	w.cfg = loadConfig(t, "d1", configText(mode))
	w.setRole("backup")
	// It must answer ARP requests when it becomes master.
	w.do(func() error { return new(netif.RealServer).SetSilences(t.Context(), nil) })
	return w
}

// twoBoxMaster returns a master that is also a real server. It has the addresses on its interface and on lo.
func twoBoxMaster(t *testing.T, mode string) *ward {
	w := twoBox(t, mode)
	w.setRole("master")
	w.holdVIPs(w.cfg.VRRP[0].Addresses...)
	return w
}

// bystander returns a host that is not part of the cluster.
func bystander(t *testing.T, mode string) *ward {
	w := newWard(t, "desk", mode)
	w.addCable("eth0", "192.0.2.77/24", "2001:db8::77/64")
	return w
}

// setRole sets the state of the virtual routers in the daemon's status.
func (w *ward) setRole(state vrrpstate.State) {
	w.status = &api.Status{}
	for _, v := range w.cfg.Routers() {
		router := api.RouterStatus{Name: v.Name, State: state, Interface: v.Interface, VRID: v.RouterID}
		w.status.Routers = append(w.status.Routers, router)
	}
}
