package answers

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// The times from the start of one round to the start of the next.
const (
	usualPause = time.Minute
	// faultPause lets the verdict recover soon after a repair.
	faultPause = 15 * time.Second
	// doubtPause spreads the confirmations out, so that proxies which notice a dead backend at different times agree
	// before the last one. It's longer than Timeout, so every node is ready for the next round.
	doubtPause = 5 * time.Second
	// ShortestPause applies if a planned step or another node is waiting.
	ShortestPause = 500 * time.Millisecond
)

// rolloutTime is how long a new certificate may take to reach the other nodes.
const rolloutTime = 2 * time.Minute

// Schedule decides when this node begins a round of requests, and keeps the results. The zero value is ready to use.
type Schedule struct {
	report  Report
	pages   []config.Page
	began   time.Time            // the start of the last round
	next    time.Time            // see Next
	hurried bool                 // the next round is wanted now
	alone   bool                 // no other node took part in the last round
	renewed map[string]time.Time // when each page's certificate was last replaced, by page ID
}

// Report returns what this node's proxy has answered.
func (s *Schedule) Report() Report { return s.report }

// Next returns when to call Advance, or the zero time if there's nothing to schedule.
func (s *Schedule) Next() time.Time { return s.next }

func (s *Schedule) busy() bool { return s.report.Begun != s.report.Finished }

// Configure sets the pages to request.
func (s *Schedule) Configure(now time.Time, pages []config.Page) {
	if !slices.Equal(pages, s.pages) {
		s.pages, s.hurried, s.next = pages, true, now
	}
}

// Hurry asks for fresh results. They're there once the round that it returns, or a later one, has finished.
func (s *Schedule) Hurry(now time.Time) (round int64) {
	if !s.busy() {
		s.hurried, s.next = true, now
	}
	return s.report.Finished + 1
}

// Hear must be called when another node's message has arrived, which may begin a round or cast doubt on the last one.
func (s *Schedule) Hear(now time.Time) {
	if len(s.pages) > 0 {
		s.next = now
	}
}

// Advance begins a round if one is due, and returns its pages. The caller has to request them and call Finish. others
// holds the reports of the other nodes that take part.
func (s *Schedule) Advance(now time.Time, others []Report) []config.Page {
	s.next = time.Time{}
	if s.busy() {
		return nil
	}
	if len(s.pages) == 0 {
		s.report = Report{}
		return nil
	}
	if due := s.began.Add(s.pause(now, others)); now.Before(due) {
		s.next = due
		return nil
	}
	round := s.report.Finished + 1
	for _, other := range others {
		if other.Begun > round { // we've missed rounds, so we can't tell when that one began
			round = other.Begun + 1
		}
	}
	s.report.Begun, s.began, s.hurried = round, now, false
	return s.pages
}

// pause returns the time from the start of the last round to the next.
func (s *Schedule) pause(now time.Time, others []Report) time.Duration {
	isAhead := func(other Report) bool { return other.Begun > s.report.Begun }
	hasCompany := s.alone && len(others) > 0
	if s.hurried || hasCompany || slices.ContainsFunc(others, isAhead) {
		return ShortestPause
	}
	pause := usualPause
	for _, other := range others {
		for _, d := range bothWays(now, s.pages, s.report, other) {
			switch {
			case !d.Confirmed, d.InDoubt():
				pause = min(pause, doubtPause)
			case d.Fault == ServerError, d.Fault == Expired:
				pause = min(pause, faultPause)
			}
		}
	}
	return pause
}

// Finish records the results of the running round. others is as for Advance.
func (s *Schedule) Finish(now time.Time, results []Result, others []Report) {
	s.alone = len(others) == 0
	if s.alone {
		results = nil // a node that we don't hear may use the same round number at another time
	}
	passed := uint64(s.report.Begun - s.report.Finished)
	renewed := make(map[string]time.Time)
	answers := slicesx.Map(s.pages, func(page config.Page) peermsg.Answer {
		a := s.report.answer(page, s.report.Finished)
		a.Page = page.ID
		a.Errors <<= passed
		a.Fine <<= passed
		a.Certificate.Seen <<= passed
		result, _ := slicesx.Find(results, func(r Result) bool { return r.Page == page.ID })
		renewed[page.ID] = s.renewed[page.ID]
		if replaced := record(&a, result); replaced {
			renewed[page.ID] = now
		}
		a.Certificate.Renewed = now.Sub(renewed[page.ID]) < rolloutTime
		return a
	})
	s.report.Finished, s.report.Answers = s.report.Begun, answers
	s.renewed, s.next = renewed, now
}

// record adds the result of the latest round to an answer, and reports whether it has replaced the certificate.
func record(a *peermsg.Answer, r Result) (replaced bool) {
	switch {
	case r.Status == 0:
		return false
	case r.Status >= 500:
		a.Errors |= 1
		a.ErrorStatus = r.Status
	default:
		a.Fine |= 1
		a.FineStatus = r.Status
	}
	if r.Certificate == (peermsg.Certificate{}) {
		return false
	}
	last := a.Certificate
	a.Certificate = r.Certificate
	if last.Expires == r.Certificate.Expires && last.Names == r.Certificate.Names {
		a.Certificate.Seen = last.Seen | 1
		return false
	}
	a.Certificate.Seen = 1
	return last.Seen != 0
}
