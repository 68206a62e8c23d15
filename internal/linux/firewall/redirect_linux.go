package firewall

import (
	"cmp"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// Redirects returns the ways in which the rules may change a packet's destination port, ordered by the original port.
// They're only candidates, because a rule can have other conditions too.
func (r Rules) Redirects() []Redirect {
	all := make(map[Redirect]bool)
	for _, chain := range r.chains {
		for _, rule := range r.rules[keyOf(chain.Table, chain.Name)] {
			redirect, changesPort := targetOf(rule)
			if !changesPort {
				continue
			}
			redirect.BySource = dependsOn(rule, source4At, source6At)
			for _, redirect.From = range r.matchedPorts(chain.Table, rule) {
				all[redirect] = true
			}
		}
	}
	return slices.SortedFunc(maps.Keys(all), func(a, b Redirect) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.Port, b.Port), a.Address.Compare(b.Address))
	})
}

// matchedPorts returns some destination ports that a rule may apply to: those that it names, and the web ports.
func (r Rules) matchedPorts(table *nftables.Table, rule []expr.Any) []uint16 {
	ports := []uint16{80, 443}
	add := func(value []byte) {
		if len(value) == 2 {
			ports = append(ports, binary.BigEndian.Uint16(value))
		}
	}
	for _, e := range rule {
		switch e := e.(type) {
		case *expr.Cmp:
			add(e.Data)
		case *expr.Range:
			add(e.FromData)
		case *expr.Lookup:
			const most = 16
			elements := r.portSets[keyOf(table, e.SetName)].elements
			for _, element := range elements[:min(most, len(elements))] {
				add(element.Key)
			}
		case *expr.Match:
			ports = append(ports, firstPortOf(e))
		}
	}
	return slices.DeleteFunc(ports, func(port uint16) bool {
		excludes := func(protocol byte) bool {
			return r.forOthers(table, rule, service{[]byte{protocol}, binary.BigEndian.AppendUint16(nil, port)})
		}
		return port == 0 || (excludes(rawip.TCP) && excludes(rawip.UDP))
	})
}

// firstPortOf returns the first destination port that an extension of iptables names, or zero.
func firstPortOf(m *expr.Match) uint16 {
	switch info := m.Info.(type) {
	case *xt.Tcp:
		return info.DstPorts[0]
	case *xt.Udp:
		return info.DstPorts[0]
	case *xt.Unknown:
		if list, ok := decodeMultiport(*info); ok && m.Name == "multiport" {
			return list.Ports[0]
		}
	}
	return 0
}

// targetOf returns the address and port to which a rule sends packets, and whether it changes the port at all.
func targetOf(rule []expr.Any) (to Redirect, changesPort bool) {
	constants := make(map[uint32][]byte) // by register
	inRegisters := func(address, port uint32) (Redirect, bool) {
		to.Address, _ = netip.AddrFromSlice(constants[address])
		if len(constants[port]) >= 2 {
			to.Port = binary.BigEndian.Uint16(constants[port])
		}
		return to, port != 0
	}
	for _, e := range rule {
		switch e := e.(type) {
		case *expr.Immediate:
			constants[e.Register] = e.Data
		case *expr.Redir:
			return inRegisters(0, e.RegisterProtoMin)
		case *expr.NAT:
			if e.Type == expr.NATTypeDestNAT {
				return inRegisters(e.RegAddrMin, e.RegProtoMin)
			}
		case *expr.Target:
			if e.Name == "REDIRECT" || e.Name == "DNAT" {
				to = targetOfExtension(e.Info)
				return to, to.Port != 0
			}
		}
	}
	return to, false
}

// targetOfExtension is targetOf for the REDIRECT and DNAT targets of iptables.
func targetOfExtension(info xt.InfoAny) (to Redirect) {
	var target xt.NatRange
	switch info := info.(type) {
	case *xt.NatRange:
		target = *info
	case *xt.NatRange2:
		target = info.NatRange
	case *xt.NatIPv4MultiRangeCompat:
		for _, only := range *info {
			target = xt.NatRange(only)
		}
	}
	if xt.NatRangeFlags(target.Flags)&xt.NatRangeMapIPs != 0 {
		to.Address, _ = netip.AddrFromSlice(target.MinIP)
	}
	to.Port = target.MinPort
	return to
}
