package report

import (
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/ledger"
)

// Clients contains the measurements of a probe.
type Clients struct {
	// Node is the name of the probe's machine.
	Node    string   `json:"node"`
	Streams []Stream `json:"streams"`
	// Steps counts the connections that were opened for later steps. Each Stream has those from before the fault.
	Steps []Step `json:"steps,omitempty"`
	// OnDirector is set if the probe ran on a node that may take over one of the probed VIPs.
	OnDirector bool `json:"on_director,omitempty"`
	// Blind lists the times in which the probe could not measure, because its process was delayed or its own network
	// failed. Requests that fail in these times do not count.
	Blind []Blind `json:"blind,omitempty"`
	// Untested contains a sentence for each service that the probe could not reach from its machine.
	Untested []string `json:"untested,omitempty"`
}

// Blind is a time in which the probe could not measure.
type Blind struct {
	From time.Time        `json:"from"`
	For  api.Milliseconds `json:"for_ms"`
	Why  string           `json:"why"`
}

func (b Blind) end() time.Time { return b.From.Add(b.For.Duration()) }

// HeldUp is the value of Blind.Why if the probe got no CPU time.
const HeldUp = "its machine was held up"

// Stream holds the results of the requests to one service.
type Stream struct {
	Service  string    `json:"service,omitempty"` // its name in the configuration
	Address  string    `json:"address"`
	Protocol string    `json:"protocol"` // udp, tcp or http
	Rate     int       `json:"rate"`     // requests a second
	From     time.Time `json:"from"`
	To       time.Time `json:"to"`

	// Sent is the sum of the following counters.
	Sent            uint64 `json:"sent"`
	Answered        uint64 `json:"answered"`
	ledger.Failures        // except in blind times
	// Unmeasured counts the requests that failed while the probe could not measure.
	Unmeasured uint64 `json:"unmeasured"`
	// Errors contains one example for each kind of failure.
	Errors []string `json:"errors,omitempty"`

	// Servers lists the servers that answered, if the answers identify them.
	Servers  []Server  `json:"servers,omitempty"`
	Troubles []Trouble `json:"troubles,omitempty"`

	Median api.Milliseconds `json:"median_ms"` // median response time
	P99    api.Milliseconds `json:"p99_ms"`
	Max    api.Milliseconds `json:"max_ms"`
	// Late is the 99th percentile of the probe's own delay when it sent requests.
	Late api.Milliseconds `json:"probe_late_ms"`

	Lasting *Lasting `json:"lasting,omitempty"`
	Picture Picture  `json:"picture"`
}

// Server counts the answers of one server.
type Server struct {
	Name     string `json:"name"`
	Answered uint64 `json:"answered"`
}

// Trouble is a disturbance: failed requests without a longer calm period between them.
type Trouble struct {
	// From is when the probe sent the last good request before the trouble. For is the time from then until the first
	// good request after the trouble.
	From time.Time        `json:"from"`
	For  api.Milliseconds `json:"for_ms"`
	// Outage is the longest time during the trouble without a good request. The real outage was between AtLeast and
	// Outage.
	Outage  api.Milliseconds `json:"outage_ms"`
	AtLeast api.Milliseconds `json:"at_least_ms"`
	Lost    uint64           `json:"lost"` // requests without a good answer
	// Open is set if the trouble lasted until the end of the probe.
	Open bool `json:"open,omitempty"`
}

func (t Trouble) end() time.Time { return t.From.Add(t.For.Duration()) }

// troubles returns the troubles of all streams.
func troubles(streams []Stream) (all []Trouble) {
	for _, s := range streams {
		all = append(all, s.Troubles...)
	}
	return all
}

