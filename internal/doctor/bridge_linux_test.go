package doctor

import (
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// bridgedDirector is a director with vmac whose eth0 is a bridge. The firewall sees its bridged IPv4 packets.
func bridgedDirector(t *testing.T, mode string) *ward {
	w := newWard(t, "d1", mode)
	w.addCable("eth0")
	w.run("ip link set eth0 down")
	w.run("ip link set eth0 name port0")
	w.run("ip link add eth0 type bridge")
	w.run("ip link set port0 master eth0 up")
	w.do(func() error { return testenv.SetUp("eth0", "192.0.2.2/24", "2001:db8::2/64") })
	w.setGateway("192.0.2.1", "eth0")
	w.setGateway("2001:db8::1", "eth0")
	testenv.Await(t, "the bridge's carrier", func() (running bool) {
		w.do(func() error {
			bridge, err := netlink.LinkByName("eth0")
			running = err == nil && bridge.Attrs().OperState == netlink.OperUp
			return err
		})
		return running
	})
	w.setRole("backup")
	w.cfg.VRRP[0].VMAC = true
	w.release = strippingSince

	var missing error
	w.ns.Do(t, func() { missing = netif.WriteSysctl(facts.BridgeFilterPath(false), "1") })
	testenv.Needs(t, "br_netfilter", missing)
	w.sysctl(facts.BridgeFilterPath(true), "0")
	return w
}

var dropsInvalid = dropInputExcept("ct state invalid drop\n" + letND + letVRRP + letPeers + letWeb)

const bridgeTitle = "with vmac on the bridge eth0, br_netfilter marks requests for the VIP and messages from the " +
	"other nodes as invalid, so the master's firewall drops them"

var bridgeFaults = []fault{
	{
		name:     "invalid packets are dropped",
		host:     bridgedDirector,
		mode:     "dr",
		make:     rules(dropsInvalid),
		want:     []string{UnusableVMAC},
		title:    bridgeTitle,
		evidence: "net.bridge.bridge-nf-call-iptables = 1",
	},
	{
		name:  "only messages are accepted first",
		host:  bridgedDirector,
		mode:  "dr",
		make:  rules(dropInputExcept(letND + letVRRP + letPeers + "ct state invalid drop\n" + letWeb)),
		want:  []string{UnusableVMAC},
		title: bridgeTitle,
	},
	{
		name:  "only new messages are accepted",
		host:  bridgedDirector,
		mode:  "dr",
		make:  rules(dropInputExcept(letND + letVRRP + "ct state new " + letPeers + letWeb)),
		want:  []string{UnusableVMAC},
		title: bridgeTitle,
	},
	{
		name: "the kernel may be too old",
		host: bridgedDirector,
		mode: "dr",
		make: func(w *ward) {
			w.release = "5.10.0-30-amd64"
			w.nft(dropsInvalid)
		},
		want:  []string{vmacOnBridge},
		title: strings.Replace(bridgeTitle, "drops", "may drop", 1),
	},
	{
		name: "only closed ports are dropped",
		host: bridgedDirector,
		mode: "dr",
		make: rules(dropInputExcept("ct state established accept\n" + letND + letVRRP + letPeers + letWeb)),
	},
	{
		name: "all ports are accepted first",
		host: bridgedDirector,
		mode: "dr",
		make: rules(dropInputExcept(letND + letVRRP + letPeers + letWeb + "ct state invalid drop\n")),
	},
	{
		name:  "the port is accepted first, but only on the VIP",
		host:  bridgedDirector,
		mode:  "dr",
		make:  rules(dropInputExcept(letND + letVRRP + letPeers + "ip daddr 192.0.2.100 " + letWeb + "ct state invalid drop\n")),
		want:  []string{"firewall-unclear"},
		title: "the firewall may drop requests for 192.0.2.100:80 (service web)",
	},
	{
		name:  "the port is closed anyway",
		host:  bridgedDirector,
		mode:  "dr",
		make:  rules(dropInputExcept(letND + letVRRP + letPeers + "ct state invalid drop\n")),
		want:  []string{"firewall-service"},
		title: "the firewall drops requests for 192.0.2.100:80 (service web)",
	},
	{
		name: "the bridge only stands in for the clients' interface",
		host: bridgedDirector,
		mode: "dr",
		make: func(w *ward) {
			w.addCable("outer")
			block := &w.cfg.VRRP[0]
			block.Attributes = []config.ExtraAddress{{Prefix: block.Addresses[0], Interface: "outer"}}
			w.nft(dropInputExcept(letND + letVRRP + letPeers + "ct state invalid drop\n" + letWeb))
		},
		want:  []string{"firewall-unclear"},
		title: "the firewall may drop requests for 192.0.2.100:80 (service web) on outer",
	},
	{
		name: "without vmac",
		host: bridgedDirector,
		mode: "dr",
		make: func(w *ward) {
			w.cfg.VRRP[0].VMAC = false
			w.nft(dropsInvalid)
		},
	},
}

func TestVirtualMACOnABridge(t *testing.T) { playAll(t, bridgeFaults) }
