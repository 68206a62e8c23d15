package probe

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/ledger"
)

const ms = time.Millisecond

var begin = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

// scriptedLog returns a log of one request each millisecond, with the outcomes in script: answered (a),
// unanswered (.), a wrong answer (w) or not sent (u).
func scriptedLog(script string) *requestLog {
	l := &requestLog{}
	for i, c := range script {
		at := time.Duration(i) * ms
		r := record{sent: at, done: at + ms/2}
		switch c {
		case 'a':
			r.outcome = ledger.Answered
			r.server = l.server("rs1")
		case 'w':
			r.outcome = ledger.Wrong
		case 'u':
			r.outcome = ledger.Unsent
		}
		l.records = append(l.records, r)
	}
	return l
}

// answered returns the script of n requests that are answered.
func answered(n int) string { return strings.Repeat("a", n) }

// unanswered returns the script of n requests that get no answer.
func unanswered(n int) string { return strings.Repeat(".", n) }

func TestResultsIgnoresFailuresInBlindTimes(t *testing.T) {
	script := answered(100) + unanswered(50) + answered(100) + "w" + answered(99) + "u"
	tests := []struct {
		name                    string
		blind                   []blindPeriod
		lost, wrong, unmeasured uint64
		troubles                int
	}{
		{name: "it saw everything", lost: 50, wrong: 1, unmeasured: 1, troubles: 1},
		{
			name:       "it was held up at first",
			blind:      []blindPeriod{{from: 0, to: 90 * ms}},
			lost:       50,
			wrong:      1,
			unmeasured: 1,
			troubles:   1,
		},
		{
			name:       "it was held up at the end of the outage",
			blind:      []blindPeriod{{from: 140 * ms, to: 200 * ms}},
			lost:       20,
			wrong:      1,
			unmeasured: 31,
			troubles:   1,
		},
		{
			name:       "its network was gone before",
			blind:      []blindPeriod{{from: 80 * ms, to: 110 * ms, network: true}},
			lost:       0,
			wrong:      1,
			unmeasured: 51,
			troubles:   1,
		},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			s := scriptedLog(script).results(Target{}, begin, c.blind)
			if s.Lost != c.lost || s.Wrong != c.wrong {
				t.Errorf("%d are lost and %d wrong, want %d and %d", s.Lost, s.Wrong, c.lost, c.wrong)
			}
			if s.Unmeasured != c.unmeasured {
				t.Errorf("%d are unmeasured, want %d", s.Unmeasured, c.unmeasured)
			}
			if sum := s.Answered + s.Failed() + s.Unmeasured; sum != s.Sent {
				t.Errorf("the outcomes add up to %d, but %d requests were sent", sum, s.Sent)
			}
			if len(s.Troubles) != c.troubles {
				t.Errorf("troubles are %+v, want %d", s.Troubles, c.troubles)
			}
			good, bad := 0, 0
			for i := range s.Picture.Good {
				good += s.Picture.Good[i]
				bad += s.Picture.Bad[i]
			}
			if uint64(good) != s.Answered || uint64(bad) != s.Failed() {
				t.Errorf("the picture has %d good and %d bad, the account %d and %d", good, bad, s.Answered, s.Failed())
			}
		})
	}
}

func TestIsolated(t *testing.T) {
	longOutage := answered(100) + unanswered(400) + answered(100)
	logs := []*requestLog{scriptedLog(longOutage), scriptedLog(longOutage)}
	tests := []struct {
		name      string
		exchanges []span
		want      int
	}{
		{"the drill answered meanwhile", []span{{50 * ms, 51 * ms}, {300 * ms, 301 * ms}}, 0},
		{"it did not", []span{{50 * ms, 51 * ms}, {110 * ms, 520 * ms}}, 1},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			if got := isolated(logs, c.exchanges); len(got) != c.want {
				t.Errorf("the network was gone %+v, want %d times", got, c.want)
			}
		})
	}
	shortOutage := answered(100) + unanswered(100) + answered(100)
	short := []*requestLog{scriptedLog(shortOutage)}
	if got := isolated(short, []span{{0, ms}}); len(got) != 0 {
		t.Errorf("a time in which the drill need not have answered counts: %+v", got)
	}
}

