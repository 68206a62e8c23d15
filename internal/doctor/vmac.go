package doctor

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// UnusableVMAC is the kind of finding for a host whose firewall keeps vmac from working. Such a finding is a fault of the
// config: haldir check --director and a reload refuse it, and a node that starts with it reports it in its status.
const UnusableVMAC = "firewall-vmac"

// VMACFaults returns the findings of the kind UnusableVMAC. in.Segment must hold the traces of ClientPortPackets.
func VMACFaults(in Input) []Finding {
	if in.Segment == nil || !slices.ContainsFunc(in.Config.VRRP, usesVMAC) {
		return nil
	}
	e := clientPortExamination(in)
	for _, o := range e.outcomes().real {
		if o.id == vmacOnBridge {
			e.reportBridgedVMAC(o)
		}
	}
	e.reportStrictFilters()
	return slicesx.Filter(e.findings, func(f Finding) bool { return f.ID == UnusableVMAC })
}

func usesVMAC(v config.VRRP) bool { return v.VMAC && v.RunsHere() }

// addVMACTests adds the tests that VMACFaults needs besides those of the clients' packets, which a block may not have.
func (b *testBuilder) addVMACTests() {
	others := len(b.list)
	for _, v := range slicesx.Filter(b.routersByFamily(), usesVMAC) {
		b.addDirectorTraffic(v)
	}
	isIncomingMessage := func(t test) bool { return t.id == "firewall-peers" && t.packet.In != "" }
	b.list = append(b.list[:others], slicesx.Filter(b.list[others:], isIncomingMessage)...)
	b.addBridgedVMACs()
}

// reportStrictFilters adds a finding if a strict reverse path filter drops what arrives for a virtual MAC address. The
// routes to the clients use the parent interface, unless the block has routes of its own on the virtual one.
func (e *examination) reportStrictFilters() {
	for _, v := range slicesx.Filter(e.routersByFamily(), usesVMAC) {
		link := netif.NewVirtualLink(v.Interface, v.RouterID, v.Six())
		hasRoutes := slices.ContainsFunc(v.Routes, func(r config.Route) bool { return r.Interface == link.Name })
		ofFamily := func(f firewall.StrictFilter) bool { return f.IPv6 == v.Six() }
		filter, found := slicesx.Find(e.Segment.StrictFilters, ofFamily)
		if len(v.Addresses) == 0 || !found || hasRoutes || !e.firstTime(UnusableVMAC, filter.Chain) {
			continue
		}
		title := fmt.Sprintf("with vmac, requests for %s arrive on %s, where the firewall's strict reverse path filter "+
			"drops them", v.Addresses[0].Addr(), link.Name)
		chain := filter.Chain
		evidence := fmt.Sprintf("chain %s of table %s %s drops packets unless the route back uses the same interface",
			chain.Name, chain.Family, chain.Table)
		remedy := fmt.Sprintf("remove vmac, or make the filter in chain %s loose on every node", chain.Name)
		if chain.Program == "firewalld" {
			remedy = "remove vmac, or set IPv6_rpfilter=no in /etc/firewalld/firewalld.conf and restart firewalld " +
				"on every node"
		}
		e.found(UnusableVMAC, title, evidence, remedy)
	}
}
