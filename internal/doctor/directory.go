package doctor

import (
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Machine is a host of the segment.
type Machine struct {
	Role      Role
	Address   netip.Addr // of another host
	Interface string     // of this host
}

// Role is what a Machine does in the cluster.
type Role string

// The roles of machines.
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

// Directory maps Ethernet addresses to machines.
type Directory struct {
	machines map[string][]Machine // by MAC
	// ask has the machines with an unknown MAC, by IP address.
	ask map[netip.Addr]Machine
}

// NewDirectory takes the addresses of the machines from the configuration and the
// status, and their MACs from the neighbour table.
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

// add adds the machine with this address. If its MAC is unknown, the address is left for Ask.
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

// Ask returns the machines with an unknown MAC, by IP address. The caller may resolve these addresses and
// pass the results to Learn.
func (d *Directory) Ask() map[netip.Addr]Machine { return d.ask }

// Learn adds a machine that has a MAC.
func (d *Directory) Learn(mac net.HardwareAddr, m Machine) {
	d.machines[mac.String()] = slicesx.Include(d.machines[mac.String()], m)
}

// Name returns the names of the machine with this MAC, or "" if it is unknown.
func (d *Directory) Name(mac net.HardwareAddr) string {
	names := slicesx.Map(d.machines[mac.String()], Machine.String)
	if id, ok := arp.VirtualRouter(mac); ok {
		names = append(names, fmt.Sprintf("virtual router %d", id))
	}
	return strings.Join(names, ", ")
}
