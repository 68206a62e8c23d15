package desired

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// AnycastAddress is an address of an [[anycast]] block for which this node accepts packets. It does not refer to the
// configuration, because it outlives a reload that removes it.
type AnycastAddress struct {
	Address   netip.Addr    `json:"address"`
	Interface string        `json:"interface"`
	Linger    time.Duration `json:"linger_ns"`
	// Until is zero while the address is offered. After that it is the end of the linger.
	Until time.Time `json:"until,omitzero"`
	// Services and Marks are those of its block when it was last offered.
	Services []ipvsctl.ServiceKey `json:"services,omitempty"`
	Marks    []fwmark.Rule        `json:"marks,omitempty"`
}

// Offer returns the addresses of a block while this node offers them.
func Offer(c *config.Config, block config.Anycast) []AnycastAddress {
	a := AnycastAddress{Interface: block.Interface, Linger: block.Linger}
	for listen, s := range config.Listeners(c.ServicesOf(block.Name)) {
		a.Services = append(a.Services, ServiceKey(*s, listen))
		a.Marks = append(a.Marks, marks(*s, listen)...)
	}
	return slicesx.Map(block.Addresses, func(address netip.Addr) AnycastAddress {
		a.Address = address
		return a
	})
}

// Offered reports whether the address is on its interface, where the routing daemon finds it.
func (a AnycastAddress) Offered() bool { return a.Until.IsZero() }

// addAnycast adds the dummy and the anycast addresses. Each address has its local route from the start, so that no
// packet is refused when the address goes. The services of a lingering address stay as they are if a reload has
// removed them. d.Pools must be complete.
func (d *State) addAnycast(in *Inputs) {
	onDummy := func(a config.Anycast) bool { return a.Interface == config.AnycastDummy }
	if !in.stopped() && slices.ContainsFunc(in.Config.Anycast, onDummy) {
		d.Links = append(d.Links, netif.VirtualLink{Name: config.AnycastDummy, Up: true})
	}
	for _, a := range in.Anycast {
		d.Routing.Routes = append(d.Routing.Routes, netif.LocalRoute(a.Address))
		if a.Offered() {
			d.Addresses = append(d.Addresses, netif.Address{
				Interface: a.Interface,
				Prefix:    config.HostPrefix(a.Address),
			})
			continue
		}
		for _, key := range a.Services {
			if _, configured := d.Pools[key]; configured || d.Untouched[key] {
				continue
			}
			d.Untouched[key] = true
			ofService := func(r fwmark.Rule) bool {
				if r.Mark != key.FWMark {
					return false
				}
				family := ipvsctl.FamilyOf(r.Addresses[0].From)
				return family == key.Family
			}
			d.Marks = append(d.Marks, slicesx.Filter(a.Marks, ofService)...)
			// Do not drain the servers of this service, because weight 0 would refuse clients.
			in.Removed = slicesx.Filter(in.Removed, func(r RemovedDest) bool {
				return r.Service.Key != key
			})
		}
	}
}

// nonlocalBind lets a UDP server name a lingering IPv6 address as the source of its answers. A local route is not
// enough.
var nonlocalBind = netif.Sysctl{Path: "net/ipv6/ip_nonlocal_bind", Value: "1"}

// anycastSysctls returns the kernel parameters for the configured anycast addresses.
func anycastSysctls(c *config.Config) []netif.Sysctl {
	hasIPv6 := func(a config.Anycast) bool {
		return slices.ContainsFunc(a.Addresses, netip.Addr.Is6)
	}
	if slices.ContainsFunc(c.Anycast, hasIPv6) {
		return []netif.Sysctl{nonlocalBind}
	}
	return nil
}

// WithLinger extends the result of Sysctls for the anycast addresses that a reload has removed.
func WithLinger(sysctls []netif.Sysctl, accepted []AnycastAddress) []netif.Sysctl {
	isIPv6 := func(a AnycastAddress) bool { return a.Address.Is6() }
	if slices.ContainsFunc(accepted, isIPv6) {
		sysctls = slices.Clip(sysctls) // Include must not write to the caller's array
		return slicesx.Include(sysctls, nonlocalBind)
	}
	return sysctls
}

// anycastLosses returns a line for each address that this node accepts, and that the next configuration lacks.
func anycastLosses(old, next *config.Config, roles map[string]Role) (lines []string) {
	kept := next.VIPs()
	for _, block := range old.Anycast {
		if !roles[block.Name].Holds() {
			continue
		}
		for _, a := range block.Addresses {
			if !slices.Contains(kept, a) {
				lines = append(lines, fmt.Sprintf("address %s is withdrawn: this node answers for it for %v more",
					a, block.Linger))
			}
		}
	}
	return lines
}
