package probe

import (
	"cmp"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/ledger"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

const (
	// blindMargin is a margin before each blind time. A request sent within this margin can still fail because of the
	// blind time.
	blindMargin = 20 * time.Millisecond
	// recoveryTimeout is how long a network may take to recover before the next request succeeds.
	recoveryTimeout = 3 * time.Second
	// maxServers and maxErrors limit memory, because other hosts could invent any number of them.
	maxServers = 100
	maxErrors  = 5
	// maxSteps is the maximum number of time steps in a picture.
	maxSteps = 3000
)

// record is one request. Times are offsets from the start of the probe. It has no pointers, so that the garbage
// collector need not scan the records.
type record struct {
	sent    time.Duration // when it was sent
	late    time.Duration // how long after it was due it was sent
	done    time.Duration // when it ended
	outcome ledger.Outcome
	server  uint8 // see requestLog.server; 0 if unknown
	ttl     uint8 // of a UDP answer, if there is a ledger
}

// requestLog records all requests to one target.
type requestLog struct {
	records []record
	servers []string // the names of the servers that answered
	errors  []string // one of each kind
}

// server returns the number under which to count the answers of a server. Numbers start at 1.
func (b *requestLog) server(name string) uint8 {
	if name == "" {
		return 0
	}
	if len(b.servers) >= maxServers && !slices.Contains(b.servers, name) {
		name = "others"
	}
	b.servers = slicesx.Include(b.servers, name)
	return uint8(slices.Index(b.servers, name) + 1)
}

// serverOf returns the name of the server that answered a request, or "" if it is unknown.
func (b *requestLog) serverOf(r record) string {
	if r.server == 0 {
		return ""
	}
	return b.servers[r.server-1]
}

// addError stores the reason for a failure, unless it is empty or known, or the list is full.
func (b *requestLog) addError(why string) {
	if why == "" || len(b.errors) >= maxErrors {
		return
	}
	if !slices.Contains(b.errors, why) {
		b.errors = append(b.errors, why)
	}
}

// blindPeriod is a period in which the probe could not measure.
type blindPeriod struct {
	from, to time.Duration
	why      string
	// network is set if the probe had no network, which may need some time to recover.
	network bool
}

// measured reports whether a request counts: it was sent, and did not fail in a blind time.
func (r record) measured(times []blindPeriod) bool {
	switch r.outcome {
	case ledger.Answered:
		return true
	case ledger.Unsent:
		return false
	}
	covers := func(b blindPeriod) bool { return r.sent >= b.from-blindMargin && r.sent <= b.to }
	return !slices.ContainsFunc(times, covers)
}

// extendUntilRecovered extends each blind time until the network had recovered.
func (b *requestLog) extendUntilRecovered(times []blindPeriod) []blindPeriod {
	times = slices.Clone(times)
	for i, t := range times {
		if !t.network {
			continue
		}
		for _, r := range b.records {
			recovered := r.sent > t.to && r.outcome == ledger.Answered
			overdue := r.sent > t.to+recoveryTimeout
			if recovered || overdue {
				break
			}
			times[i].to = max(times[i].to, r.sent)
		}
	}
	return times
}

// account returns the results of the requests to a target.
func (b *requestLog) account(t Target, begin time.Time, times []blindPeriod) report.Stream {
	s := report.Stream{
		Service:  t.Service,
		Address:  t.Address.String(),
		Protocol: t.Protocol,
		Rate:     t.Rate,
		From:     begin,
		To:       begin,
		Errors:   b.errors,
	}
	if len(b.records) == 0 {
		return s
	}
	times = b.extendUntilRecovered(times)
	l := ledger.New("", begin, MaxTime)
	for _, r := range b.records {
		if !r.measured(times) {
			s.Unmeasured++
			continue
		}
		const noneSkipped, unknownTTL = 0, 0
		seq := l.Sent(r.sent, r.late, noneSkipped)
		l.Done(seq, r.done, r.outcome, b.serverOf(r), unknownTTL)
	}
	s.Add(l.Reports()[0])
	s.Sent += s.Unmeasured
	s.From = begin.Add(b.records[0].sent)
	s.To = begin.Add(b.records[len(b.records)-1].sent)
	s.Picture = b.picture(begin, times)
	return s
}

// span is the period between two offsets.
type span struct{ from, to time.Duration }

// isolationTimeout is how long a probe may get no answer, not even from the drill, before it assumes that its own
// network has failed. In this time a drill normally answers several times.
const isolationTimeout = 5 * beatEvery

// isolated returns the times in which neither a service nor the drill answered.
func isolated(logs []*requestLog, exchanges []span) []blindPeriod {
	var all []record
	for _, b := range logs {
		all = append(all, b.records...)
	}
	slices.SortFunc(all, func(a, b record) int { return cmp.Compare(a.sent, b.sent) })
	var times []blindPeriod
	lastGood := time.Duration(0) // when the last successful request was sent
	failed := false              // whether a request has failed since then
	end := func(at time.Duration) {
		drillAnswered := slices.ContainsFunc(exchanges, func(s span) bool {
			return s.from >= lastGood && s.to <= at
		})
		if failed && !drillAnswered && at-lastGood > isolationTimeout {
			times = append(times, blindPeriod{
				from: lastGood,
				to:   at,
				why:  "neither a service nor the drill could be reached from its machine",
			})
		}
		failed = false
	}
	for _, r := range all {
		if r.outcome != ledger.Answered {
			failed = true
			continue
		}
		end(r.sent)
		lastGood = r.sent
	}
	if len(all) > 0 {
		end(all[len(all)-1].sent)
	}
	return times
}

// picture counts the requests in each time step.
func (b *requestLog) picture(begin time.Time, times []blindPeriod) report.Picture {
	first := b.records[0].sent
	last := b.records[len(b.records)-1].sent
	step := 10 * time.Millisecond
	for (last-first)/step >= maxSteps {
		step *= 2
	}
	n := int((last-first)/step) + 1
	p := report.Picture{
		From: begin.Add(first),
		Step: api.MillisecondsOf(step),
		Good: make([]int, n),
		Bad:  make([]int, n),
	}
	for _, r := range b.records {
		i := int((r.sent - first) / step)
		switch {
		case r.outcome == ledger.Answered:
			p.Good[i]++
		case r.measured(times):
			p.Bad[i]++
		}
	}
	return p
}

// mergeBlindPeriods sorts blind times, and joins overlapping ones with the same reason.
func mergeBlindPeriods(times []blindPeriod, begin time.Time) []report.Blind {
	times = slices.Clone(times)
	slices.SortStableFunc(times, func(a, b blindPeriod) int {
		return cmp.Compare(a.from, b.from)
	})
	var all []report.Blind
	for len(times) > 0 {
		t := times[0]
		times = times[1:]
		for len(times) > 0 {
			next := times[0]
			if next.from > t.to || next.why != t.why {
				break
			}
			t.to = max(t.to, next.to)
			times = times[1:]
		}
		all = append(all, report.Blind{From: begin.Add(t.from), For: api.MillisecondsOf(t.to - t.from), Why: t.why})
	}
	return all
}
