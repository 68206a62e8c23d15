package ledger

import (
	"slices"
	"time"
)

// Report holds the results of one stream during one phase.
type Report struct {
	Stream string `json:"stream"` // "udp" or "tcp"
	Phase  string `json:"phase"`
	// From and To are when the first and the last request of the phase were sent.
	From time.Time `json:"from"`
	To   time.Time `json:"to"`

	Sent     uint64 `json:"sent"`
	Answered uint64 `json:"answered"`
	Failures
	Unsent uint64 `json:"unsent"` // the client's own kernel refused to send
	// Skipped counts requests that were never sent, because the client itself was delayed for more than a second.
	Skipped uint64 `json:"skipped"`
	// TooLate counts answers after the timeout. Their requests count as lost.
	TooLate uint64 `json:"too_late"`
	// Duplicates counts further answers to requests that were answered.
	Duplicates uint64 `json:"duplicates"`
	// Reordered counts answers that arrived after the answer to a later request.
	Reordered uint64 `json:"reordered"`

	Servers []Server `json:"servers"` // sorted by name
	// Gap is the longest time without a successful request.
	Gap Gap `json:"gap"`
	// Episodes are the disturbances in order. Each belongs to the phase in which most of its requests failed. Only
	// the first 1000 of a phase are kept.
	Episodes []Episode `json:"episodes,omitempty"`
	Latency  Spread    `json:"latency"`
	// Lateness is how late the client sent its requests.
	Lateness Spread `json:"lateness"`
}

// Failures counts the requests without a good answer.
type Failures struct {
	Lost    uint64 `json:"lost"`    // no answer within the timeout
	Refused uint64 `json:"refused"` // an ICMP error, or a connection refused
	Reset   uint64 `json:"reset"`   // a connection that was opened, then reset or closed without the whole answer
	Wrong   uint64 `json:"wrong"`   // an unexpected answer, such as HTTP status 503
}

// Failed returns the number of these requests.
func (f Failures) Failed() uint64 { return f.Lost + f.Refused + f.Reset + f.Wrong }

// count adds a request with this outcome.
func (f *Failures) count(o Outcome) {
	switch o {
	case Refused:
		f.Refused++
	case Reset:
		f.Reset++
	case Wrong:
		f.Wrong++
	default:
		f.Lost++
	}
}

// Server counts the answers of one server during a phase.
type Server struct {
	Name     string `json:"name"`
	Answered uint64 `json:"answered"`
	// TTLs counts the answers by their time to live. It is empty for TCP, where that is unknown.
	TTLs map[uint8]uint64 `json:"ttls,omitempty"`
}

// Server returns the answers of the server with this name.
func (r Report) Server(name string) Server {
	for _, s := range r.Servers {
		if s.Name == name {
			return s
		}
	}
	return Server{Name: name}
}

// Gap is a period in which every request failed.
type Gap struct {
	// After is the time from the start of its episode to the start of the gap.
	After time.Duration `json:"after_ns,omitempty"`
	// Duration is the time between sending the last successful request before the gap and the first one after it.
	// The outage was not longer than that.
	Duration time.Duration `json:"duration_ns"`
	// AtLeast is the time between the first and the last failed request. The outage was at least that long. If the
	// client is punctual, Duration and AtLeast differ by two request intervals.
	AtLeast time.Duration `json:"at_least_ns"`
	Failed  uint64        `json:"failed"`
	// Open is set if there was no successful request after the gap.
	Open bool `json:"open,omitempty"`
}

// Episode is a disturbance: failed requests without a period of Calm between them.
type Episode struct {
	// Start is when the client sent the last successful request before the episode. If there was none, it is when the
	// client sent the first failed request.
	Start time.Time `json:"start"`
	// Duration is the time from Start to the first successful request after the last failed one.
	Duration time.Duration `json:"duration_ns"`
	Failures
	// Answered counts the successful requests in between.
	Answered uint64 `json:"answered"`
	Gap      Gap    `json:"gap"` // the longest gap of the episode
	Open     bool   `json:"open,omitempty"`
}

// Spread summarizes durations.
type Spread struct {
	Median time.Duration `json:"median_ns"`
	P99    time.Duration `json:"p99_ns"`
	Max    time.Duration `json:"max_ns"`
}

// spreadOf summarizes durations. It sorts its argument.
func spreadOf(all []time.Duration) Spread {
	n := len(all)
	if n == 0 {
		return Spread{}
	}
	slices.Sort(all)
	return Spread{Median: all[n/2], P99: all[n*99/100], Max: all[n-1]}
}

// Tick holds the results of the requests that were sent in one tenth of a second, as known a tenth of a second later.
type Tick struct {
	Stream string    `json:"stream"`
	At     time.Time `json:"at"` // beginning
	Sent   int       `json:"sent"`
	// Answered counts the answers by server.
	Answered map[string]int `json:"answered,omitempty"`
	// Failed counts failed requests. The remaining ones are not answered yet.
	Failed int `json:"failed,omitempty"`
	// Late is the greatest delay of the client itself.
	Late time.Duration `json:"late_ns,omitempty"`
}

// Good returns how many requests of the tick were answered.
func (t Tick) Good() int {
	sum := 0
	for _, n := range t.Answered {
		sum += n
	}
	return sum
}
