package config

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
)

// checkListeners finds addresses and ports that belong to two services.
func (doc *document) checkListeners() {
	type listener struct {
		at       netip.Addr
		protocol string
	}
	type port struct {
		listener
		port uint16
	}
	// Few listeners have a range of ports. Only those are searched one by one.
	ports, ranges := make(map[port]*listenField, len(doc.services)), map[listener][]*listenField{}
	wide := map[listener]bool{}
	for _, b := range doc.services {
		for _, f := range b.listen {
			if f.to != f.at.Port() {
				wide[listener{f.at.Addr(), b.Service.Protocol}] = true
			}
		}
	}
	for _, b := range doc.services {
		if !b.sound("protocol") {
			continue
		}
		var reported *node // a range gets one message
		for i := range b.listen {
			f := &b.listen[i]
			if f.node == reported {
				continue
			}
			key := listener{f.at.Addr(), b.Service.Protocol}
			first := ports[port{key, f.at.Port()}]
			if i := slices.IndexFunc(ranges[key], f.overlaps); i >= 0 {
				first = ranges[key][i]
			}
			if first != nil {
				doc.report.add(f.place, problem{message: fmt.Sprintf("%s %s is already in use, at %s", key.protocol, f.at, first.seenFrom(f.place))})
				reported = f.node
				continue
			}
			ports[port{key, f.at.Port()}] = f
			if wide[key] {
				ranges[key] = append(ranges[key], f)
			}
		}
	}
}

// overlaps reports whether two listeners have a port in common.
func (f *listenField) overlaps(o *listenField) bool {
	return o.at.Port() <= f.to && f.at.Port() <= o.to
}

// checkHeld checks that one virtual router holds all addresses of a service.
func (doc *document) checkHeld(b *serviceBlock) {
	var reported *node // a range gets one message
	for _, f := range b.listen {
		switch holder := doc.holders[f.at.Addr()]; {
		case f.node == reported:
		case holder == nil && !doc.vipsUnknown:
			all := each(doc.config.VIPs(), netip.Addr.String)
			what := problem{message: fmt.Sprintf("no [[vrrp]] block has the address %s", f.at.Addr()), legal: shorten(list(all))}
			if len(doc.vrrp) == 0 {
				what.legal = fmt.Sprintf("a [[vrrp]] block with addresses = [%q], even if each director has the address all the time", netip.PrefixFrom(f.at.Addr(), f.at.Addr().BitLen()))
			}
			if near := Nearest(f.at.Addr().String(), all); near != "" && len(all) > 1 {
				what.suggestion = strconv.Quote(net.JoinHostPort(near, strconv.Itoa(int(f.at.Port()))))
			}
			doc.report.add(f.place, what)
			reported = f.node
		case holder != nil && holder.VRRP.Name != b.Service.VRRP:
			doc.report.add(f.place, problem{
				message: fmt.Sprintf("this address belongs to vrrp %q, and an earlier listener to vrrp %q: they may have different masters", holder.VRRP.Name, b.Service.VRRP),
				legal:   "a service for each",
			})
			reported = f.node
		}
	}
}
