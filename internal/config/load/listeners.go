package load

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/spelling"
)

// checkListeners finds addresses and ports that belong to two services.
func (doc *document) checkListeners() {
	type listener struct {
		address  netip.Addr
		protocol string
	}
	used := map[listener][]*listenField{} // sorted by their ports, which do not overlap
	for _, b := range doc.services {
		if !b.valid("protocol") {
			continue
		}
		var reported *syntax.Node // a range gets one message
		for j := range b.listen {
			f := &b.listen[j]
			key := listener{address: f.at.Addr(), protocol: b.Service.Protocol}
			others := used[key]
			byLastPort := func(o *listenField, port uint16) int { return cmp.Compare(o.lastPort, port) }
			i, _ := slices.BinarySearchFunc(others, f.at.Port(), byLastPort)
			overlaps := i < len(others) && others[i].at.Port() <= f.lastPort
			switch {
			case f.node == reported: // a later part of the same range
			case overlaps:
				doc.report.add(f.place, problem{
					message: fmt.Sprintf("%s %s is already in use, at %s",
						key.protocol, f.at, others[i].relativeTo(f.place)),
				})
				reported = f.node
			default:
				used[key] = slices.Insert(others, i, f)
			}
		}
	}
}

// unknownVIPs is what the problems from unknownVIPProblem have in common.
type unknownVIPs struct {
	count int      // how many there are so far
	known []string // the VIPs of all blocks
	legal string
}

// unknownVIPProblem returns the problem of a listener whose address belongs to no block.
func (doc *document) unknownVIPProblem(listen netip.AddrPort) problem {
	address := listen.Addr()
	unknown := &doc.unknownVIPs
	if unknown.count == 0 {
		unknown.known = slicesx.Map(doc.config.VIPs(), netip.Addr.String)
		unknown.legal = syntax.Shorten(commaList(unknown.known))
	}
	unknown.count++
	prob := problem{
		message: fmt.Sprintf("no [[vrrp]] block has the address %s", address),
		legal:   unknown.legal,
	}
	if len(doc.anycast) > 0 {
		prob.message = fmt.Sprintf("no [[anycast]] or [[vrrp]] block has the address %s", address)
	} else if len(doc.vrrp) == 0 {
		prob.legal = fmt.Sprintf("a [[vrrp]] block with addresses = [%q], "+
			"or an [[anycast]] block if all nodes have the address at the same time",
			netip.PrefixFrom(address, address.BitLen()))
	}
	// Each suggestion compares the address with every VIP, so it's only worth making for errors that are shown.
	if len(unknown.known) < 2 || unknown.count > config.MostShown {
		return prob
	}
	if near := spelling.Nearest(address.String(), unknown.known); near != "" {
		port := strconv.Itoa(int(listen.Port()))
		prob.suggestion = strconv.Quote(net.JoinHostPort(near, port))
	}
	return prob
}

// checkListenVIPs checks that one block holds all addresses of a service.
func (doc *document) checkListenVIPs(b *serviceBlock) {
	var reported *syntax.Node // a range gets one message
	for _, f := range b.listen {
		kind, holder := doc.holderOf(f.at.Addr())
		switch {
		case f.node == reported: // a later part of the same range
		case kind == "" && !doc.vipsUnknown:
			doc.report.add(f.place, doc.unknownVIPProblem(f.at))
			reported = f.node
		case kind == "": // an earlier error may have hidden the address
		case holder == b.Service.VRRP: // the right block
		case kind == "anycast" || b.anycast:
			doc.report.add(f.place, problem{
				message: fmt.Sprintf("this address belongs to %s %q, and an earlier listener to the block %q",
					kind, holder, b.Service.VRRP),
				legal: "a service for each",
			})
			reported = f.node
		default:
			doc.report.add(f.place, problem{
				message: fmt.Sprintf("this address belongs to vrrp %q, and an earlier listener to vrrp %q: "+
					"they may have different masters",
					holder, b.Service.VRRP),
				legal: "a service for each",
			})
			reported = f.node
		}
	}
}
