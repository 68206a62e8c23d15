// Package configtest provides configurations for the tests of several packages, and the addresses and
// names in them.
package configtest

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// VIP and WebKey are the VIP that Pair's master holds and the service that it runs.
var (
	VIP    = netif.Address{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.100/24")}
	WebKey = ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: netip.MustParseAddr("192.0.2.100"), Port: 80}
)

// Web1 and Web2 are the health check IDs in Pair.
const (
	Web1 = "tcp 192.0.2.11:80"
	Web2 = "tcp 192.0.2.12:80"
)

// These are the IPv6 parts of DualStack. DualName is its virtual router over IPv6.
var (
	VIP6        = netip.MustParsePrefix("2001:db8::100/64")
	Local6      = netip.MustParsePrefix("fe80::100/64")
	Listen6     = netip.MustParseAddrPort("[2001:db8::100]:80")
	Real6       = netip.MustParseAddr("2001:db8::11")
	DualTargets = []string{Web1, "tcp [2001:db8::11]:80"}
	DualName    = "edge/ipv6"
)

// Pair is one virtual router with one DR service of two real servers.
func Pair(node string) *config.Config {
	priorities := map[string]uint8{"lvs1": 150, "lvs2": 100}
	return &config.Config{
		Node:     node,
		Digester: load.Digester{},
		VRRP: []config.VRRP{{
			Name:       "edge",
			Interface:  "eth0",
			RouterID:   51,
			Priorities: config.Priorities{ByNode: priorities},
			Priority:   priorities[node],
			Interval:   time.Second,
			Preempt:    true,
			Addresses:  []netip.Prefix{netip.MustParsePrefix("192.0.2.100/24")},
			GARP:       config.GARP{Burst: 5, Spacing: 200 * time.Millisecond},
		}},
		Services: []config.Service{{
			Name:      "web",
			VRRP:      "edge",
			Protocol:  "tcp",
			Scheduler: "wlc",
			Forward:   forwarding.DR,
			Listen:    []netip.AddrPort{netip.MustParseAddrPort("192.0.2.100:80")},
			Pool:      config.Pool{Quorum: 1, OnFailure: "remove"},
			Checks:    []config.Check{{Type: "tcp", Every: 2 * time.Second, Timeout: time.Second, Rise: 2, Fall: 3}},
			Real: []config.Real{
				{Address: netip.MustParseAddr("192.0.2.11"), Weight: 1},
				{Address: netip.MustParseAddr("192.0.2.12"), Weight: 2},
			},
		}},
	}
}

// DualStack is Pair with both families and a real server for each.
func DualStack(node string) *config.Config {
	c := Pair(node)
	c.VRRP[0].Addresses = append(c.VRRP[0].Addresses, VIP6, Local6)
	s := &c.Services[0]
	s.Listen = append(s.Listen, Listen6)
	s.Real = []config.Real{{Address: netip.MustParseAddr("192.0.2.11"), Weight: 1}, {Address: Real6, Weight: 1}}
	return c
}

// ConnectionSync is Pair with connection synchronization on eth1.
func ConnectionSync(node string) *config.Config {
	c := Pair(node)
	c.Sync = &config.ConnectionSync{
		Interface: "eth1",
		ID:        51,
		Group:     netip.MustParseAddr("224.0.0.81"),
		Port:      8848,
		TTL:       1,
		Refresh:   10 * time.Second,
		Retries:   1,
	}
	return c
}

// VirtualMAC is Pair with a virtual MAC address.
func VirtualMAC(node string) *config.Config {
	c := Pair(node)
	c.VRRP[0].VMAC = true
	return c
}
