package clientwatch

import (
	"maps"
	"time"

	"github.com/haldir-lb/haldir/internal/util/rawip"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// minReplies is more than the ICMP errors that a host sends at once for a closed port. IPVS counts those as answers.
const minReplies = 8

// The lengths of some TCP packets without their IP header. Scanners send shorter SYNs. The SYN of Windows is missing,
// because it is as long as an acknowledgement of other systems.
const (
	resetLength    = 20
	synLength      = 40 // of Linux and BSD
	appleSYNLength = 44
)

// counters holds the counters of a real server that the evidence needs, or their growth.
type counters struct {
	conns                uint64
	inPackets, inBytes   uint64
	outPackets, outBytes uint64
	active, inactive     uint32 // connections; these are the present numbers even in a growth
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

// since returns the growth since an earlier reading.
func (c counters) since(before counters) counters {
	c.conns -= before.conns
	c.inPackets -= before.inPackets
	c.inBytes -= before.inBytes
	c.outPackets -= before.outPackets
	c.outBytes -= before.outBytes
	return c
}

// count compares the counters of the servers with the last reading.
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
		if growth.outPackets > 0 && d.Forward == ipvsctl.NAT { // in other modes the kernel counts ICMP errors there
			srv.answered = now
		}
		switch {
		case s.Protocol == ipvsctl.TCP:
			if d.InactiveConns > srv.counters.inactive {
				srv.closed = now
			}
			srv.syns.add(now, growth, s.headerLength())
			if s.Key.FWMark == 0 { // a mark may include ports that are meant to be closed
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

// countAll adds up all servers, because those that get no new connections may still have clients.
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
	moreClosed := sum.inactive > s.sum.inactive // shows traffic sooner, because the counters of packets lag
	if gotPackets || moreClosed {
		s.lastInbound = now
	}
	if sum.outPackets > s.sum.outPackets {
		s.answered = now
	}
	s.sum = sum
}

// headerLength returns the length of the IP header in the packets of clients.
func (l Listener) headerLength() uint64 {
	if l.Key.Address.Is6() || l.Key.Family == ipvsctl.IPv6 {
		return rawip.Header6
	}
	return rawip.Header4
}

// atLimit reports whether the schedulers skip a server. The kernel does not show that. It skips a server from its upper
// limit on, until the server is below its lower one.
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

// countDatagrams counts the datagrams that get no answer through NAT. It omits one for each known flow, which may be
// a keepalive.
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

// countRefusals counts the new connections while nothing but resets returns through NAT.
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

// streak is a series of readings in which a server got nothing but SYNs of one length. A client that gets an answer
// sends packets of other lengths, even if it only resets the connection.
type streak struct {
	length         uint64 // of each SYN, without its IP header
	conns, packets uint64
	first, last    time.Time
}

// add continues, ends or begins a streak.
func (s *streak) add(now time.Time, growth counters, header uint64) {
	if now.Sub(s.last) > failureTTL {
		*s = streak{}
	}
	if growth.inPackets == 0 {
		return // the kernel updates its counters every two seconds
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

// includes reports whether an attempt that was first seen at some time belongs to the streak.
func (s streak) includes(at time.Time) bool { return s.conns > 0 && !at.Before(s.first) }

// repeats reports whether most clients have sent their SYN again: there are more than 1.5 packets per connection.
func (s streak) repeats() bool {
	ifHalfRepeat := s.conns + s.conns/2 // the number of packets if every second client repeats its SYN
	return s.conns > 0 && s.packets > ifHalfRepeat
}