// Add adds the results of a ledger. For each latency figure, it keeps the larger of the two values.
func (s *Stream) Add(r ledger.Report) {
	s.Sent += r.Sent
	s.Answered += r.Answered
	s.Unmeasured += r.Unsent
	s.Lost += r.Lost
	s.Refused += r.Refused
	s.Reset += r.Reset
	s.Wrong += r.Wrong
	s.Median = max(s.Median, api.MillisecondsOf(r.Latency.Median))
	s.P99 = max(s.P99, api.MillisecondsOf(r.Latency.P99))
	s.Max = max(s.Max, api.MillisecondsOf(r.Latency.Max))
	s.Late = max(s.Late, api.MillisecondsOf(r.Lateness.P99))
	for _, e := range r.Episodes {
		s.Troubles = append(s.Troubles, Trouble{
			From:    e.Start,
			For:     api.MillisecondsOf(e.Duration),
			Lost:    e.Failed(),
			Open:    e.Open,
			Outage:  api.MillisecondsOf(e.Gap.Duration),
			AtLeast: api.MillisecondsOf(e.Gap.AtLeast),
		})
	}
	for _, server := range r.Servers {
		i := slices.IndexFunc(s.Servers, func(known Server) bool {
			return known.Name == server.Name
		})
		if i >= 0 {
			s.Servers[i].Answered += server.Answered
		} else if server.Name != "" {
			s.Servers = append(s.Servers, Server{Name: server.Name, Answered: server.Answered})
		}
	}
}

// Picture counts the requests that were sent in each time step.
type Picture struct {
	From time.Time        `json:"from"`
	Step api.Milliseconds `json:"step_ms"`
	Good []int            `json:"good"`
	Bad  []int            `json:"bad"`
}

// Outage returns the longest outage of any service.
func (c Clients) Outage() (longest api.Milliseconds) {
	for _, t := range troubles(c.Streams) {
		longest = max(longest, t.Outage)
	}
	return longest
}

func (c Clients) sum(of func(Stream) uint64) (sum uint64) {
	for _, s := range c.Streams {
		sum += of(s)
	}
	return sum
}

// Lost returns the number of requests without a good answer.
func (c Clients) Lost() uint64 { return c.sum(Stream.Failed) }

// Sent returns the number of requests.
func (c Clients) Sent() uint64 {
	return c.sum(func(s Stream) uint64 { return s.Sent })
}

// Shift corrects all times for the difference between two clocks.
func (c *Clients) Shift(by time.Duration) {
	for i := range c.Blind {
		c.Blind[i].From = c.Blind[i].From.Add(by)
	}
	for i := range c.Streams {
		s := &c.Streams[i]
		s.From = s.From.Add(by)
		s.To = s.To.Add(by)
		s.Picture.From = s.Picture.From.Add(by)
		for j := range s.Troubles {
			s.Troubles[j].From = s.Troubles[j].From.Add(by)
		}
	}
}

// Cause sums up the blind times with the same reason.
type Cause struct {
	Why          string
	times        int              // how many there were
	all, longest api.Milliseconds // their total duration, and that of the longest one
}

// Text describes how many blind times there were, and how long they took.
func (c Cause) Text() string {
	if c.times == 1 {
		return "for " + Duration(c.all)
	}
	return fmt.Sprintf("during %d periods of up to %s, %s in total", c.times, Duration(c.longest), Duration(c.all))
}

// remedy returns advice for the next drill.
func (c Cause) remedy() string {
	if c.Why == HeldUp {
		return "if this happens again, run the probe on a machine with less load"
	}
	return "if this happens again, repair the network of that machine first"
}

// Blindness groups blind times by their cause.
func Blindness(times []Blind) (causes []Cause) {
	for _, b := range times {
		i := slices.IndexFunc(causes, func(c Cause) bool { return c.Why == b.Why })
		if i < 0 {
			i = len(causes)
			causes = append(causes, Cause{Why: b.Why})
		}
		c := &causes[i]
		c.times++
		c.all += b.For
		c.longest = max(c.longest, b.For)
	}
	return causes
}

// Moments returns the timeline entries that show when requests started to fail and when they succeeded again.
func (c Clients) Moments() []Moment {
	var all []Moment
	for _, s := range c.Streams {
		for _, t := range s.Troubles {
			all = append(all, Moment{
				At:      t.From,
				Node:    c.Node,
				Kind:    Request,
				Subject: s.Address,
				Text:    fmt.Sprintf("Requests to %s start to fail.", s.Address),
			})
			after := Duration(t.Outage)
			if t.partial() {
				after = "a partial outage of " + Duration(t.For)
			}
			if !t.Open {
				all = append(all, Moment{
					At:      t.end(),
					Node:    c.Node,
					Kind:    Request,
					Subject: s.Address,
					Text: fmt.Sprintf("Requests to %s are answered again, after %s and %s.",
						s.Address, after, count(t.Lost, "failure")),
				})
			}
		}
	}
	return all
}
