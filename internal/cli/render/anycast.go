package render

import (
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/condition"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// anycastTable shows the state of each anycast VIP on this node.
func anycastTable(s api.Status, p Paint) string {
	t := newTable("", "ANYCAST (this node)", "VIP", "INTERFACE", "NODE", "STATE", "FOR")
	for i, c := range condition.OfAnycast(s) {
		a := s.Anycast[i]
		addresses := addressesOf(api.RouterStatus{Addresses: a.Addresses})
		if len(addresses) > maxListed {
			addresses = phrase.Abridge(addresses, maxListed-1)
		}
		state := p.condition(c, c.Label())
		ifname := a.Addresses[0].Interface
		age := briefAge(a.Since, s.At)
		t.add(p.head(a.Name), addresses[0], ifname, s.Node, state, age)
		for _, address := range addresses[1:] {
			t.add("", address)
		}
	}
	return t.text(p)
}

// renderAnycast shows every detail of an [[anycast]] block.
func renderAnycast(b *strings.Builder, a api.AnycastStatus, c condition.Condition, now time.Time, p Paint) {
	state := headline(c, p)
	fmt.Fprintf(b, "\n%s %s for %s%s  %s\n",
		p.head(a.Name), state, Age(a.Since, now), phrase.InParentheses(a.Reason), p.faint("anycast"))
	for _, address := range a.Addresses {
		present := p.good("on " + address.Interface)
		absent := p.faint("not on " + address.Interface)
		where := describeFact(address.Present, present, absent, p.warning("unknown"))
		fmt.Fprintf(b, "  %-22s %s\n", address.Address, where)
	}
	for _, t := range a.Trackers {
		renderTracker(b, t, now, p)
	}
	renderNotified(b, a.Notified, now, p)
}

// countBlocks returns how many virtual routers and [[anycast]] blocks a configuration has.
func countBlocks(cfg *config.Config) string {
	routers := phrase.Count(len(cfg.VRRP), "virtual router")
	offers := phrase.Count(len(cfg.Anycast), "anycast block")
	switch {
	case len(cfg.Anycast) == 0:
		return routers
	case len(cfg.VRRP) == 0:
		return offers
	}
	return routers + ", " + offers
}

// describeAnycast describes when a node offers the VIPs of a block.
func describeAnycast(cfg *config.Config, a config.Anycast) string {
	causes := []string{"during maintenance", "when haldir stops"}
	if !a.KeepIfAllDown {
		for _, t := range a.Track {
			causes = append(causes, "if "+t.Name()+" is down")
		}
		if len(cfg.ServicesOf(a.Name)) > 0 {
			causes = append(causes, "if all real servers are down")
		}
	}
	addresses := safetext.List(slicesx.Map(a.Addresses, netip.Addr.String))
	last := len(causes) - 1
	when := strings.Join(causes[:last], ", ") + " or " + causes[last]
	return fmt.Sprintf("anycast %q\n"+
		"  Each node puts %s on %s, for BIRD or FRR to announce.\n"+
		"  It withdraws the VIP %s.\n  After that, it keeps accepting packets for %v.\n",
		a.Name, addresses, a.Interface, when, a.Linger)
}

// AnycastMaintenance describes how turning maintenance on or off affects a node's anycast VIPs.
func AnycastMaintenance(addresses []netip.Addr, node string, on bool) string {
	list := safetext.List(slicesx.Map(addresses, netip.Addr.String))
	switch {
	case len(addresses) == 0:
		return ""
	case on:
		return fmt.Sprintf("%s has withdrawn %s, and the linger is over; haldir cannot know whether other nodes serve\n",
			node, list)
	}
	return fmt.Sprintf("%s offers %s while it is healthy: haldir status shows that\n", node, list)
}
