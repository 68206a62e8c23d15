package doctor

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Directory maps Ethernet addresses to the names of machines.
type Directory struct {
	names map[string][]string // by MAC
	// ask maps the IP addresses of machines with an unknown MAC to their names.
	ask map[netip.Addr]string
}

// NewDirectory takes the addresses of the machines from the configuration and the
// status, and their MACs from the neighbour table.
func NewDirectory(in Input) *Directory {
	e := newExamination(in)
	d := &Directory{names: map[string][]string{}, ask: map[netip.Addr]string{}}
	for _, l := range e.Host.Links {
		if len(l.MAC) > 0 && !l.Loopback && l.Master == 0 {
			d.Learn(l.MAC, "this host, "+l.Name)
		}
	}
	for _, s := range e.Config.Services {
		for _, real := range s.RemoteServers() {
			d.add(e, real.Address, "real server "+real.Address.String())
		}
	}
	for _, v := range e.Config.VRRP {
		for _, peer := range v.Peers {
			d.add(e, peer, "director "+peer.String())
		}
	}
	if e.Status != nil {
		for _, r := range e.Status.Routers {
			if r.Peer == nil {
				continue
			}
			if addr, err := netip.ParseAddr(r.Peer.Address); err == nil {
				d.add(e, addr, "director "+addr.String())
			}
		}
	}
	return d
}

// add names the machine with this address. If its MAC is unknown, the address is left for Ask.
func (d *Directory) add(e *examination, addr netip.Addr, name string) {
	mac := e.Host.Neighbours[addr]
	switch {
	case e.hasAddress(addr): // this host
	case mac != nil:
		d.Learn(mac, name)
	default:
		d.ask[addr] = name
	}
}

// Ask returns the names of the machines with an unknown MAC, by IP address. The caller may resolve these addresses and
// pass the results to Learn.
func (d *Directory) Ask() map[netip.Addr]string { return d.ask }

// Learn adds a name for a MAC.
func (d *Directory) Learn(mac net.HardwareAddr, name string) {
	d.names[mac.String()] = slicesx.Include(d.names[mac.String()], name)
}

// Name returns the names of the machine with this MAC, or "" if it is unknown.
func (d *Directory) Name(mac net.HardwareAddr) string {
	names := slices.Clone(d.names[mac.String()])
	if id, ok := arp.VirtualRouter(mac); ok {
		names = append(names, fmt.Sprintf("virtual router %d", id))
	}
	return strings.Join(names, ", ")
}
