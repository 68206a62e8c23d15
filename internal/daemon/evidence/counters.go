package evidence

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/util/rawip"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// minReplies is more than the ICMP errors that a host sends at once for a closed port. IPVS counts those as answers.
const minReplies = 8

// count compares the counters of the servers with the last reading. The argument large is true if the connection table
// is too large for a sample to show the connections of a small service.
func (s *service) count(now time.Time, dests []ipvsctl.LiveDest, large bool) {
	servers := make(map[ipvsctl.DestKey]*server, len(dests))
	for _, d := range dests {
		if d.Weight == 0 {
			continue
		}
		r := s.servers[d.Key]
		if r == nil || d.Stats.InPackets < r.live.Stats.InPackets { // the counters can be reset
			r = &server{live: d, cleared: now}
		}
		if now.Sub(r.counted.last) > memory {
			r.counted, r.repeated = failures{}, false
		}
		if d.Stats.OutPackets > r.live.Stats.OutPackets {
			r.answered = now
		}
		switch {
		case s.Protocol == ipvsctl.TCP:
			r.countSegments(now, d, s.headerLength(), large)
		case s.Protocol == ipvsctl.UDP && d.Forward == ipvsctl.NAT:
			r.countDatagrams(now, d)
			s.replied = s.replied || d.Stats.OutPackets >= max(minReplies, d.Stats.InPackets/2)
		}
		r.live, servers[d.Key] = d, r
	}
	s.servers = servers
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
	r.counted.add(failures{int(d.Stats.InPackets - r.live.Stats.InPackets), now, now})
}

// The lengths of a TCP header with the options that clients send in a SYN.
const shortestSYN, longestSYN = 28, 44

// countSegments looks for a server that gets nothing but SYNs. A connection that completes has packets of several
// lengths. The number of active connections proves nothing, because it includes half-open ones.
func (r *server) countSegments(now time.Time, d ipvsctl.LiveDest, header uint64, large bool) {
	before := r.live.Stats
	conns, packets, bytes := d.Stats.Conns-before.Conns, d.Stats.InPackets-before.InPackets, d.Stats.InBytes-before.InBytes
	if packets == 0 {
		return // the kernel updates its counters every two seconds
	}
	length := bytes/packets - header
	if !large || bytes%packets != 0 || length%4 != 0 || length < shortestSYN || length > longestSYN || d.InactiveConns > r.live.InactiveConns {
		r.counted, r.repeated = failures{}, false
		return
	}
	r.counted.add(failures{int(conns), now, now})
	r.repeated = r.repeated || conns > 0 && packets >= conns+conns/2+1
}
