// Package ledger records the requests of a client and their answers. It reports which servers answered, how many
// requests were lost, and the longest time without an answer. A Pacer determines when to send each request. Both
// take the time as an argument.
package ledger

import (
	"slices"
	"time"
)

// Outcome is the result of a request.
type Outcome uint8

// The outcomes. A request that is still Pending at its timeout counts as lost.
const (
	Pending Outcome = iota
	Answered
	Refused
	Reset
	Unsent
	Wrong // an unexpected answer, such as an error page
)

// Ledger records the requests of one stream. Its methods must be called in the order of the events, and not
// concurrently. Times are offsets from the beginning of the ledger. Requests are numbered from 0.
type Ledger struct {
	stream  string
	begin   time.Time
	timeout time.Duration

	open    []record // requests from number first on, which are not booked yet
	first   uint64
	servers map[string]bool

	phases  []*phase
	booking int           // index of the phase of the last booked request
	good    time.Duration // when the last successful request was sent; negative before the first one
	episode *episode      // nil while all is calm

	ticks  []Tick // those that Ticks has not returned yet
	ticked int    // how many it has returned
}

// record is one request.
type record struct {
	sent, late, done time.Duration
	outcome          Outcome
	server           string
	ttl              uint8
}

// New returns an empty ledger in the phase "start". Requests without an answer after the timeout are lost.
func New(stream string, begin time.Time, timeout time.Duration) *Ledger {
	l := &Ledger{stream: stream, begin: begin, timeout: timeout, servers: make(map[string]bool), good: -1}
	l.Mark("start")
	return l
}

// Sent records the next request, which was sent late by the given time, and returns its number.
func (l *Ledger) Sent(at, late time.Duration) uint64 {
	seq := l.Next()
	l.open = append(l.open, record{sent: at, late: late})
	t := l.tick(at)
	t.Sent++
	t.Late = max(t.Late, late)
	return seq
}

// Next returns the number of the next request.
func (l *Ledger) Next() uint64 { return l.first + uint64(len(l.open)) }

// Answer records an answer of a server to request seq. ttl is 0 if it is unknown.
func (l *Ledger) Answer(seq uint64, at time.Duration, server string, ttl uint8) {
	r := l.record(seq)
	switch {
	case r == nil && seq >= l.first:
		// Ignore it: there was no such request.
	case r == nil || at-r.sent > l.timeout:
		l.current().TooLate++
	case r.outcome != Pending:
		l.current().Duplicates++
	default:
		if !l.servers[server] && len(l.servers) >= maxServers {
			server = "(others)"
		}
		l.servers[server] = true
		r.outcome, r.done, r.server, r.ttl = Answered, at, server, ttl
		l.tick(r.sent).Answered[server]++
	}
}

// Fail records that request seq has failed.
func (l *Ledger) Fail(seq uint64, at time.Duration, outcome Outcome) {
	if r := l.record(seq); r != nil && r.outcome == Pending {
		r.outcome, r.done = outcome, at
		l.tick(r.sent).Failed++
	}
}

// Skip records that n requests were not sent at all.
func (l *Ledger) Skip(n uint64) { l.current().Skipped += n }

// Mark starts a new phase with the next request.
func (l *Ledger) Mark(name string) {
	l.phases = append(l.phases, &phase{Report: Report{Stream: l.stream, Phase: name}, first: l.Next()})
}

// Settle books the requests whose timeout has passed. Answered requests wait for that too, so that duplicate
// answers are recognised.
func (l *Ledger) Settle(now time.Duration) {
	n := 0
	for n < len(l.open) && now-l.open[n].sent > l.timeout {
		n++
	}
	l.bookOldest(n)
}

// bookOldest books the first n open requests.
func (l *Ledger) bookOldest(n int) {
	for _, r := range l.open[:n] {
		l.book(r)
		l.first++
	}
	l.open = slices.Delete(l.open, 0, n)
}

// Waiting reports whether a request with a number below next is still pending.
func (l *Ledger) Waiting(next uint64) bool {
	i := slices.IndexFunc(l.open, func(r record) bool { return r.outcome == Pending })
	return i >= 0 && l.first+uint64(i) < next
}

// record returns an open request, or nil.
func (l *Ledger) record(seq uint64) *record {
	if seq < l.first || seq-l.first >= uint64(len(l.open)) {
		return nil
	}
	return &l.open[seq-l.first]
}

// maxServers limits the number of names, because other hosts could invent any number of them.
const maxServers = 250

// current returns the phase of the last booked request.
func (l *Ledger) current() *phase { return l.phases[l.booking] }
