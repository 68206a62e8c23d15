package load

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	rangeLegal = `addresses and ports, as in "192.0.2.100:80", "192.0.2.100-192.0.2.109:80", "192.0.2.100:8000-8099"`
	// maxListen limits the number of listeners in one element of the key "listen".
	maxListen = 64
	// maxRange limits the number of addresses in one element.
	maxRange = 4096
)

// parseRange reads an element of listen, which may be a range.
func parseRange(text string) (config.Range, problem) {
	hosts, ports, ok := cutPort(text)
	fromHost, toHost, manyHosts := strings.Cut(hosts, "-")
	fromPort, toPort, manyPorts := strings.Cut(ports, "-")
	isRange := manyHosts || manyPorts
	if !ok || !isRange {
		at, prob := parseListen(text)
		return config.Range{From: at.Addr(), To: at.Addr(), FromPort: at.Port(), ToPort: at.Port()}, prob
	}
	if !manyHosts {
		toHost = fromHost
	}
	if !manyPorts {
		toPort = fromPort
	}

	from, wrongFrom := parseListen(net.JoinHostPort(fromHost, fromPort))
	to, wrongTo := parseListen(net.JoinHostPort(toHost, toPort))
	r := config.Range{From: from.Addr(), To: to.Addr(), FromPort: from.Port(), ToPort: to.Port()}
	wrong := cmp.Or(wrongFrom, wrongTo)
	mixesFamilies := r.From.BitLen() != r.To.BitLen()
	backwards := r.To.Less(r.From) || r.ToPort < r.FromPort
	switch {
	case wrong.message != "":
		return r, problem{message: wrong.message, legal: rangeLegal}
	case mixesFamilies:
		return r, problem{message: "the range mixes IPv4 and IPv6", legal: rangeLegal}
	case backwards:
		return r, problem{message: "the range ends before it begins", legal: rangeLegal}
	case !withinMaxRange(r):
		return r, problem{message: fmt.Sprintf("the range has more than %d addresses", maxRange), legal: rangeLegal}
	}
	return r, problem{}
}

// cutPort splits text at the colon before the ports.
func cutPort(text string) (hosts, ports string, ok bool) {
	hosts, ports, ok = strings.CutLast(text, ":")
	if !ok || strings.HasSuffix(text, "]") {
		return text, "", false
	}
	hosts = strings.TrimPrefix(hosts, "[")
	hosts = strings.TrimSuffix(hosts, "]")
	return hosts, ports, true
}

// withinMaxRange reports whether r has at most maxRange addresses. It counts them as the listeners of a range
// with a single port.
func withinMaxRange(r config.Range) bool {
	singlePort := config.Range{From: r.From, To: r.To}
	return singlePort.Listeners(maxRange) != nil
}

// decodeListeners reads the key listen. Without a mark, each address and port becomes a listener.
// With a mark, the ranges stay whole, and there is a listener for each address.
func (l *loader) decodeListeners(t *table, b *serviceBlock) {
	listen, _ := t.strings("listen", listenLegal)
	for _, f := range slicesx.Filter(listen, field[string].isGood) {
		r, ok := l.resolve(f, parseRange)
		switch {
		case !ok: // resolve has reported the error
		case b.has("fwmark"):
			b.marked = append(b.marked, r)
			for a := range r.Addresses() {
				at := netip.AddrPortFrom(a, r.FromPort)
				b.listen = append(b.listen, listenField{field: f, at: at, lastPort: r.ToPort})
			}
		default:
			all := r.Listeners(maxListen)
			if all == nil {
				l.found.add(f.place, problem{
					message: fmt.Sprintf("more than %d addresses and ports", maxListen),
					legal:   "a firewall-mark service: fwmark = 1",
				})
			}
			for _, at := range all {
				b.listen = append(b.listen, listenField{field: f, at: at, lastPort: at.Port()})
			}
		}
	}
}

