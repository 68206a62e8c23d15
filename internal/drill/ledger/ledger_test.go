package ledger

import (
	"strings"
	"testing"
	"time"
)

const ms = time.Millisecond

var begin = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// Arguments of Sent and Done.
const (
	onTime      = 0
	noneSkipped = 0
	noServer    = ""
	noTTL       = 0
)

// playScript records one request each millisecond, with the outcomes in script: answered by server a or b,
// unanswered (.), refused (r), reset (x) or not sent (u). A space is a millisecond without a request.
func playScript(l *Ledger, script string) {
	at := time.Duration(0)
	for _, c := range script {
		if c != ' ' {
			seq := l.Sent(at, onTime, noneSkipped)
			switch c {
			case '.': // stays pending
			case 'r':
				l.Done(seq, at+ms, Refused, noServer, noTTL)
			case 'x':
				l.Done(seq, at+ms, Reset, noServer, noTTL)
			case 'u':
				l.Done(seq, at, Unsent, noServer, noTTL)
			default:
				l.Done(seq, at+ms/2, Answered, string(c), 63)
			}
		}
		at += ms
	}
}

func onlyReport(t *testing.T, l *Ledger) Report {
	t.Helper()
	reports := l.Reports()
	if len(reports) != 1 {
		t.Fatalf("reports = %+v, want one", reports)
	}
	return reports[0]
}

func TestEveryRequestIsAccountedFor(t *testing.T) {
	l := New("udp", begin, time.Second)
	playScript(l, "aabb.rxu")
	r := onlyReport(t, l)
	want := Report{
		Sent:     8,
		Answered: 4,
		Failures: Failures{Lost: 1, Refused: 1, Reset: 1},
		Unsent:   1,
	}
	got := Report{Sent: r.Sent, Answered: r.Answered, Failures: r.Failures, Unsent: r.Unsent}
	sameCounts := got.Sent == want.Sent && got.Answered == want.Answered && got.Unsent == want.Unsent
	if !sameCounts || got.Failures != want.Failures {
		t.Errorf("account = %+v, want %+v", got, want)
	}
	if r.Failed() != 3 {
		t.Errorf("failed = %d, want 3: what the client could not send is not the cluster's", r.Failed())
	}
	a := r.Server("a")
	b := r.Server("b")
	if a.Answered != 2 || b.Answered != 2 || a.TTLs[63] != 2 {
		t.Errorf("servers = %+v, want a and b with 2 each", r.Servers)
	}
	if r.Latency.Max != ms/2 {
		t.Errorf("latency = %+v, want a maximum of 500µs", r.Latency)
	}
	if !r.From.Equal(begin) || !r.To.Equal(begin.Add(7*ms)) {
		t.Errorf("from, to = %v, %v, want the first and the last request", r.From, r.To)
	}
}

func TestAGapIsBetweenTheGoodRequestsAroundIt(t *testing.T) {
	tests := []struct {
		name, script string
		want         Gap
	}{
		{"none", "aaaa", Gap{}},
		{"one loss", "aa.aa", Gap{Duration: 2 * ms, Failed: 1}},
		{"several", "aa...ra", Gap{Duration: 5 * ms, AtLeast: 3 * ms, Failed: 4}},
		{"the longest of two", "a.a..a.a", Gap{After: 2 * ms, Duration: 3 * ms, AtLeast: ms, Failed: 2}},
		{"another server answers in between", "a.b.a", Gap{Duration: 2 * ms, Failed: 1}},
		{"from the start", "...a", Gap{Duration: 3 * ms, AtLeast: 2 * ms, Failed: 3}},
		{"open at the end", "a...", Gap{Duration: 3 * ms, AtLeast: 2 * ms, Failed: 3, Open: true}},
		// A pause of the client is not an outage. A pause within an outage makes its length uncertain.
		{"a stall of the client", "aa         aa", Gap{}},
		{"a stall within", "a.         .a", Gap{Duration: 12 * ms, AtLeast: 10 * ms, Failed: 2}},
		{"a stall at the edge", "a         .a", Gap{Duration: 11 * ms, Failed: 1}},
		{"what was not sent does not end it", "a.u.a", Gap{Duration: 4 * ms, AtLeast: 2 * ms, Failed: 2}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			l := New("udp", begin, time.Second)
			playScript(l, test.script)
			if got := onlyReport(t, l).Gap; got != test.want {
				t.Errorf("gap of %q = %+v, want %+v", test.script, got, test.want)
			}
		})
	}
}

