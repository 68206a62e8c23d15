package ledger

import (
	"cmp"
	"math"
	"slices"
	"time"
)

const (
	// Calm is how long requests must succeed before an episode is over.
	Calm = 250 * time.Millisecond
	// maxEpisodes is how many episodes are kept for each phase.
	maxEpisodes = 1000
)

// phase holds the booked requests of one phase.
type phase struct {
	Report
	first             uint64 // number of its first request
	latency, lateness []time.Duration
	lastReply         time.Duration // the latest arrival of an answer so far
}

// episode is an Episode that is not over yet. All times are those at which requests were sent.
type episode struct {
	Episode
	from       time.Duration     // Start, as an offset
	failures   map[*phase]uint64 // the number of failed requests in each phase
	lastFailed time.Duration     // the last failed request
	recentGood uint64            // successful requests since then, which are not part of the episode

	gap      Gap           // the current one; zero after a successful request
	gapFirst time.Duration // its first failed request
}

// book adds the oldest open request to its phase.
func (l *Ledger) book(r record) {
	// Advance to the phase that contains the request, whose number is l.first.
	for _, later := range l.phases[l.bookedPhase+1:] {
		if l.first < later.first {
			break
		}
		l.bookedPhase++
	}
	p := l.current()
	p.To = l.begin.Add(r.sent)
	if p.Sent == 0 {
		p.From = p.To
	}
	p.Sent++
	p.lateness = append(p.lateness, r.late)
	if l.episode != nil && l.episode.overAt(r.sent) {
		l.endEpisode()
	}
	switch r.outcome {
	case Unsent:
		p.Unsent++
	case Answered:
		p.addAnswer(r)
		l.lastGood = r.sent
		if l.episode != nil {
			l.episode.succeeded(r.sent)
		}
	default:
		p.count(r.outcome)
		l.addFailure(p, r)
	}
}

// addAnswer counts a successful request.
func (p *phase) addAnswer(r record) {
	p.Answered++
	byName := func(s Server, name string) int { return cmp.Compare(s.Name, name) }
	i, known := slices.BinarySearchFunc(p.Servers, r.server, byName)
	if !known {
		p.Servers = slices.Insert(p.Servers, i, Server{Name: r.server, TTLs: make(map[uint8]uint64)})
	}
	p.Servers[i].Answered++
	if r.ttl != 0 {
		p.Servers[i].TTLs[r.ttl]++
	}
	latency := r.done - r.sent
	p.latency = append(p.latency, latency)
	if r.done < p.lastReply {
		p.Reordered++
	}
	p.lastReply = max(p.lastReply, r.done)
}

// addFailure adds a failed request to the current episode and its current gap, and starts them if necessary.
func (l *Ledger) addFailure(p *phase, r record) {
	if l.lastGood < 0 {
		l.lastGood = r.sent // the first gap begins with the first request
	}
	if l.episode == nil {
		l.episode = &episode{
			Episode:  Episode{Start: l.begin.Add(l.lastGood)},
			from:     l.lastGood,
			failures: make(map[*phase]uint64),
		}
	}
	e := l.episode
	if e.gap.Failed == 0 {
		e.gap.After = l.lastGood - e.from
		e.gapFirst = r.sent
	}
	e.gap.Failed++
	e.failures[p]++
	e.count(r.outcome)
	e.Answered += e.recentGood
	e.lastFailed = r.sent
	e.recentGood = 0
}

// overAt reports whether requests have succeeded for long enough to end the episode.
func (e *episode) overAt(sent time.Duration) bool {
	sinceFailure := sent - e.lastFailed
	return e.recentGood > 0 && sinceFailure > Calm
}

// succeeded counts a successful request. The first one after a failure ends the current gap.
func (e *episode) succeeded(sent time.Duration) {
	if e.recentGood == 0 {
		e.endGap(sent)
	}
	e.recentGood++
}

// endGap ends the current gap at the given time. The episode ends there too, unless more requests fail.
func (e *episode) endGap(to time.Duration) {
	e.Duration = to - e.from
	e.gap.Duration = e.Duration - e.gap.After
	e.gap.AtLeast = e.lastFailed - e.gapFirst
	e.Gap = longer(e.Gap, e.gap)
	e.gap = Gap{}
}

// longer returns the longer gap, or a if both are equally long.
func longer(a, b Gap) Gap {
	if b.Duration > a.Duration {
		return b
	}
	return a
}

// endEpisode adds the episode to the phase in which most of its requests failed. That need not be the phase in which it
// began, because an event at the start of a phase can also fail requests that were sent just before.
func (l *Ledger) endEpisode() {
	e := l.episode
	l.episode = nil
	if e.recentGood == 0 {
		e.Open = true
		e.gap.Open = true
		e.endGap(e.lastFailed)
	}
	byFailures := func(a, b *phase) int { return cmp.Compare(e.failures[a], e.failures[b]) }
	p := slices.MaxFunc(l.phases, byFailures)
	p.Gap = longer(p.Gap, e.Gap)
	if len(p.Episodes) < maxEpisodes {
		p.Episodes = append(p.Episodes, e.Episode)
	}
}

// Reports books all open requests, counting pending ones as lost, and returns the report of every phase. The ledger
// must not be used afterward.
func (l *Ledger) Reports() []Report {
	const afterAllTimeouts = math.MaxInt64
	l.settle(afterAllTimeouts)
	if l.episode != nil {
		l.endEpisode()
	}
	var reports []Report
	for _, p := range l.phases {
		reports = append(reports, p.report())
	}
	return reports
}

// Previous returns the report of the phase that the latest Mark has ended, without waiting for the timeouts of answered
// requests. The result ok is false while one of its requests is pending. An episode ends with that phase.
func (l *Ledger) Previous() (r Report, ok bool) {
	if l.Waiting() {
		return Report{}, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	latest := len(l.phases) - 1
	for l.first < l.phases[latest].first {
		l.book(l.open[0])
		l.open = l.open[1:]
		l.first++
	}
	if l.episode != nil {
		l.endEpisode()
	}
	return l.phases[latest-1].report(), true
}

func (p *phase) report() Report {
	p.Latency = spreadOf(p.latency)
	p.Lateness = spreadOf(p.lateness)
	return p.Report
}