// finishMark gives a firewall-mark service the form that the kernel needs: one listener for each
// family, without a port. Checks still need a port. If the key "listen" names only one port, the checks use that port.
func (b *serviceBlock) finishMark() {
	s := &b.Service
	if !b.isSet("fwmark") || len(b.listen) == 0 {
		return
	}
	s.Marked = sortedBy(b.marked, config.Range.String)
	s.Listen = nil
	for _, six := range []bool{false, true} {
		inFamily := func(f listenField) bool { return f.at.Addr().Is6() == six }
		if first, found := slicesx.Find(b.listen, inFamily); found {
			portless := netip.AddrPortFrom(first.at.Addr(), 0)
			s.Listen = append(s.Listen, portless)
		}
	}

	port := b.marked[0].FromPort // the only port of the service, or 0 if it has several
	hasOtherPorts := func(r config.Range) bool { return r.FromPort != port || r.ToPort != port }
	if slices.ContainsFunc(b.marked, hasOtherPorts) {
		port = 0
	}
	setPorts := func(checks []config.Check, serversHavePorts bool) {
		for i := range checks {
			c := &checks[i]
			if c.Port != 0 || serversHavePorts || kindOfCheck(c.Type).portless {
				continue
			}
			c.Port = port
			if port == 0 {
				b.withoutPort = c.Type
			}
		}
	}
	needsPort := func(r config.Real) bool { return r.Port == 0 && len(r.Checks) == 0 }
	serversHavePorts := !slices.ContainsFunc(s.Real, needsPort)
	setPorts(s.Checks, serversHavePorts)
	for _, r := range s.Real {
		hasPort := r.Port != 0
		setPorts(r.Checks, hasPort)
	}
}

// checkMark checks a firewall-mark service.
func (doc *document) checkMark(b *serviceBlock) {
	if !b.isSet("fwmark") {
		return
	}
	mark := int64(b.FWMark)
	firstReserved := int64(doc.config.MarkBase)
	lastReserved := firstReserved + config.MarkCount - 1
	if firstReserved <= mark && mark <= lastReserved {
		doc.report.add(b.at("fwmark"), problem{
			message: fmt.Sprintf("the marks from %#x to %#x are reserved for checks through a virtual address",
				firstReserved, lastReserved),
			legal: "a different mark, or a different mark_base in [checks]",
		})
	}
	if b.Service.Redirect {
		doc.report.add(b.at("receive"), problem{
			message: "a redirect needs the ports of the service, and a service by fwmark has none",
			legal:   receiveAddress,
		})
	} else if b.withoutPort != "" {
		doc.report.add(b.place, problem{
			message: fmt.Sprintf("a check of type %s needs a port, because the service has several", b.withoutPort),
			legal:   "port in [service.check]",
		})
	}
	if b.checksThroughVIP() {
		doc.report.add(b.at("fwmark"), problem{
			message: `a check with via = "vip" does not work for a service by fwmark`,
			legal:   `listen without fwmark, or via = "real"`,
		})
	}
}

// checkMarkedPorts refuses a real server's port that a persistent firewall-mark service would ignore. A port in listen
// is fine, because clients do reach it, and it gives the checks their port.
func (doc *document) checkMarkedPorts(b *serviceBlock) {
	if !b.isSet("fwmark") || b.Service.Persistence == 0 || !b.NAT() || len(b.Marked) == 0 {
		return
	}
	for _, server := range b.Service.Servers() {
		includes := func(r config.Range) bool { return r.FromPort <= server.Port && server.Port <= r.ToPort }
		if server.Port != 0 && !slices.ContainsFunc(b.Marked, includes) {
			doc.report.fault(b.at("fwmark"), problem{
				message: fmt.Sprintf("with fwmark and persistence, the kernel keeps the port that a client "+
					"connected to, so clients never reach port %d of %s", server.Port, server.Address),
				legal: "real servers without a port, listening on the ports in listen; " +
					"or only one of fwmark and persistence",
			})
			return
		}
	}
}

// checksThroughVIP reports whether any real server has a check with via = "vip".
func (b *serviceBlock) checksThroughVIP() bool {
	through := func(c config.Check) bool { return c.ThroughVIP }
	for _, r := range b.Service.Real {
		if slices.ContainsFunc(b.Service.ChecksOf(r), through) {
			return true
		}
	}
	return false
}

// checkMarks finds services with the same mark.
func (doc *document) checkMarks() {
	seen := firstPlaces[uint32]{}
	for _, b := range doc.services {
		if b.isSet("fwmark") {
			seen.claim(b.FWMark, b.at("fwmark"), &doc.report, problem{
				message: "another [[service]] block has this mark",
				legal:   "a mark for each service",
			})
		}
	}
}
