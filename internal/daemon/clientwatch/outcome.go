package clientwatch

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Symptom is the way in which clients' attempts to reach a real server fail.
type Symptom int

// Unanswered and Refused prove that there's a fault. Each of the other symptoms could also have a harmless explanation.
const (
	Unanswered  Symptom = iota // clients keep repeating their SYN
	Refused                    // the server answers each SYN with a reset
	OnlyNew                    // clients repeat their SYN, but open connections still carry traffic
	Undelivered                // clients repeat their SYN, although replies return through this node
	Abandoned                  // clients send one SYN from each port, and nothing else
	Unreplied                  // datagrams get no answer
)

// certain reports whether the symptom proves a fault, with no harmless explanation.
func (s Symptom) certain() bool { return s == Unanswered || s == Refused }

// Outcome sums up how clients are faring at one real server, or at all the real servers of an IPVS service.
type Outcome struct {
	// Completed is when we last saw a TCP handshake complete, or a UDP reply return through NAT. It's zero if we never
	// have.
	Completed time.Time
	// Failed counts the connection attempts that have failed since the last success. It stays zero until there are
	// enough for an alarm.
	Failed  int
	Symptom Symptom // how those attempts fail
	// Nearby is true if all the failed attempts come from their real server's subnet. Routed is true if this node only
	// reaches the failing servers through a gateway.
	Nearby, Routed bool
	// Full is true for an IPVS service whose real servers have all reached their upper connection limit.
	Full bool
}

// Service describes how the clients of one IPVS service are faring, overall and at each real server.
type Service struct {
	Outcome
	// Outage is true if it's certain that no client gets answers, because the real servers are full or connections
	// fail.
	Outage bool
	// Questioned is when new connections were abandoned or reset often enough to cast doubt on all earlier evidence
	// that clients are served. It's zero if there's no such doubt.
	Questioned time.Time
	// Servers holds the outcome for each real server that gets new connections, unless we know nothing about it.
	Servers map[ipvsctl.DestKey]Outcome
	// Suspects are the real servers at which attempts fail. It's empty while Failed is zero.
	Suspects []netip.Addr
}

// outcome sums up how the service's clients are faring. The service only counts as failing if enough attempts have
// failed and no real server is known to work. whole is true if the last sample covered the entire connection table.
func (s *service) outcome(now time.Time, whole bool) Service {
	var out Service
	out.Full = len(s.servers) > 0 // until the loop finds a server that is not full
	var all, certain, abandoned failures
	works := false
	for _, srv := range s.servers {
		f, symptom := s.failuresOf(srv, now, whole)
		all.add(f)
		if symptom.certain() {
			certain.add(f)
		}
		if f.count > 0 {
			out.Symptom = max(out.Symptom, symptom)
		}
		abandoned.add(srv.abandoned)
		out.Completed = timex.Later(out.Completed, srv.completed)
		out.Full = out.Full && srv.full
		lastSuccess := timex.Later(srv.completed, srv.closed)
		succeededLately := now.Sub(lastSuccess) < failureTTL
		if f.count == 0 && succeededLately {
			works = true
		}
	}

	if s.alarming(all, now) && !works {
		out.Failed = all.count
		out.Nearby = all.allNearby()
		mayGetAnswers := out.Symptom == Undelivered || s.inUse(now)
		out.Outage = s.alarming(certain, now) && !mayGetAnswers
	}
	symptomTooWeak := out.Outage && !out.Symptom.certain()
	if out.Failed == 0 || symptomTooWeak {
		out.Symptom = Unanswered
	}
	// When all servers are full, the kernel drops new connections without counting them, so the only sign of an outage
	// is that there's no traffic at all.
	if out.Full && s.Protocol == ipvsctl.TCP {
		silent := now.Sub(s.lastInbound) >= alarmDelay
		out.Outage = s.sum.active == 0 && silent
	}
	if s.alarming(abandoned, now) {
		out.Questioned = abandoned.first
	}
	if s.resets.count >= minFailures {
		out.Questioned = s.resets.last
	}
	s.addServers(&out, now, whole, works)
	return out
}

// addServers fills in out.Servers and out.Suspects. works is true if any of the service's real servers is known to
// work, and whole is true if the last sample covered the entire connection table.
func (s *service) addServers(out *Service, now time.Time, whole, works bool) {
	for key, srv := range s.servers {
		f, symptom := s.failuresOf(srv, now, whole)
		suspect := out.Failed > 0 && f.count > 0
		if suspect {
			out.Suspects = append(out.Suspects, key.Address)
		}
		o := Outcome{Completed: srv.completed}
		outdated := works && now.Sub(f.last) >= shortFailureTTL
		failsByItself := s.alarming(f, now) && !outdated
		if suspect || failsByItself {
			o.Failed = f.count
			o.Symptom = symptom
			o.Nearby = f.allNearby()
		}
		if o == (Outcome{}) {
			continue
		}
		if out.Servers == nil {
			out.Servers = make(map[ipvsctl.DestKey]Outcome, len(s.servers))
		}
		out.Servers[key] = o
	}
	slices.SortFunc(out.Suspects, netip.Addr.Compare)
	out.Suspects = slices.Compact(out.Suspects)
}

// alarming reports whether enough attempts have failed, starting long enough ago, to raise an alarm.
func (s *service) alarming(f failures, now time.Time) bool {
	enough := minFailures
	if s.Protocol == ipvsctl.UDP {
		enough = minDatagrams
	}
	return f.count >= enough && now.Sub(f.first) >= alarmDelay
}

// inUse reports whether the service's open connections carry steady traffic, so that some clients may still be getting
// answers.
func (s *service) inUse(now time.Time) bool {
	const longestSilence = longestPause + alarmDelay
	answersStopped := s.nat && now.Sub(s.answered) > longestSilence
	return now.Before(s.inUseUntil) && !answersStopped
}

// failuresOf returns the failed attempts at a real server, and their symptom. whole is false if the last sample only
// covered part of the connection table. Such a sample may miss a small service's connections, so the counters can stand
// in for it.
func (s *service) failuresOf(srv *server, now time.Time, whole bool) (failures, Symptom) {
	waiting := srv.waiting
	counted := failures{count: int(srv.syns.conns), first: srv.syns.first, last: srv.syns.last}
	spansReadings := counted.last.After(counted.first)
	countersShowMore := spansReadings && counted.count > waiting.count
	if !whole && srv.syns.repeats() && countersShowMore {
		if waiting.allNearby() { // the counters don't show client addresses, so go by the sample
			counted.nearby = counted.count
		}
		waiting = counted
	}
	// The counters lag, so around the first failed attempt they may still show replies to earlier clients.
	const lag = alarmDelay / 2
	answeredAfterLag := srv.answered.Sub(waiting.first) > lag
	answeredLately := waiting.last.Sub(srv.answered) < alarmDelay
	keepsRefusing := srv.refused.last.After(srv.refused.first) // a restart only refuses clients for a moment
	repliesAreDue := s.Replies || s.replied
	switch {
	case s.Protocol == ipvsctl.UDP && repliesAreDue:
		return srv.unreplied, Unreplied
	case srv.refused.count > waiting.count && keepsRefusing:
		return srv.refused, Refused
	case waiting.count == 0 && !s.Tested:
		return srv.abandoned, Abandoned
	case s.inUse(now):
		return waiting, OnlyNew
	case answeredLately && answeredAfterLag:
		return waiting, Undelivered
	}
	return waiting, Unanswered
}
