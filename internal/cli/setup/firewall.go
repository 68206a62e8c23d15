package setup

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Opening has the commands that open this host's firewall for a config. They include what's already open.
type Opening struct {
	// Program is ufw or firewalld, and Commands are for that program. haldir can run those, because they're permanent.
	Program  string
	Commands []string
	// Manual has the commands for other firewalls, whose rules only the operator can save.
	Manual []string
	// Optional has the commands for ports that the config uses, but that may not be meant for everyone.
	Optional []string

	traffic []string // what the commands are for
	// closing returns the chains that close a path.
	closing func(firewall.Path) []firewall.Blocker
}

func (o *Opening) add(traffic string, b firewall.Blocker, fix firewall.Fix) {
	o.traffic = slicesx.Include(o.traffic, traffic)
	if b.SavesRules() {
		o.Program, o.Commands = b.Program, slicesx.Include(o.Commands, fix.String())
	} else {
		o.Manual = slicesx.Include(o.Manual, fix.String())
	}
}

func (o *Opening) open(traffic, ifname string, ipv6 bool, matches ...firewall.Match) {
	path := firewall.Path{Interface: ifname, IPv6: ipv6}
	for _, b := range o.closing(path) {
		for _, m := range matches {
			o.add(traffic, b, b.Command(path, m))
		}
	}
}

// offer opens the matches that are wanted, and leaves the others to the operator.
func (o *Opening) offer(traffic, ifname string, ipv6 bool, wanted []firewall.Match, matches ...firewall.Match) {
	path := firewall.Path{Interface: ifname, IPv6: ipv6}
	for _, m := range matches {
		if slices.Contains(wanted, m) {
			o.open(traffic, ifname, ipv6, m)
			continue
		}
		for _, b := range o.closing(path) {
			if command := b.Command(path, m).String(); !slices.Contains(slices.Concat(o.Commands, o.Manual), command) {
				o.Optional = slicesx.Include(o.Optional, command)
			}
		}
	}
}

// OptionalSteps returns a step with the optional commands, if there are any.
func (o *Opening) OptionalSteps() []Step {
	if len(o.Optional) == 0 {
		return nil
	}
	return []Step{{"The config also uses these ports, for trackers or the connection sync. Only open those that your " +
		"clients or the other node need, and if you can, only for them:", o.Optional}}
}

// OpenPorts returns the ports that haldir init opens, even if its config doesn't declare them for clients.
func (p *Plan) OpenPorts() api.Ports {
	ports := api.Ports{TCP: p.Ports, UDP: slices.Clone(p.UDPPorts)}
	if p.Sync != "" {
		ports.UDP = append(ports.UDP, ipvsctl.DefaultSyncPort)
	}
	return ports
}

func toPorts(protocol string, ports []uint16) []firewall.Match {
	return slicesx.Map(ports, func(port uint16) firewall.Match { return firewall.ToPort(protocol, port) })
}

const forClients = "your clients"

// openNode adds what a node needs, apart from the ports of a real server that runs on it. A tracker may check an
// admin port and the sync is unauthenticated, so those ports are optional unless haldir init has chosen them.
func (o *Opening) openNode(cfg *config.Config, chosen api.Ports) {
	wanted := slices.Concat(toPorts("tcp", chosen.TCP), toPorts("udp", chosen.UDP))
	blocks := slicesx.Filter(cfg.VRRP, config.VRRP.RunsHere)
	for _, v := range blocks {
		for _, router := range v.Routers() {
			o.openAdverts(router)
			for _, ifname := range v.Interfaces() {
				o.open(fmt.Sprintf("haldir's port %d", peermsg.Port), ifname, router.Six(), firewall.Messages()...)
			}
		}
	}
	if sync := cfg.Sync; sync != nil {
		o.offer("the connection sync", sync.Interface, sync.Group.Is6(), wanted, firewall.ToPort("udp", sync.Port))
	}
	for _, v := range blocks {
		for _, router := range v.Routers() {
			if v.Proxy != nil {
				o.open(forClients, v.Interface, router.Six(), toPorts("tcp", v.Proxy.Ports)...)
			}
			o.offer(forClients, v.Interface, router.Six(), wanted, trackedPorts(cfg, v)...)
		}
		for _, s := range cfg.ServicesOf(v.Name) {
			for _, listen := range s.Listen {
				ifname := v.InterfaceOf(listen.Addr())
				o.open(forClients, ifname, listen.Addr().Is6(), servicePorts(s, listen, 0)...)
				o.openReplies(cfg, s.At(listen), ifname)
			}
		}
	}
}

