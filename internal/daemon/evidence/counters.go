package evidence

import (
	"maps"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/util/rawip"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// minReplies is more than the ICMP errors that a host sends at once for a closed port. IPVS counts those as answers.
const minReplies = 8

// counters holds the counters of a real server that the evidence needs.
type counters struct {
	conns, inPackets, inBytes, outPackets uint64
	active, inactive                      uint32
}

func countersOf(d ipvsctl.LiveDest) counters {
	return counters{d.Stats.Conns, d.Stats.InPackets, d.Stats.InBytes, d.Stats.OutPackets, d.ActiveConns, d.InactiveConns}
}

// count compares the counters of the servers with the last reading. The argument large is true if the connection table
// is too large for a sample to show the connections of a small service.
func (s *service) count(now time.Time, dests []ipvsctl.LiveDest, large bool) {
	if s.servers == nil {
		s.servers = make(map[ipvsctl.DestKey]*server, len(dests))
	}
	s.readings++
	for _, d := range dests {
		if d.Weight == 0 {
			continue
		}
		r := s.servers[d.Key]
		if r == nil || d.Stats.InPackets < r.counters.inPackets { // the counters can be reset
			r = &server{counters: countersOf(d), cleared: now}
			s.servers[d.Key] = r
		}
		if now.Sub(r.counted.last) > memory {
			r.counted, r.repeated = failures{}, false
		}
		if d.Stats.OutPackets > r.counters.outPackets {
			r.answered = now
		}
		switch {
		case s.Protocol == ipvsctl.TCP:
			r.countSegments(now, d, s.headerLength(), large)
		case s.Protocol == ipvsctl.UDP && d.Forward == ipvsctl.NAT:
			r.countDatagrams(now, d)
			s.replied = s.replied || d.Stats.OutPackets >= max(minReplies, d.Stats.InPackets/2)
		}
		r.counters, r.reading = countersOf(d), s.readings
	}
	maps.DeleteFunc(s.servers, func(_ ipvsctl.DestKey, r *server) bool { return r.reading != s.readings })
}

// headerLength returns the length of the IP header in the packets of clients.
func (l Listener) headerLength() uint64 {
	if l.Key.Address.Is6() || l.Key.Family == ipvsctl.FamilyOf(netip.IPv6Unspecified()) {
		return rawip.Header6
	}
	return rawip.Header4
}

// countDatagrams looks for datagrams that get no answer through NAT.
func (r *server) countDatagrams(now time.Time, d ipvsctl.LiveDest) {
	if r.answered.Equal(now) {
		r.clear(now)
		r.completed = now
		return
	}
	r.counted.add(failures{int(d.Stats.InPackets - r.counters.inPackets), now, now})
}

// The lengths of a TCP header with the options that clients send in a SYN.
const shortestSYN, longestSYN = 28, 44

// countSegments looks for a server that gets nothing but SYNs. A connection that completes has packets of several
// lengths. The number of active connections proves nothing, because it includes half-open ones.
func (r *server) countSegments(now time.Time, d ipvsctl.LiveDest, header uint64, large bool) {
	before := r.counters
	conns, packets, bytes := d.Stats.Conns-before.conns, d.Stats.InPackets-before.inPackets, d.Stats.InBytes-before.inBytes
	if packets == 0 {
		return // the kernel updates its counters every two seconds
	}
	length := bytes/packets - header
	if !large || bytes%packets != 0 || length%4 != 0 || length < shortestSYN || length > longestSYN || d.InactiveConns > before.inactive {
		r.counted, r.repeated = failures{}, false
		return
	}
	r.counted.add(failures{int(conns), now, now})
	r.repeated = r.repeated || conns > 0 && packets >= conns+conns/2+1
}
