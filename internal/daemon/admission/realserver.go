package admission

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// RealServerHeading is the first line of a config from RealServerConfig, by which haldir join knows that it may update
// the file. Real servers have it on disk, so it can't change.
const RealServerHeading = "# The part of the nodes' config that a real server needs. haldir join replaces this file.\n"

// RealServerConfig returns a config with only the VIPs, and where and how each service forwards. It picks those rather
// than removing secrets, so that a new setting can't leak.
func RealServerConfig(c *config.Config) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	b.WriteString(RealServerHeading)
	for _, v := range c.VRRP {
		line("\n[[vrrp]]\nname = %q\ninterface = %q", v.Name, cmp.Or(v.InterfaceTemplate, v.Interface))
		line("router_id = %d\npriority = %s", v.RouterID, priorities(v.Priorities))
		line("version = %d\ninterval = %q", v.Version, v.Interval) // haldir doctor compares them with the adverts
		line("addresses = %s", list(v.Addresses, netip.Prefix.String))
		if len(v.Also) > 0 {
			line("also = %s", list(v.Also, config.ExtraAddress.Text))
		}
	}
	for _, a := range c.Anycast {
		line("\n[[anycast]]\nname = %q\naddresses = %s", a.Name, list(a.Addresses, netip.Addr.String))
	}
	for _, s := range c.Services {
		line("\n[[service]]\nname = %q\nprotocol = %q\nforward = %q", s.Name, s.Protocol, s.Forward)
		if s.FWMark == 0 {
			line("listen = %s", list(s.Listen, netip.AddrPort.String))
		} else {
			line("listen = %s\nfwmark = %d", list(s.Marked, config.Range.String), s.FWMark)
		}
		if s.Redirect {
			line(`receive = "redirect"`)
		}
		if t := s.Attributes.Tunnel; s.Forward == forwarding.TUN {
			line("tunnel.type = %q\ntunnel.checksum = %q", t.Type, t.Checksum)
			if t.Port != 0 {
				line("tunnel.port = %d", t.Port)
			}
		}
		if s.Pool.Sorry != nil {
			line("sorry = %q", s.Pool.Sorry.String())
		}
		line("real = [")
		for _, r := range s.Real {
			line("  { address = %q },", r.String())
		}
		line("]")
	}
	return b.String()
}

func priorities(p config.Priorities) string {
	if p.All != 0 {
		return fmt.Sprint(p.All)
	}
	entries := slicesx.Map(slices.Sorted(maps.Keys(p.ByNode)), func(node string) string {
		return fmt.Sprintf("%q = %d", node, p.ByNode[node])
	})
	return "{ " + strings.Join(entries, ", ") + " }"
}

// list returns a TOML array of strings.
func list[T any](items []T, text func(T) string) string {
	quoted := slicesx.Map(items, func(item T) string { return strconv.Quote(text(item)) })
	return "[" + strings.Join(quoted, ", ") + "]"
}
