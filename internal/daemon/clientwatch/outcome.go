package clientwatch

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Symptom is how the attempts of clients fail.
type Symptom int

// The first two symptoms prove a fault. Each of the others also has a harmless explanation.
const (
	Unanswered  Symptom = iota // clients repeat their SYN
	Refused                    // the server answers each SYN with a reset
	OnlyNew                    // clients repeat their SYN, but open connections are in use
	Undelivered                // clients repeat their SYN, but answers return through this director
	Abandoned                  // clients send one SYN from each port, and nothing else
	Unreplied                  // datagrams get no answer
)

func (s Symptom) certain() bool { return s == Unanswered || s == Refused }

// Outcome is what clients got from a real server, or from all servers of a listener.
type Outcome struct {
	// Completed is when a TCP connection was last seen to complete, or an answer to return through NAT. Zero means
	// never.
	Completed time.Time
	// Failed counts the attempts that have failed since then. It is zero until they are enough for an alarm.
	Failed  int
	Symptom Symptom // of these attempts
	// Nearby is true if all these attempts come from the network of their server. Routed is true if this director
	// reaches their servers only through a router.
	Nearby, Routed bool
	// Full is true for a listener whose servers have all reached their upper limit.
	Full bool
}

// Service is what the clients of a listener got.
type Service struct {
	Outcome
	// Outage is true if the listener is full or its attempts fail, and it is certain that no client gets answers.
	Outage bool
	// Questioned is when new connections gave a reason to doubt all earlier evidence. Zero means never.
	Questioned time.Time
	Servers    map[ipvsctl.DestKey]Outcome // those that get new connections, unless nothing is known about them
	// Suspects are the servers at which attempts fail, if the field Failed is not zero.
	Suspects []netip.Addr
}

// outcome judges a listener. It fails if enough attempts fail, and no server is known to work.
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
	if out.Full && s.Protocol == ipvsctl.TCP { // the kernel drops new connections without counting them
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

// addServers adds the outcomes of the servers, and the suspects. The argument works is true if some server of the
// listener is known to work. For whole, see failuresOf.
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

// alarming reports whether failed attempts are enough for an alarm.
func (s *service) alarming(f failures, now time.Time) bool {
	enough := minFailures
	if s.Protocol == ipvsctl.UDP {
		enough = minDatagrams
	}
	return f.count >= enough && now.Sub(f.first) >= alarmDelay
}

// inUse reports whether clients may get answers on open connections.
func (s *service) inUse(now time.Time) bool {
	const longestSilence = longestPause + alarmDelay
	answersStopped := s.nat && now.Sub(s.answered) > longestSilence
	return now.Before(s.inUseUntil) && !answersStopped
}

// failuresOf returns the failed attempts at a server. The argument whole is false if the connection table is too large
// for a sample to show the connections of a small service.
func (s *service) failuresOf(srv *server, now time.Time, whole bool) (failures, Symptom) {
	waiting := srv.waiting
	counted := failures{count: int(srv.syns.conns), first: srv.syns.first, last: srv.syns.last}
	spansReadings := counted.last.After(counted.first)
	countersShowMore := spansReadings && counted.count > waiting.count
	if !whole && srv.syns.repeats() && countersShowMore {
		if waiting.allNearby() { // the counters do not show the clients
			counted.nearby = counted.count
		}
		waiting = counted
	}
	// The counters lag, so they may show the answers to earlier clients at the first attempt.
	const lag = alarmDelay / 2
	answeredAfterLag := srv.answered.Sub(waiting.first) > lag
	answeredLately := waiting.last.Sub(srv.answered) < alarmDelay
	keepsRefusing := srv.refused.last.After(srv.refused.first) // a restart takes only a moment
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
