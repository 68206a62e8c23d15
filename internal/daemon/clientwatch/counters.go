package clientwatch

import (
	"maps"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// minReplies is how many packets a real server must have sent back before we believe that it answers datagrams. IPVS
// counts ICMP errors as answers, so this is more than the burst of errors that a host sends for a closed port.
const minReplies = 8

// These are the lengths of some TCP packets without their IP header, which let us recognize them from IPVS's byte and
// packet counters. Scanners send shorter SYNs. We leave out the SYN that Windows sends, because it's the same length as
// an ACK from other systems.
const (
	resetLength    = 20
	synLength      = 40 // Linux and BSD
	appleSYNLength = 44
)

// counters holds the IPVS counters that we use for a real server, either as totals or as the growth between two
// readings.
type counters struct {
	conns                uint64
	inPackets, inBytes   uint64
	outPackets, outBytes uint64
	active, inactive     uint32 // connections; always the current numbers, never a growth
}

func countersOf(d ipvsctl.LiveDest) counters {
	return counters{
		conns:      d.Stats.Conns,
		inPackets:  d.Stats.InPackets,
		inBytes:    d.Stats.InBytes,
		outPackets: d.Stats.OutPackets,
		outBytes:   d.Stats.OutBytes,
		active:     d.ActiveConns,
		inactive:   d.InactiveConns,
	}
}

// since returns how much the counters have grown since the reading before. It leaves active and inactive as they are.
func (c counters) since(before counters) counters {
	c.conns -= before.conns
	c.inPackets -= before.inPackets
	c.inBytes -= before.inBytes
	c.outPackets -= before.outPackets
	c.outBytes -= before.outBytes
	return c
}

// count updates the service and its real servers from a new reading of their IPVS counters. It only tracks the servers
// that get new connections, and forgets those that were removed or have weight 0.
func (s *service) count(now time.Time, dests []ipvsctl.LiveDest) {
	if s.servers == nil {
		s.servers = make(map[ipvsctl.DestKey]*server, len(dests))
	}
	s.readings++
	s.countAll(now, dests)
	for _, d := range dests {
		if d.Weight == 0 {
			continue
		}
		srv := s.servers[d.Key]
		countersWereReset := srv != nil && d.Stats.InPackets < srv.counters.inPackets
		if srv == nil || countersWereReset {
			srv = &server{counters: countersOf(d), cleared: now}
			s.servers[d.Key] = srv
		}
		growth := countersOf(d).since(srv.counters)
		if growth.outPackets > 0 && d.Forward == ipvsctl.NAT { // in other modes, outPackets only counts ICMP errors
			srv.answered = now
		}
		switch {
		case s.Protocol == ipvsctl.TCP:
			if d.InactiveConns > srv.counters.inactive {
				srv.closed = now
			}
			srv.syns.add(now, growth, s.headerLength())
			if s.Key.FWMark == 0 { // a firewall mark may cover ports that are meant to be closed
				srv.countRefusals(now, growth, s.headerLength())
			}
		case s.Protocol == ipvsctl.UDP && d.Forward == ipvsctl.NAT:
			srv.countDatagrams(now, growth)
			enoughReplies := max(minReplies, d.Stats.InPackets/2)
			if d.Stats.OutPackets >= enoughReplies {
				s.replied = true
			}
		}
		wasFull := srv.full && growth.conns == 0
		srv.full = atLimit(d, wasFull)
		srv.counters = countersOf(d)
		srv.reading = s.readings
	}
	maps.DeleteFunc(s.servers, func(_ ipvsctl.DestKey, srv *server) bool {
		return srv.reading != s.readings
	})
}

// countAll updates the service's totals, and when it last saw packets in each direction. It includes real servers that
// get no new connections, because they may still have clients.
func (s *service) countAll(now time.Time, dests []ipvsctl.LiveDest) {
	var sum counters
	for _, d := range dests {
		sum.inPackets += d.Stats.InPackets
		sum.outPackets += d.Stats.OutPackets
		sum.active += d.ActiveConns
		sum.inactive += d.InactiveConns
		s.nat = d.Forward == ipvsctl.NAT
	}
	gotPackets := sum.inPackets > s.sum.inPackets
	moreClosed := sum.inactive > s.sum.inactive // shows traffic sooner, because the packet counters lag
	if gotPackets || moreClosed {
		s.lastInbound = now
	}
	if sum.outPackets > s.sum.outPackets {
		s.answered = now
	}
	s.sum = sum
}

// headerLength returns the length of the IP header in the packets that clients send to this listener.
func (l Listener) headerLength() uint64 {
	if l.Key.Address.Is6() || l.Key.Family == ipvsctl.IPv6 {
		return rawip.Header6
	}
	return rawip.Header4
}

// atLimit reports whether the IPVS schedulers are skipping a real server because of its connection limit. The kernel
// doesn't expose that, so we mimic it: a server is skipped from when it reaches its upper limit until it drops below
// its lower one. wasFull says whether it was being skipped until now.
func atLimit(d ipvsctl.LiveDest, wasFull bool) bool {
	total := uint64(d.ActiveConns) + uint64(d.InactiveConns)
	switch {
	case d.Upper == 0:
		return false
	case !wasFull:
		return total >= uint64(d.Upper)
	case d.Lower > 0:
		return total >= uint64(d.Lower)
	}
	defaultLower := 0.75 * float64(d.Upper) // as in the kernel
	return float64(total) >= defaultLower
}

// countDatagrams counts the UDP datagrams that a real server behind NAT has left unanswered, given the counters' growth
// since the last reading. Any reply clears the count. It ignores one datagram per known flow, because that may be a
// keepalive.
func (srv *server) countDatagrams(now time.Time, growth counters) {
	if growth.outPackets > 0 {
		srv.unreplied = failures{}
		srv.completed = now
		return
	}
	keepalives := int(srv.counters.inactive)
	requests := int(growth.inPackets) - keepalives
	count := max(int(growth.conns), requests)
	outdated := now.Sub(srv.unreplied.last) > shortFailureTTL
	if count == 0 && outdated {
		srv.unreplied = failures{}
	}
	srv.unreplied.add(failuresAt(now, count))
}

// countRefusals counts a real server's new connections as refused for as long as it sends nothing but TCP resets back
// through NAT. growth is the counters' growth since the last reading, and header is the IP header's length.
func (srv *server) countRefusals(now time.Time, growth counters, header uint64) {
	bytesPerReset := header + resetLength
	onlyResets := growth.outBytes == growth.outPackets*bytesPerReset
	outdated := now.Sub(srv.refused.last) > shortFailureTTL
	if !onlyResets || outdated {
		srv.refused = failures{}
	}
	if onlyResets && growth.outPackets > 0 {
		srv.refused.add(failuresAt(now, int(growth.conns)))
	}
}

// streak is a run of counter readings in which a real server received nothing but SYNs of one length. That suggests
// that no handshake completes, because a client that gets an answer sends packets of other lengths, even if it only
// resets the connection.
type streak struct {
	length         uint64 // each SYN's length, without its IP header
	conns, packets uint64
	first, last    time.Time
}

// add takes the counters' growth since the last reading. It extends or starts the streak if all the new packets look
// like SYNs, and ends it if they don't. header is the IP header's length.
func (s *streak) add(now time.Time, growth counters, header uint64) {
	if now.Sub(s.last) > failureTTL {
		*s = streak{}
	}
	if growth.inPackets == 0 {
		return // nothing new yet; the kernel only updates its counters every two seconds
	}
	bytesPerPacket := growth.inBytes / growth.inPackets
	length := bytesPerPacket - header
	likeSYN := length == synLength || length == appleSYNLength
	mixedLengths := growth.inBytes%growth.inPackets != 0
	if !likeSYN || mixedLengths {
		*s = streak{}
		return
	}
	if length != s.length {
		*s = streak{length: length, first: now}
	}
	s.conns += growth.conns
	s.packets += growth.inPackets
	s.last = now
}

// includes reports whether a connection that we first saw at the given time falls within the run of SYN-only readings.
func (s streak) includes(at time.Time) bool { return s.conns > 0 && !at.Before(s.first) }

// repeats reports whether most clients in the streak have retransmitted their SYN, meaning that there are more than 1.5
// packets per connection.
func (s streak) repeats() bool {
	ifHalfRepeat := s.conns + s.conns/2 // the number of packets if every second client repeats its SYN
	return s.conns > 0 && s.packets > ifHalfRepeat
}
