// Package ledger records the requests of a client and their answers. It reports which servers answered, how many
// requests were lost, and the longest time without an answer. A Pacer determines when to send each request. Ledger and
// Pacer take the time as an argument.
package ledger

import (
	"slices"
	"sort"
	"sync"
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

// Ledger records the requests of one stream. Its methods are safe for concurrent use.
// Times are offsets from the beginning of the ledger. Requests are numbered from 0.
type Ledger struct {
	stream  string
	begin   time.Time
	timeout time.Duration

	mu sync.Mutex
	// open holds the requests that are not booked yet, oldest first. A request is booked, that is, added to the totals
	// of its phase, when its timeout has passed.
	open  []record
	first uint64 // the number of open[0]

	phases      []*phase
	bookedPhase int           // index of the phase of the last booked request
	lastGood    time.Duration // when the last successful request was sent; negative before the first one
	episode     *episode      // the current disturbance; nil if there is none

	ticks         []Tick // those that Ticks has not returned yet
	ticksReturned int    // how many ticks Ticks has returned
}

// record is one request.
type record struct {
	sent    time.Duration // when it was sent
	late    time.Duration // how long after it was due it was sent
	done    time.Duration // when its answer arrived; zero unless the outcome is Answered
	outcome Outcome
	server  string
	ttl     uint8
}

// New returns an empty ledger in the phase "start". Requests without an answer after the timeout are lost.
func New(stream string, begin time.Time, timeout time.Duration) *Ledger {
	l := &Ledger{stream: stream, begin: begin, timeout: timeout, lastGood: -1}
	l.Mark("start")
	return l
}

// Sent records the next request and returns its number. The parameter late is the delay in sending it. The parameter
// skipped counts the requests that were never sent because of that delay.
func (l *Ledger) Sent(at, late time.Duration, skipped uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	seq := l.next()
	l.open = append(l.open, record{sent: at, late: late})
	newest := l.phases[len(l.phases)-1]
	newest.Skipped += skipped
	t := l.tick(at)
	t.Sent++
	t.Late = max(t.Late, late)
	return seq
}

// next returns the number of the next request.
func (l *Ledger) next() uint64 { return l.first + uint64(len(l.open)) }

// Done records the outcome of request seq. server and ttl describe an answer; ttl is 0 if it is unknown.
// Call Done once for each request, and Surplus for later answers.
func (l *Ledger) Done(seq uint64, at time.Duration, outcome Outcome, server string, ttl uint8) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.record(seq)
	switch {
	case outcome == Pending, r == nil:
		// The request counts as lost.
	case outcome == Answered && l.timedOut(r, at):
		// The answer is too late, so the request counts as lost too.
	case outcome == Answered:
		r.outcome = Answered
		r.done = at
		r.server = server
		r.ttl = ttl
		l.tick(r.sent).Answered[server]++
	default:
		r.outcome = outcome
		l.tick(r.sent).Failed++
	}
}

// Surplus records an answer to a request that has already ended. seq is the number of the request, and outcome is how
// it ended.
func (l *Ledger) Surplus(seq uint64, outcome Outcome) {
	l.mu.Lock()
	defer l.mu.Unlock()
	startsLater := func(i int) bool { return l.phases[i].first > seq }
	nextPhase := sort.Search(len(l.phases), startsLater)
	p := l.phases[nextPhase-1]
	if outcome == Answered {
		p.Duplicates++
	} else {
		p.TooLate++
	}
}

// Mark starts a new phase with the next request.
func (l *Ledger) Mark(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &phase{Stream: l.stream, Phase: name, first: l.next()}
	l.phases = append(l.phases, p)
}

// timedOut reports whether the timeout of a request has passed.
func (l *Ledger) timedOut(r *record, now time.Duration) bool { return now-r.sent > l.timeout }

// settle books the requests whose timeout has passed.
func (l *Ledger) settle(now time.Duration) {
	for len(l.open) > 0 && l.timedOut(&l.open[0], now) {
		l.book(l.open[0])
		l.open = l.open[1:]
		l.first++
	}
}

// Waiting reports whether a request before the latest Mark is still pending.
func (l *Ledger) Waiting() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.open, func(r record) bool { return r.outcome == Pending })
	if i < 0 {
		return false
	}
	oldestPending := l.first + uint64(i)
	latestPhase := l.phases[len(l.phases)-1]
	return oldestPending < latestPhase.first
}

// record returns an open request, or nil.
func (l *Ledger) record(seq uint64) *record {
	if seq < l.first || seq >= l.next() {
		return nil
	}
	return &l.open[seq-l.first]
}

// current returns the phase of the last booked request.
func (l *Ledger) current() *phase { return l.phases[l.bookedPhase] }