func TestAnEpisodeLastsUntilCalm(t *testing.T) {
	l := New("udp", begin, time.Second)
	// Half of the requests fail for 20 ms. After 400 ms without failures, one more fails.
	halfFailing := strings.Repeat(".b", 10)
	calm := strings.Repeat("b", 400)
	playScript(l, "aaaa"+halfFailing+calm+".b")
	r := onlyReport(t, l)
	if len(r.Episodes) != 2 {
		t.Fatalf("episodes = %+v, want 2", r.Episodes)
	}
	first := r.Episodes[0]
	second := r.Episodes[1]
	rightPeriod := first.Start.Equal(begin.Add(3*ms)) && first.Duration == 20*ms
	if !rightPeriod || first.Open {
		t.Errorf("first = %+v, want it to end 20 ms after the last good request", first)
	}
	if first.Lost != 10 || first.Answered != 9 {
		t.Errorf("first = %+v, want 10 lost, 9 answered between", first)
	}
	if first.Gap.Duration != 2*ms {
		t.Errorf("gap of the first = %+v, want 2 ms: every other request went well", first.Gap)
	}
	if second.Failed() != 1 || second.Duration != 2*ms {
		t.Errorf("second = %+v, want one loss in 2 ms", second)
	}
}

func TestSkippedRequestsCountInThePhaseOfTheNextRequest(t *testing.T) {
	l := New("udp", begin, time.Second)
	l.Sent(0, onTime, noneSkipped)
	l.Mark("fault")
	const skipped = 2000
	l.Sent(2*time.Second, 2*time.Second, skipped)

	reports := l.Reports()
	if reports[0].Skipped != 0 || reports[1].Skipped != skipped {
		t.Errorf("%d skipped before the fault and %d during it, want 0 and %d",
			reports[0].Skipped, reports[1].Skipped, skipped)
	}
}

func TestPhasesDivideTheRequests(t *testing.T) {
	l := New("udp", begin, time.Second)
	for i := range 30 {
		if i == 10 {
			l.Mark("fault")
		}
		if i == 20 {
			l.Mark("after")
		}
		at := time.Duration(i) * ms
		seq := l.Sent(at, onTime, noneSkipped)
		inOutage := i >= 8 && i < 22
		if !inOutage {
			l.Done(seq, at, Answered, "a", noTTL)
		}
	}
	l.Mark("empty")
	reports := l.Reports()
	type counts struct {
		phase                string
		sent, answered, lost uint64
	}
	want := []counts{
		{phase: "start", sent: 10, answered: 8, lost: 2},
		{phase: "fault", sent: 10, lost: 10},
		{phase: "after", sent: 10, answered: 8, lost: 2},
		{phase: "empty"},
	}
	if len(reports) != len(want) {
		t.Fatalf("reports = %+v, want %d", reports, len(want))
	}
	for i, w := range want {
		r := reports[i]
		got := counts{r.Phase, r.Sent, r.Answered, r.Lost}
		if got != w {
			t.Errorf("report %d = %+v, want %+v", i, got, w)
		}
	}
	// The whole outage belongs to the phase with most of its failures.
	if got := reports[1].Gap; got.Duration != 15*ms || got.Failed != 14 {
		t.Errorf("gap = %+v, want the whole 15 ms", got)
	}
	before := len(reports[0].Episodes)
	after := len(reports[2].Episodes)
	if before != 0 || after != 0 {
		t.Errorf("episodes before and after = %d, %d, want none of their own", before, after)
	}
}

func TestLateAndDuplicateAnswersAreCounted(t *testing.T) {
	l := New("udp", begin, 10*ms)
	a := l.Sent(0, onTime, noneSkipped)
	b := l.Sent(ms, onTime, noneSkipped)
	c := l.Sent(2*ms, onTime, noneSkipped)
	l.Done(b, 3*ms, Answered, "x", noTTL)
	l.Done(a, 4*ms, Answered, "x", noTTL) // arrives after the answer to a later request
	l.Done(c, 13*ms, Answered, "x", noTTL)
	l.Mark("next")
	l.Sent(20*ms, onTime, noneSkipped)
	l.Ticks(40 * ms)
	l.Done(c, 41*ms, Answered, "x", noTTL)
	l.Done(99, 41*ms, Answered, "x", noTTL) // an unknown request
	l.Surplus(a, Answered)
	l.Surplus(c, Pending)
	l.Surplus(c, Pending)
	r := l.Reports()[0]
	if r.Answered != 2 || r.Lost != 1 {
		t.Errorf("first phase = %+v, want 2 answered, 1 lost", r)
	}
	if r.Duplicates != 1 || r.TooLate != 2 {
		t.Errorf("first phase = %+v, want 1 duplicate, 2 too late", r)
	}
	if r.Reordered != 1 {
		t.Errorf("reordered = %d, want 1", r.Reordered)
	}
}

