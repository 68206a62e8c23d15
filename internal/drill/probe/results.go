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
func (l *requestLog) server(name string) uint8 {
	if name == "" {
		return 0
	}
	full := len(l.servers) >= maxServers
	if full && !slices.Contains(l.servers, name) {
		name = "others"
	}
	l.servers = slicesx.Include(l.servers, name)
	number := slices.Index(l.servers, name) + 1
	return uint8(number)
}

// serverOf returns the name of the server that answered a request, or "" if it is unknown.
func (l *requestLog) serverOf(r record) string {
	if r.server == 0 {
		return ""
	}
	return l.servers[r.server-1]
}

// addError stores the reason for a failure, unless it is empty or known, or the list is full.
func (l *requestLog) addError(why string) {
	if why == "" || len(l.errors) >= maxErrors {
		return
	}
	if !slices.Contains(l.errors, why) {
		l.errors = append(l.errors, why)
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
	for _, t := range times {
		from := t.from - blindMargin
		if from <= r.sent && r.sent <= t.to {
			return false
		}
	}
	return true
}

// extendUntilRecovered extends each blind time until the network had recovered.
func (l *requestLog) extendUntilRecovered(times []blindPeriod) []blindPeriod {
	times = slices.Clone(times)
	for i, t := range times {
		if !t.network {
			continue
		}
		for _, r := range l.records {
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

// results returns the results of the requests to a target.
func (l *requestLog) results(t Target, begin time.Time, times []blindPeriod) report.Stream {
	s := report.Stream{
		Service:  t.Service,
		Address:  t.Address.String(),
		Protocol: t.Protocol,
		Rate:     t.Rate,
		From:     begin,
		To:       begin,
		Errors:   l.errors,
	}
	if len(l.records) == 0 {
		return s
	}
	times = l.extendUntilRecovered(times)
	totals := ledger.New("", begin, MaxTime)
	for _, r := range l.records {
		if !r.measured(times) {
			s.Unmeasured++
			continue
		}
		const noneSkipped, unknownTTL = 0, 0
		seq := totals.Sent(r.sent, r.late, noneSkipped)
		totals.Done(seq, r.done, r.outcome, l.serverOf(r), unknownTTL)
	}
	onlyPhase := totals.Reports()[0]
	s.Add(onlyPhase)
	s.Sent += s.Unmeasured
	first, last := l.sendingPeriod()
	s.From = begin.Add(first)
	s.To = begin.Add(last)
	s.Picture = l.picture(begin, times)
	return s
}

// sendingPeriod returns when the first and the last request were sent. The log must not be empty.
func (l *requestLog) sendingPeriod() (first, last time.Duration) {
	first = l.records[0].sent
	last = l.records[len(l.records)-1].sent
	return first, last
}

// span is the period between two offsets.
type span struct{ from, to time.Duration }

// isolationTimeout is how long a probe may get no answer, not even from the drill, before it assumes that its own
// network has failed. In this time a drill normally answers several times.
const isolationTimeout = 5 * beatEvery

// isolated returns the times in which neither a service nor the drill answered.
func isolated(logs []*requestLog, exchanges []span) []blindPeriod {
	var all []record
	for _, l := range logs {
		all = append(all, l.records...)
	}
	slices.SortFunc(all, func(a, b record) int { return cmp.Compare(a.sent, b.sent) })
	var times []blindPeriod
	lastGood := time.Duration(0) // when the last successful request was sent
	failed := false              // whether a request has failed since then
	endGap := func(at time.Duration) {
		drillAnswered := slices.ContainsFunc(exchanges, func(s span) bool {
			return s.from >= lastGood && s.to <= at
		})
		longOutage := failed && at-lastGood > isolationTimeout
		if longOutage && !drillAnswered {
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
		endGap(r.sent)
		lastGood = r.sent
	}
	if len(all) > 0 {
		last := all[len(all)-1]
		endGap(last.sent)
	}
	return times
}

// picture counts the requests in each time step.
func (l *requestLog) picture(begin time.Time, times []blindPeriod) report.Picture {
	first, last := l.sendingPeriod()
	length := last - first
	step := 10 * time.Millisecond
	for length/step >= maxSteps {
		step *= 2
	}
	n := int(length/step) + 1
	p := report.Picture{
		From: begin.Add(first),
		Step: api.MillisecondsOf(step),
		Good: make([]int, n),
		Bad:  make([]int, n),
	}
	for _, r := range l.records {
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
			overlaps := next.from <= t.to
			if !overlaps || next.why != t.why {
				break
			}
			t.to = max(t.to, next.to)
			times = times[1:]
		}
		length := api.MillisecondsOf(t.to - t.from)
		all = append(all, report.Blind{From: begin.Add(t.from), For: length, Why: t.why})
	}
	return all
}
