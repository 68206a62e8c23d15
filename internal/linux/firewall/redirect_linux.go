package firewall

import (
	"encoding/binary"
	"net/netip"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
)

// Redirects returns where the rules send packets whose destination port they change. It ignores which packets a rule
// applies to, and leaves out rules that look up the port in a map.
func (r Rules) Redirects() map[Redirect]bool {
	all := make(map[Redirect]bool)
	for _, chain := range r.rules {
		for _, rule := range chain {
			if to := redirectOf(rule); to.Port != 0 {
				all[to] = true
			}
		}
	}
	return all
}

// redirectOf returns where a rule redirects packets. The port is zero if the rule doesn't set one.
func redirectOf(rule []expr.Any) Redirect {
	constants := make(map[uint32][]byte) // by register
	inRegisters := func(address, port uint32) (to Redirect) {
		to.Address, _ = netip.AddrFromSlice(constants[address])
		if len(constants[port]) >= 2 {
			to.Port = binary.BigEndian.Uint16(constants[port])
		}
		return to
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
				return redirectOfTarget(e.Info)
			}
		}
	}
	return Redirect{}
}

// redirectOfTarget is redirectOf for the REDIRECT and DNAT targets of iptables.
func redirectOfTarget(info xt.InfoAny) (to Redirect) {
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
