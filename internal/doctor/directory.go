package doctor

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Machine identifies a host on the network by its role in the cluster.
type Machine struct {
	Role      Role
	Address   netip.Addr // set if it's another host
	Interface string     // set if it's this host
}

// Role is what a Machine does in the cluster.
type Role string

// The roles that a Machine can have.
const (
	ThisHost   Role = "this host"
	RealServer Role = "real server"
	Director   Role = "director"
)

func (m Machine) String() string {
	if m.Role == ThisHost {
		return fmt.Sprintf("%s, %s", m.Role, m.Interface)
	}
	return fmt.Sprintf("%s %s", m.Role, m.Address)
}

// Directory maps MAC addresses to the cluster's hosts, so that output can show a name next to a MAC address.
type Directory struct {
	machines map[string][]Machine // by MAC address
	// ask holds the hosts whose MAC address isn't in the neighbor table, by IP address.
	ask map[netip.Addr]Machine
}

// NewDirectory builds a Directory of this host, the real servers and the other nodes. It takes their IP addresses from
// the config and the daemon's status, and their MAC addresses from the neighbor table.
func NewDirectory(in Input) *Directory {
	e := newExamination(in)
	d := &Directory{machines: map[string][]Machine{}, ask: map[netip.Addr]Machine{}}
	for _, l := range e.Host.Links {
		if len(l.MAC) > 0 && !l.Loopback && l.Master == 0 {
			d.Learn(l.MAC, Machine{Role: ThisHost, Interface: l.Name})
		}
	}
	for _, s := range e.Config.Services {
		for _, real := range s.RemoteServers() {
			d.add(e, RealServer, real.Address)
		}
	}
	for _, v := range e.Config.VRRP {
		for _, peer := range v.Peers {
			d.add(e, Director, peer)
		}
	}
	if e.Status != nil {
		for _, r := range e.Status.Routers {
			if r.Peer == nil {
				continue
			}
			if addr, err := netip.ParseAddr(r.Peer.Address); err == nil {
				d.add(e, Director, addr)
			}
		}
	}
	return d
}

// add records another host by its IP address. If the neighbor table has no MAC address for it, the host goes on the
// list that Ask returns.
func (d *Directory) add(e *examination, role Role, addr netip.Addr) {
	machine := Machine{Role: role, Address: addr}
	mac := e.Host.Neighbours[addr]
	switch {
	case e.hasAddress(addr): // this host
	case mac != nil:
		d.Learn(mac, machine)
	default:
		d.ask[addr] = machine
	}
}

// Ask returns the hosts whose MAC address isn't in the neighbor table, by IP address. The caller can resolve these
// addresses and pass the results to Learn.
func (d *Directory) Ask() map[netip.Addr]Machine { return d.ask }

// Learn records that mac belongs to m. One MAC address can belong to several Machines, such as a host with two roles.
func (d *Directory) Learn(mac net.HardwareAddr, m Machine) {
	d.machines[mac.String()] = slicesx.Include(d.machines[mac.String()], m)
}

// IsDirector reports whether the first thing that Name says about mac is that it's another node.
func (d *Directory) IsDirector(mac net.HardwareAddr) bool {
	machines := d.machines[mac.String()]
	return len(machines) > 0 && machines[0].Role == Director
}

// Name returns a comma-separated list of what's known about mac, such as "real server 192.0.2.11" or "virtual router
// 51". It returns "" if the address is unknown.
func (d *Directory) Name(mac net.HardwareAddr) string {
	names := slicesx.Map(d.machines[mac.String()], Machine.String)
	if id, ok := arp.VirtualRouter(mac); ok {
		names = append(names, fmt.Sprintf("virtual router %d", id))
	}
	return strings.Join(names, ", ")
}