func TestLedgerForgetsCompletedRequests(t *testing.T) {
	l := New("udp", begin, 10*ms)
	for i := range 10_000 {
		at := time.Duration(i) * ms
		seq := l.Sent(at, onTime, noneSkipped)
		l.Done(seq, at, Answered, "a", noTTL)
		l.Ticks(at)
		if len(l.open) > 11 {
			t.Fatalf("%d requests are kept, want those of the last 10 ms", len(l.open))
		}
	}
	if r := onlyReport(t, l); r.Answered != 10_000 {
		t.Errorf("answered = %d, want all", r.Answered)
	}
}

func TestTicksReportEachTenthOfASecondOnce(t *testing.T) {
	l := New("udp", begin, time.Second)
	x := l.Sent(10*ms, ms, noneSkipped)
	y := l.Sent(20*ms, 3*ms, noneSkipped)
	z := l.Sent(110*ms, onTime, noneSkipped)
	l.Done(x, 11*ms, Answered, "a", noTTL)
	l.Done(y, 21*ms, Refused, noServer, noTTL)
	if got := l.Ticks(199 * ms); len(got) != 0 {
		t.Errorf("ticks at 199 ms = %+v, want none yet", got)
	}
	l.Done(z, 150*ms, Answered, "b", noTTL)
	got := l.Ticks(350 * ms)
	if len(got) != 2 {
		t.Fatalf("ticks at 350 ms = %+v, want two", got)
	}
	a := got[0]
	if !a.At.Equal(begin) || a.Late != 3*ms {
		t.Errorf("first = %+v, want it at the beginning, 3 ms late", a)
	}
	if a.Sent != 2 || a.Failed != 1 {
		t.Errorf("first = %+v, want 2 sent, 1 failed", a)
	}
	if a.Good() != 1 || a.Answered["a"] != 1 {
		t.Errorf("first = %+v, want one answer, by a", a)
	}
	b := got[1]
	if !b.At.Equal(begin.Add(100 * ms)) {
		t.Errorf("second = %+v, want it at 100 ms", b)
	}
	if b.Sent != 1 || b.Answered["b"] != 1 {
		t.Errorf("second = %+v, want one request, answered by b", b)
	}
	// Later ticks must not contain old values.
	for i := range 100 {
		now := 400*ms + time.Duration(i)*100*ms
		for _, tick := range l.Ticks(now) {
			if tick.Sent != 0 || tick.Good() != 0 || tick.Failed != 0 {
				t.Errorf("tick %v = %+v, want empty", tick.At, tick)
			}
		}
	}
}

func TestSpreadOfDurations(t *testing.T) {
	var all []time.Duration
	for i := range 10_000 {
		descending := time.Duration(10_000-i) * time.Microsecond
		all = append(all, descending)
	}
	want := Spread{Median: 5001 * time.Microsecond, P99: 9901 * time.Microsecond, Max: 10 * ms}
	if got := spreadOf(all); got != want {
		t.Errorf("spread = %+v, want %+v", got, want)
	}
	if got := spreadOf(nil); got != (Spread{}) {
		t.Errorf("spread of nothing = %+v", got)
	}
}

func TestPreviousPhaseIsReportedOnceNothingIsPending(t *testing.T) {
	l := New("udp", begin, time.Second)
	playScript(l, "aa..aa")
	l.Mark("next")
	l.Sent(6*ms, onTime, noneSkipped)
	if r, ok := l.Previous(); ok {
		t.Fatalf("report %+v, although two answers may still arrive", r)
	}
	l.Ticks(time.Second + 4*ms)
	r, ok := l.Previous()
	if !ok || r.Sent != 6 || r.Lost != 2 || r.Gap.Duration != 3*ms {
		t.Errorf("report %+v, %v; want 2 of 6 requests lost in 3 ms", r, ok)
	}
	if next := l.Reports()[1]; next.Sent != 1 {
		t.Errorf("the next phase has %d requests, want 1", next.Sent)
	}
}
