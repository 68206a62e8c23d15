// Package forwardguard keeps the IP forwarding that haldir turns on for NAT from opening the real servers' networks to
// other hosts. Its nftables rules still forward the services' replies and the connections that real servers open. They
// never restrict forwarding that the operator has turned on, or that the host's own firewall controls.
package forwardguard

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// TableName is the name of our tables in the families ip and ip6.
const TableName = "haldir-forward"

// Interface is an interface on which haldir turns on forwarding for one IP family.
type Interface struct {
	Name string
	IPv6 bool
	// Links lists the interfaces on top of it that carry virtual MAC addresses.
	Links []string
	// Inner is set if the interface leads to real servers, so that hosts on it may open connections to any other.
	Inner bool
	// ServerNetworks lists the real servers' networks on an interface that faces their clients too.
	ServerNetworks []netip.Prefix
	// Servers lists the real servers of other interfaces' services that the config doesn't place, as when a VIP is a
	// /32. Any of this interface's own networks that has one of them counts among the ServerNetworks.
	Servers []netip.Addr
}

// withOwnNetworks returns i with the ServerNetworks that follow from Servers and the interface's current addresses.
func (i Interface) withOwnNetworks() (Interface, error) {
	if len(i.Servers) == 0 {
		return i, nil
	}
	link, err := net.InterfaceByName(i.Name)
	if err != nil {
		return i, nil // it gets its networks when it appears
	}
	own, err := nldump.Addresses(link.Index)
	i.ServerNetworks = slices.Clip(i.ServerNetworks)
	for _, a := range own {
		if slices.ContainsFunc(i.Servers, a.Prefix.Contains) {
			i.ServerNetworks = slicesx.Include(i.ServerNetworks, a.Prefix.Masked())
		}
	}
	return i, err
}

// names returns the interfaces on which the packets from this network can arrive.
func (i Interface) names() []string { return append([]string{i.Name}, i.Links...) }

// Modules returns the kernel modules that the rules of an IP family need.
func Modules(ipv6 bool) []string {
	if ipv6 {
		return []string{"nf_tables", "nft_fib_ipv6"}
	}
	return []string{"nf_tables", "nft_fib_ipv4"}
}

// Set replaces our rules in one transaction, or removes the tables if none are needed, and reports whether it changed
// anything. The rules depend on the host's firewall and kernel parameters, so call it again when they may have changed.
// record is the file in which netif.ApplySysctls saves the original values.
func Set(ctx context.Context, interfaces []Interface, record string) (changed bool, err error) {
	var tables []nft.Table
	needed := false
	for _, f := range families {
		ofFamily := slicesx.Filter(interfaces, func(i Interface) bool { return i.IPv6 == f.ipv6 })
		p, err := planFor(ctx, ofFamily, record)
		if err != nil {
			return false, err
		}
		tables = append(tables, f.table(p))
		needed = needed || p.restricts()
	}
	if !needed && !netif.NftablesLoaded() {
		return false, nil
	}
	changed, err = nft.Sync(ctx, tables...)
	if nft.LacksFeature(err) {
		return false, fmt.Errorf("this kernel lacks nftables or its fib expression%s: %w",
			phrase.Remedy("modprobe -a nft_fib_ipv4 nft_fib_ipv6, and list them in /etc/modules-load.d; "+
				"or turn on forwarding yourself to leave the network open"), err)
	}
	if err != nil {
		return false, fmt.Errorf("changing the nftables table %s: %w", TableName, err)
	}
	return changed, nil
}

// plan says what the rules of one IP family have to do on this host.
type plan struct {
	outer []Interface // the interfaces from which forwarding is restricted
	// inner lists the interfaces to which forwarding is restricted. That's only needed if haldir has to turn on
	// forwarding for the whole host.
	inner []Interface
	// tracked is set if the host's own NAT rules have turned on conntrack. We never do, because it would slow down every
	// packet, and drop connections once its table is full.
	tracked bool
}

func (p plan) restricts() bool { return len(p.outer) > 0 || len(p.inner) > 0 }

// planFor returns the plan for interfaces that are all of the same IP family.
func planFor(ctx context.Context, interfaces []Interface, record string) (p plan, err error) {
	if len(interfaces) == 0 {
		return plan{}, nil
	}
	ipv6 := interfaces[0].IPv6
	global := "net/ipv4/ip_forward"
	if ipv6 {
		global = netif.Forwarding6
	}
	operatorRoutes, err := netif.OriginalSysctl(record, global)
	if err != nil || operatorRoutes != 0 {
		return plan{}, err
	}
	rules, err := firewall.ReadForwarding(ctx, ipv6)
	if err != nil || rules.Closed {
		return plan{}, err
	}
	p.tracked = rules.Translates

	for _, i := range interfaces {
		path := "net/ipv4/conf/" + i.Name + "/forwarding"
		if ipv6 {
			path = netif.ForwardIPv6(i.Name).Path
		}
		operatorForwards, err := netif.OriginalSysctl(record, path)
		// If the interface is missing, it gets its rules now, so that they're there when it appears.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return plan{}, err
		}
		if !i.Inner && operatorForwards == 0 {
			if i, err = i.withOwnNetworks(); err != nil {
				return plan{}, err
			}
			p.outer = append(p.outer, i)
		}
	}
	if ipv6 && !netif.ForwardsIPv6ByInterface() {
		p.inner = slicesx.Filter(interfaces, func(i Interface) bool { return i.Inner })
	}
	return p, nil
}
