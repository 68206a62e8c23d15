package config

import (
	"iter"
	"net/netip"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Range is a range of addresses and ports, including both ends.
type Range struct {
	From, To         netip.Addr // of one family
	FromPort, ToPort uint16     // 1..65535
}

// String formats the range as an element of the key "listen".
func (r Range) String() string {
	text := r.From.String()
	if r.To != r.From {
		text += "-" + r.To.String()
	}
	if r.From.Is6() {
		text = "[" + text + "]"
	}
	text += ":" + strconv.Itoa(int(r.FromPort))
	if r.ToPort != r.FromPort {
		text += "-" + strconv.Itoa(int(r.ToPort))
	}
	return text
}

// Addresses returns every VIP of s once, sorted.
func (s Service) Addresses() []netip.Addr {
	all := slicesx.Map(s.Listen, netip.AddrPort.Addr)
	for _, r := range s.Marked {
		all = slices.AppendSeq(all, r.Addresses())
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// MarkedAt returns the ranges of s that belong to a listener, which are those of the listener's
// family. Packets to them get the mark of s.
func (s Service) MarkedAt(listen netip.AddrPort) []Range {
	return slicesx.Filter(s.Marked, func(r Range) bool {
		return r.From.Is4() == listen.Addr().Is4()
	})
}

// Endpoints returns the addresses and ports that s listens on. For a firewall-mark service, it returns the first
// address and port of each range.
func (s Service) Endpoints() []netip.AddrPort {
	if s.FWMark == 0 {
		return s.Listen
	}
	return slicesx.Map(s.Marked, func(r Range) netip.AddrPort {
		return netip.AddrPortFrom(r.From, r.FromPort)
	})
}

// Addresses yields all addresses of the range in order.
func (r Range) Addresses() iter.Seq[netip.Addr] {
	return func(yield func(netip.Addr) bool) {
		for a := r.From; a.IsValid(); a = a.Next() {
			if !yield(a) || a == r.To {
				return
			}
		}
	}
}

// Listeners returns every address and port of r, or nil if there are more than limit.
func (r Range) Listeners(limit int) []netip.AddrPort {
	var all []netip.AddrPort
	for a := range r.Addresses() {
		for port := int(r.FromPort); port <= int(r.ToPort); port++ {
			if len(all) == limit {
				return nil
			}
			all = append(all, netip.AddrPortFrom(a, uint16(port)))
		}
	}
	return all
}
