package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// tunnelKinds lists the findings about tunnels on TUN real servers.
var tunnelKinds = []Kind{
	{"tunnel-missing", Fault, "this host cannot decapsulate the packets of TUN services"},
	{
		"tunnel-mtu", Warning,
		"clients send segments that are too large for the tunnel: " +
			"these are lost where ICMP is filtered, and fragmented or sent twice elsewhere",
	},
}

// device describes a type of tunnel interface that decapsulates packets on a real server.
type device struct {
	kind   string // the interface type, as in netif.Link.Type
	module string // the kernel module that provides it
}

// devices maps the default names of tunnel interfaces to their types and modules.
var devices = map[string]device{
	netif.DeviceIPIP:   {kind: "ipip", module: "ipip"},
	netif.DeviceSIT:    {kind: "sit", module: "sit"},
	netif.DeviceIP6:    {kind: "ip6tnl", module: "ip6_tunnel"},
	netif.DeviceGRE:    {kind: "gre", module: "ip_gre"},
	netif.DeviceIP6GRE: {kind: "ip6gre", module: "ip6_gre"},
}

// tunnel returns the name of the interface that decapsulates packets for vip on this real server, and how many bytes of
// headers the tunnel adds.
func (d serverRole) tunnel(vip netip.Addr) (name string, overhead int) {
	tunnel := d.service.Attributes.Tunnel
	return netif.TunnelDevice(tunnel.Type, tunnel.Checksum, vip.Is6(), d.real.Address.Is6())
}

// tunnelRules groups the checks for a real server that's reached through a tunnel.
type tunnelRules struct{ *examination }

func (e tunnelRules) tunnels() {
	for _, d := range e.serverRoles {
		if d.service.Forward != forwarding.TUN || e.Host.Links == nil {
			continue
		}
		for _, at := range d.endpoints() {
			name, overhead := d.tunnel(at.Addr())
			if !e.hasLinkUp(devices[name].kind) && e.firstTime("tunnel", name) {
				title := fmt.Sprintf("this real server of TUN service %s has no tunnel", d.service.Name)
				evidence := "no interface of type " + devices[name].kind + " is up"
				remedy := e.applyRealServer()
				e.found("tunnel-missing", title, evidence, remedy)
			}
			e.portOfGUE(d)
			if d.service.Protocol == "tcp" && e.firstTime("MTU of "+d.service.Name, at.Addr().Is4()) {
				e.tunnelMTU(d, at, overhead)
			}
		}
	}
}

func (e tunnelRules) hasLinkUp(kind string) bool {
	return slices.ContainsFunc(e.Host.Links, func(l netif.Link) bool {
		return l.Up && l.Type == kind
	})
}

// portOfGUE checks that a real server of a GUE service has a UDP socket on the tunnel's port.
func (e tunnelRules) portOfGUE(d serverRole) {
	tunnel := d.service.Attributes.Tunnel
	if tunnel.Type != "gue" || e.Host.Listeners == nil {
		return
	}
	at := netip.AddrPortFrom(d.real.Address, tunnel.Port)
	if !e.listens("udp", at) && e.firstTime("GUE", at) {
		title := fmt.Sprintf("this real server of TUN service %s does not receive GUE on port %d",
			d.service.Name, at.Port())
		evidence := e.listenersAt("udp", at.Port())
		remedy := e.applyRealServer()
		e.found("tunnel-missing", title, evidence, remedy)
	}
}

// The combined size of a TCP segment's IP and TCP headers in bytes, for IPv4 and for IPv6.
const (
	segmentHeaders  = 40
	segmentHeaders6 = 60
)

// tunnelMTU checks that the largest TCP packets that clients send to at still fit this real server's MTU once the
// tunnel has added overhead bytes.
func (e tunnelRules) tunnelMTU(d serverRole, at netip.AddrPort, overhead int) {
	vip := at.Addr()
	link, ok := e.Host.Link(d.ifname)
	used := preferredRoutes(e.Host.Routes, vip)
	if !ok || len(used) == 0 {
		return
	}
	out, ok := e.Host.Link(used[0].Interface)
	if !ok {
		return
	}
	headers := segmentHeaders
	if vip.Is6() {
		headers = segmentHeaders6
	}
	// Clients go by the MSS that this host announces, which depends on the route its replies take.
	largest := out.MTU
	if used[0].MTU != 0 {
		largest = min(largest, used[0].MTU)
	}
	if used[0].MSS > 0 {
		largest = min(largest, used[0].MSS+headers)
	}
	// "haldir realserver apply" adds rules that lower the MSS.
	for _, c := range e.Host.Clamps.Rules {
		coversPort := c.Port == at.Port() || c.Port == 0
		if c.Address == vip && coversPort {
			largest = min(largest, int(c.MSS)+headers)
		}
	}
	tunnelled := largest + overhead
	if tunnelled > link.MTU {
		fittingMSS := link.MTU - overhead - headers
		title := fmt.Sprintf("segments of clients are too large for the tunnel of service %s", d.service.Name)
		evidence := fmt.Sprintf("the default route allows clients to send packets of %d bytes; "+
			"with the tunnel's %d they have %d, but the MTU of %s is %d",
			largest, overhead, tunnelled, d.ifname, link.MTU)
		remedy := fmt.Sprintf("raise the MTU between director and real server, or lower the MSS to %d: %s",
			fittingMSS, e.applyRealServer())
		e.found("tunnel-mtu", title, evidence, remedy)
	}
}
