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

// AnycastAddress is a VIP from an [[anycast]] block for which this node accepts packets. It holds copies of its
// settings, because it may keep lingering after a reload has removed it from the config.
type AnycastAddress struct {
	Address   netip.Addr    `json:"address"`
	Interface string        `json:"interface"`
	Linger    time.Duration `json:"linger_ns"`
	// Until is zero while the VIP is offered to the routers. Once it's withdrawn, Until is when the node stops
	// accepting packets for it.
	Until time.Time `json:"until,omitzero"`
	// Services and Marks are the block's IPVS services and firewall mark rules as of when the VIP was last offered.
	Services []ipvsctl.ServiceKey `json:"services,omitempty"`
	Marks    []fwmark.Rule        `json:"marks,omitempty"`
}

// Offer returns an AnycastAddress for each VIP in an [[anycast]] block, in the offered state.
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

// Offered reports whether the VIP should be on its interface, where the routing daemon finds it. If not, it has been
// withdrawn and is only lingering.
func (a AnycastAddress) Offered() bool { return a.Until.IsZero() }

// addAnycast adds the anycast VIPs and their dummy interface to the state. Each VIP gets a local route from the start,
// so that no packet is refused when the VIP is withdrawn from its interface. If a reload has removed a lingering VIP's
// services, they're left as they are, and their servers are dropped from in.Removed. d.Pools must already be complete.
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

// nonlocalBind lets a UDP server use a lingering IPv6 anycast VIP as the source of its replies. A local route isn't
// enough for that.
var nonlocalBind = netif.Sysctl{Path: "net/ipv6/ip_nonlocal_bind", Value: "1"}

// anycastSysctls returns the sysctls that the configured anycast VIPs need.
func anycastSysctls(c *config.Config) []netif.Sysctl {
	hasIPv6 := func(a config.Anycast) bool {
		return slices.ContainsFunc(a.Addresses, netip.Addr.Is6)
	}
	if slices.ContainsFunc(c.Anycast, hasIPv6) {
		return []netif.Sysctl{nonlocalBind}
	}
	return nil
}

// WithLinger extends the result of Sysctls with what the accepted anycast VIPs need. This covers VIPs that are still
// lingering after a reload has removed them from the config.
func WithLinger(sysctls []netif.Sysctl, accepted []AnycastAddress) []netif.Sysctl {
	isIPv6 := func(a AnycastAddress) bool { return a.Address.Is6() }
	if slices.ContainsFunc(accepted, isIPv6) {
		sysctls = slices.Clip(sysctls) // Include must not write to the caller's array
		return slicesx.Include(sysctls, nonlocalBind)
	}
	return sysctls
}

// anycastLosses returns a warning for each anycast VIP that this node accepts packets for and that the next config
// removes.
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
