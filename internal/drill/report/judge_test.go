package report

import (
	"testing"
	"time"
)

var start = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

// good is the report of a drill without any failure.
func good() Report {
	return Report{
		Fault:  Fault{Name: "handover", At: start.Add(5 * time.Second), Restored: start.Add(10 * time.Second)},
		Budget: Budget{MaxOutage: 400, MaxLost: 10},
		After:  []State{{Node: "lvs1", Well: true}, {Node: "lvs2", Well: true}},
		Clients: &Clients{Streams: []Stream{{
			Address: "192.0.2.100:80", From: start, To: start.Add(15 * time.Second), Sent: 15000, Answered: 15000,
			Lasting: &Lasting{Opened: 10, Kept: 10},
		}}},
	}
}

// blind returns the report of a drill that clients must not notice, whose probe was blind for a while.
func blind(at time.Duration, why string) func(*Report) {
	return func(r *Report) {
		r.Clients.Blind = []Blind{{From: start.Add(at), For: 120, Why: why}}
		r.Budget = Budget{}
	}
}

func TestJudge(t *testing.T) {
	const heldUp = "Repeat the drill; if this happens again, run the probe on a machine with less load."
	for _, c := range []struct {
		name   string
		change func(*Report)
		want   Result
		reason string
	}{
		{"all answered", func(*Report) {}, Passed, "All 15000 requests were answered."},
		{"within the budget", func(r *Report) {
			r.Clients.Streams[0].Lost = 10
			r.Clients.Streams[0].Troubles = []Trouble{{Outage: 12}}
		}, Passed, "Clients got no answer for 12 ms, within the budget of 400 ms and 10 lost requests."},
		{"an outage that is too long", func(r *Report) {
			r.Clients.Streams[0].Troubles = []Trouble{{Outage: 3}, {Outage: 401}}
		}, Failed, "Clients got no answer for 401 ms, but the budget is 400 ms."},
		{"too many requests lost", func(r *Report) {
			s := &r.Clients.Streams[0]
			s.Lost = 8
			s.Refused = 1
			s.Reset = 1
			s.Wrong = 1
		}, Failed, "11 of 15000 requests got no good answer, but the budget is 10."},
		{"a lasting connection that broke", func(r *Report) { r.Clients.Streams[0].Lasting.Broken = 1 },
			Failed, "1 open connection broke, but none may break."},
		{"the same, announced", func(r *Report) {
			r.Clients.Streams[0].Lasting.Broken = 1
			r.Announced.Breaks = true
		}, Passed, "All 15000 requests were answered."},
		{"a pair that is not well afterwards", func(r *Report) {
			r.After[1] = State{Node: "lvs2", Verdict: "Not redundant: lvs1 is silent."}
		}, Failed, "After the drill, lvs2 reports: Not redundant: lvs1 is silent."},
		{"a probe that was held up at the fault", blind(5*time.Second, HeldUp), NotMeasured,
			"The probe could not measure for 120 ms: its machine was held up. " + heldUp},
		{"the same within the budget", func(r *Report) {
			blind(5*time.Second, HeldUp)(r)
			r.Budget.MaxOutage = 120
		}, Passed, "All 15000 requests were answered."},
		{"the same while nothing changed", blind(8*time.Second, HeldUp), Passed, "All 15000 requests were answered."},
		{"the same with a request that failed", func(r *Report) {
			blind(8*time.Second, HeldUp)(r)
			r.Clients.Streams[0].Unmeasured = 1
		}, NotMeasured, "The probe could not measure for 120 ms: its machine was held up. " + heldUp},
		{"the same while a node became master", func(r *Report) {
			blind(8*time.Second, HeldUp)(r)
			r.Timeline = []Moment{{At: start.Add(8 * time.Second), Node: "lvs2", Kind: Role, To: "master"}}
		}, NotMeasured, "The probe could not measure for 120 ms: its machine was held up. " + heldUp},
		{"a probe without a network", blind(8*time.Second, "its interface eth0 was down"), NotMeasured,
			"The probe could not measure for 120 ms: its interface eth0 was down. Repeat the drill; if this happens again, repair the network of that machine first."},
		{"a probe that was blind before the fault", blind(0, HeldUp), Passed, "All 15000 requests were answered."},
		{"a probe that was blind twice", func(r *Report) {
			blind(5500*time.Millisecond, HeldUp)(r)
			r.Clients.Blind = append(r.Clients.Blind, r.Clients.Blind...)
		}, NotMeasured,
			"The probe could not measure during 2 periods of up to 120 ms, 240 ms in total: its machine was held up. " + heldUp},
		{"a failure beside a blind time", func(r *Report) {
			r.Clients.Blind = []Blind{{From: start.Add(6 * time.Second), For: 120, Why: "its machine was held up"}}
			r.Clients.Streams[0].Lost = 11
		}, Failed, "11 of 15000 requests got no good answer, but the budget is 10."},
		{"requests that could not be measured", func(r *Report) { r.Clients.Streams[0].Unmeasured = 2 },
			NotMeasured, "2 requests could not be measured."},
		{"a service that never answered", func(r *Report) { r.Clients.Streams[0].Answered = 0 },
			NotMeasured, "The probe never got an answer from 192.0.2.100:80."},
		{"no request", func(r *Report) { r.Clients.Streams = nil }, NotMeasured, "The probe sent no requests."},
		{"no probe", func(r *Report) { r.Clients = nil }, NotMeasured, "No probe took part."},
		{"no fault", func(r *Report) { r.Fault.At = time.Time{} }, NotMeasured, "The fault was not caused."},
		{"a probe that came late", func(r *Report) { r.Clients.Streams[0].From = start.Add(6 * time.Second) },
			NotMeasured, "The probe started after the fault."},
		{"a probe that left early", func(r *Report) { r.Clients.Streams[0].To = start.Add(9 * time.Second) },
			NotMeasured, "The probe ended before the drill."},
		{"an unknown state afterwards", func(r *Report) { r.After = nil },
			NotMeasured, "The state of the pair after the drill is unknown."},
		{"an interruption", func(r *Report) { r.Interrupted = "lvs2 went away by itself." },
			NotMeasured, "lvs2 went away by itself."},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := good()
			c.change(&r)
			if got, reason := r.Judge(); got != c.want || reason != c.reason {
				t.Errorf("it is judged %q, %q\nwant %q, %q", got, reason, c.want, c.reason)
			}
		})
	}
}
