package vrrpsock_test

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/haldir-lb/haldir/vrrp"
)

// keepalivedConf translates cfg to a configuration of keepalived, for a host with one of
// the peers' addresses.
func keepalivedConf(cfg vrrp.RouterConfig, priority uint8, has func(netip.Addr) bool) []byte {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	block := func(name string, lines ...string) {
		line("\t%s {", name)
		for _, text := range lines {
			line("\t\t%s", text)
		}
		line("\t}")
	}
	version := cfg.Version
	if version == 0 {
		version = 3
	}
	line("global_defs {\n\tvrrp_version %d\n}", version)
	line("vrrp_instance edge {")
	line("\tstate BACKUP")
	line("\tinterface eth0")
	line("\tvirtual_router_id %d", cfg.VRID)
	line("\tpriority %d", priority)
	line("\tadvert_int %.2f", cfg.Interval.Seconds())
	if cfg.Family() == vrrp.IPv6 {
		line("\tnative_ipv6")
	}
	if cfg.Authentication != "" {
		block("authentication", "auth_type PASS", "auth_pass "+cfg.Authentication)
	}
	if len(cfg.Peers) > 0 {
		var peers []string
		for _, p := range cfg.Peers {
			if has(p) {
				line("\tunicast_src_ip %v", p)
			} else {
				peers = append(peers, p.String())
			}
		}
		block("unicast_peer", peers...)
	}
	var addresses []string
	for _, a := range cfg.Addresses {
		bits := 24
		if a.Is6() {
			bits = 64
		}
		addresses = append(addresses, fmt.Sprintf("%v/%d", a, bits))
	}
	block("virtual_ipaddress", addresses...)
	line("}")
	return []byte(b.String())
}