func TestAnswers(t *testing.T) {
	page := "HTTP/1.1 200 OK\r\nX-Served-By: rs1\r\n\r\nhello\n"
	tests := []struct {
		name   string
		target Target
		answer string
		last   bool
		want   judgement
	}{
		{
			name:   "a page",
			target: Target{Protocol: "http"},
			answer: page,
			last:   false,
			want:   judgement{final: true},
		},
		{
			name:   "half a head",
			target: Target{Protocol: "http"},
			answer: page[:20],
			last:   false,
			want:   judgement{},
		},
		{
			name:   "half a head at the end",
			target: Target{Protocol: "http"},
			answer: page[:20],
			last:   true,
			want:   judgement{final: true, wrong: "the answer is not HTTP"},
		},
		{
			name:   "who by a header",
			target: Target{Protocol: "http", Who: "x-served-by"},
			answer: page,
			last:   false,
			want:   judgement{final: true, who: "rs1"},
		},
		{
			name:   "who by the body",
			target: Target{Protocol: "http", Who: "line"},
			answer: page,
			last:   false,
			want:   judgement{final: true, who: "hello"},
		},
		{
			name:   "a body that follows",
			target: Target{Protocol: "http", Who: "line"},
			answer: page[:len(page)-3],
			last:   false,
			want:   judgement{},
		},
		{
			name:   "not found",
			target: Target{Protocol: "http"},
			answer: "HTTP/1.1 404 Not Found\r\n\r\n",
			last:   false,
			want:   judgement{final: true},
		},
		{
			name:   "not the status",
			target: Target{Protocol: "http", Status: 200},
			answer: "HTTP/1.1 404 Not Found\r\n\r\n",
			last:   false,
			want:   judgement{final: true, wrong: "HTTP status 404"},
		},
		{
			name:   "overloaded",
			target: Target{Protocol: "http"},
			answer: "HTTP/1.1 503 Busy\r\n\r\n",
			last:   false,
			want:   judgement{final: true, wrong: "HTTP status 503"},
		},
		{
			name:   "another page",
			target: Target{Protocol: "http", Expect: []byte("bye")},
			answer: page,
			last:   true,
			want:   judgement{final: true, wrong: `HTTP status 200 without "bye"`},
		},
		{
			name:   "no HTTP",
			target: Target{Protocol: "http"},
			answer: "220 mail\r\n\r\n",
			last:   false,
			want:   judgement{final: true, wrong: "the answer is not HTTP"},
		},
		{
			name:   "a greeting",
			target: Target{Protocol: "tcp", Expect: []byte("220")},
			answer: "220 mail\r\n",
			last:   false,
			want:   judgement{final: true},
		},
		{
			name:   "another greeting",
			target: Target{Protocol: "tcp", Expect: []byte("220")},
			answer: "500 busy\r\n",
			last:   false,
			want:   judgement{},
		},
		{
			name:   "another greeting and the end",
			target: Target{Protocol: "tcp", Expect: []byte("220")},
			answer: "500 busy\r\n",
			last:   true,
			want:   judgement{final: true, wrong: `the answer "500 busy" does not contain "220"`},
		},
		{
			name:   "a datagram",
			target: Target{Protocol: "udp", Who: "line"},
			answer: "rs2",
			last:   true,
			want:   judgement{final: true, who: "rs2"},
		},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			if got := c.target.judge([]byte(c.answer), c.last); got != c.want {
				t.Errorf("%q is judged %+v, want %+v", c.answer, got, c.want)
			}
		})
	}
}

func TestNumberOfServerNamesIsLimited(t *testing.T) {
	l := &requestLog{}
	for i := range 1000 {
		server := l.server(strconv.Itoa(i))
		l.records = append(l.records, record{outcome: ledger.Answered, server: server})
	}
	s := l.results(Target{}, begin, nil)
	if len(s.Servers) != maxServers+1 || s.Answered != 1000 {
		t.Errorf("%d servers for %d answers, want %d for 1000", len(s.Servers), s.Answered, maxServers+1)
	}
}