// openAdverts lets a virtual router's adverts in. Before version 0.36.2, ufw doesn't know VRRP, but it can accept
// whatever is sent to VRRP's multicast group.
func (o *Opening) openAdverts(router config.VRRP) {
	path := firewall.Path{Interface: router.Interface, IPv6: router.Six()}
	for _, b := range o.closing(path) {
		fix := b.Command(path, firewall.Adverts)
		if b.Program == "ufw" && len(router.Peers) == 0 {
			fallback := b.Command(path, firewall.ToAdvertGroup(path.IPv6))
			fix = firewall.Fix{Commands: []string{fix.Commands[0] + " || " + fallback.String()}}
		}
		o.add("VRRP", b, fix)
	}
}

// trackedPorts matches the ports of the servers that a block tracks on this host. It leaves out a leader's check,
// which usually asks a cluster manager that clients mustn't reach.
func trackedPorts(cfg *config.Config, v config.VRRP) (all []firewall.Match) {
	if doctor.HasServices(cfg, v) {
		return nil
	}
	for _, t := range cfg.Trackers(v) {
		if t.Kind != config.TrackCheck || t.Leader || !cfg.DecidesService(v, t) || t.Check.Port == 0 {
			continue
		}
		if !t.Check.UsesUDP() {
			all = append(all, firewall.ToPort("tcp", t.Check.Port))
		}
		if t.Check.UsesUDP() || t.Check.Port == dnsPort {
			all = append(all, firewall.ToPort("udp", t.Check.Port))
		}
	}
	return all
}

// servicePorts matches a listener's ports, or else the port that replaces them on a real server, if that isn't 0.
func servicePorts(s config.Service, listen netip.AddrPort, realPort uint16) []firewall.Match {
	return slicesx.Map(s.RangesAt(listen), func(r config.Range) firewall.Match {
		return firewall.ToPorts(s.Protocol, cmp.Or(realPort, r.FromPort), cmp.Or(realPort, r.ToPort))
	})
}

// openReplies lets the replies of a NAT service with one listener leave through an interface. After a takeover, a
// reply may be the first packet of its connection that the firewall sees.
func (o *Opening) openReplies(cfg *config.Config, s config.Service, out string) {
	if s.Forward != forwarding.NAT || s.Protocol != "tcp" {
		return
	}
	for _, r := range s.RemoteServers() {
		gateway, found := gatewayFor(cfg, r.Address)
		port := cmp.Or(r.Port, s.Listen[0].Port())
		if !found || port == 0 {
			continue
		}
		replies := firewall.Replies{In: gateway.Interface, Out: out, From: gateway.Prefix.Masked(), Port: port}
		for _, b := range o.closing(firewall.Path{Interface: replies.In, IPv6: r.Address.Is6(), Forward: true}) {
			o.add("the real servers' replies", b, b.AcceptReplies(replies))
		}
	}
}

// gatewayFor returns the VIP in a real server's network. If there are several, haldir init writes the gateway last.
func gatewayFor(cfg *config.Config, server netip.Addr) (gateway config.ExtraAddress, found bool) {
	for _, v := range cfg.VRRP {
		for _, a := range v.Placed() {
			if a.Prefix.Contains(server) {
				gateway, found = a, true
			}
		}
	}
	return gateway, found
}

// openServers adds the ports of the real servers on this host, for the clients and for the nodes' health checks.
func (o *Opening) openServers(servers []ownServer) {
	for _, own := range servers {
		for _, listen := range own.service.Listen {
			ports := servicePorts(own.service, listen, own.port)
			o.open(forClients, own.Interface.Name, own.Prefix.Addr().Is6(), ports...)
		}
	}
}

// ownServer is this host's place in a service's pool.
type ownServer struct {
	load.HostAddress
	service config.Service
	port    uint16 // 0 if it's the one that clients use
}

// findServers returns the pools' entries for which one of the host's addresses fits.
func findServers(
	cfg *config.Config, host []load.HostAddress, fits func(own netip.Prefix, server netip.Addr) bool,
) (all []ownServer) {
	for _, s := range cfg.Services {
		for _, a := range host {
			servers := s.RemoteServers()
			if i := slices.IndexFunc(servers, func(r config.Real) bool { return fits(a.Prefix, r.Address) }); i >= 0 {
				all = append(all, ownServer{HostAddress: a, service: s, port: servers[i].Port})
			}
		}
	}
	return all
}

func isServer(own netip.Prefix, server netip.Addr) bool { return own.Addr() == server }
