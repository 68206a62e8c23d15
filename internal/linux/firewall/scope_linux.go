package firewall

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"

	"github.com/haldir-lb/haldir/internal/linux/nftrace"
)

// Offsets in the headers of IPv4, IPv6, and TCP or UDP.
const (
	protocol4At       = 9
	protocol6At       = 6
	destinationPortAt = 2
)

// service is the protocol and the destination port of a packet, in the form in which rules compare them.
type service struct {
	protocol []byte
	port     []byte // empty if the protocol has none
}

func serviceOf(t nftrace.Trace) service {
	protocol, _, _ := t.Ends()
	s := service{protocol: []byte{protocol}}
	if port := t.DestinationPort(); port != 0 {
		s.port = binary.BigEndian.AppendUint16(nil, port)
	}
	return s
}

// loadedBy returns the value that an expression loads from the packet, if that is its protocol or its port.
func (s service) loadedBy(e expr.Any) []byte {
	switch e := e.(type) {
	case *expr.Meta:
		if e.Key == expr.MetaKeyL4PROTO {
			return s.protocol
		}
	case *expr.Payload:
		atProtocol := e.Offset == protocol4At || e.Offset == protocol6At
		if e.Base == expr.PayloadBaseNetworkHeader && atProtocol && e.Len == 1 {
			return s.protocol
		}
		if loadsPort(e) {
			return s.port
		}
	}
	return nil
}

func loadsPort(e expr.Any) bool {
	p, ok := e.(*expr.Payload)
	return ok && p.Base == expr.PayloadBaseTransportHeader && p.Offset == destinationPortAt && p.Len == 2
}

// forOthers reports whether a rule is sure to apply only to other protocols or ports.
func (r Rules) forOthers(table *nftables.Table, rule []expr.Any, s service) bool {
	var loaded []byte // by the previous expression
	for _, e := range rule {
		if match, ok := e.(*expr.Match); ok && extensionExcludes(match, s.port) {
			return true
		}
		if len(loaded) > 0 && r.excludes(table, e, loaded) {
			return true
		}
		if _, compares := e.(*expr.Cmp); !compares { // a range may be two comparisons
			loaded = s.loadedBy(e)
		}
	}
	return false
}

// excludes reports whether an expression is a condition that a value does not meet.
func (r Rules) excludes(table *nftables.Table, e expr.Any, value []byte) bool {
	switch e := e.(type) {
	case *expr.Cmp:
		order := bytes.Compare(value, e.Data)
		met := map[expr.CmpOp]bool{
			expr.CmpOpEq: order == 0, expr.CmpOpNeq: order != 0,
			expr.CmpOpLt: order < 0, expr.CmpOpLte: order <= 0,
			expr.CmpOpGt: order > 0, expr.CmpOpGte: order >= 0,
		}
		return len(e.Data) == len(value) && !met[e.Op]
	case *expr.Range:
		within := bytes.Compare(value, e.FromData) >= 0 && bytes.Compare(value, e.ToData) <= 0
		return within != (e.Op == expr.CmpOpEq)
	case *expr.Lookup:
		set, known := r.portSets[keyOf(table, e.SetName)]
		return known && set.contains(value) == e.Invert
	}
	return false
}

// portSet is a set of nftables whose keys are ports.
type portSet struct {
	intervals bool
	elements  []nftables.SetElement
}

func (s portSet) contains(port []byte) bool {
	if !s.intervals {
		return slices.ContainsFunc(s.elements, func(e nftables.SetElement) bool { return bytes.Equal(e.Key, port) })
	}
	// The last boundary up to the port decides. Where one interval ends and the next begins, the port is in the set.
	var last nftables.SetElement
	for _, e := range s.elements {
		order := bytes.Compare(e.Key, last.Key)
		later := order > 0 || (order == 0 && !e.IntervalEnd)
		if later && bytes.Compare(e.Key, port) <= 0 {
			last = e
		}
	}
	return last.Key != nil && !last.IntervalEnd
}

// readPortSets reads the sets in which the rules of a table look up a destination port. It skips those that it cannot
// read, which then count as sets that may contain any port.
func (r Rules) readPortSets(conn *nftables.Conn, table *nftables.Table, rules [][]expr.Any) {
	for _, rule := range rules {
		for i := 1; i < len(rule); i++ {
			lookup, ok := rule[i].(*expr.Lookup)
			if !ok || !loadsPort(rule[i-1]) {
				continue
			}
			set, err := conn.GetSetByName(table, lookup.SetName)
			if err != nil || set.KeyType.Bytes != 2 { // the port may be the last part of a longer key
				continue
			}
			if elements, err := conn.GetSetElements(set); err == nil {
				r.portSets[keyOf(table, lookup.SetName)] = portSet{intervals: set.Interval, elements: elements}
			}
		}
	}
}

// extensionExcludes reports whether an extension of iptables matches only other destination ports.
func extensionExcludes(m *expr.Match, port []byte) bool {
	if len(port) == 0 {
		return false
	}
	number := binary.BigEndian.Uint16(port)
	outside := func(ports [2]uint16) bool { return number < ports[0] || number > ports[1] }
	switch info := m.Info.(type) {
	case *xt.Tcp:
		return outside(info.DstPorts) != (info.InvFlags&xt.TcpInvDestPorts != 0)
	case *xt.Udp:
		return outside(info.DstPorts) != (info.InvFlags&xt.UdpInvDestPorts != 0)
	case *xt.Unknown:
		return m.Name == "multiport" && multiportExcludes(*info, number)
	}
	return false
}

// multiport is a struct xt_multiport_v1.
type multiport struct {
	Direction, Count uint8
	Ports            [15]uint16
	BeginsRange      [15]bool
	Invert           bool
}

// decodeMultiport decodes a multiport, and reports whether it's about destination ports.
func decodeMultiport(info []byte) (m multiport, ok bool) {
	const toDestination = 1
	_, err := binary.Decode(info, binary.NativeEndian, &m)
	return m, err == nil && m.Direction == toDestination
}

// multiportExcludes reports whether a multiport matches only other destination ports.
func multiportExcludes(info []byte, port uint16) bool {
	m, ok := decodeMultiport(info)
	if !ok {
		return false
	}
	listed := false
	count := min(int(m.Count), len(m.Ports))
	for i, p := range m.Ports[:count] {
		inRange := m.BeginsRange[i] && i+1 < count && port >= p && port <= m.Ports[i+1]
		listed = listed || port == p || inRange
	}
	return listed == m.Invert
}
