package healthcheck

import (
	"bytes"
	"net"
	"testing"
)

func TestAgentWords(t *testing.T) {
	const decided, undecided = true, false
	tests := []struct {
		said    string
		outcome Outcome
		share   Share
		decided bool
		reason  Reason
		detail  string
	}{
		{"up\n", Pass, Share{}, decided, ReasonAnswered, "up"},
		{"ready", Pass, Share{}, decided, ReasonAnswered, "ready"},
		{"75%\r\n", Pass, Percent(75), undecided, ReasonAnswered, "75%"},
		{"0%\n", Pass, Percent(0), undecided, ReasonAnswered, "0%"},
		{"UP, 30%\tmaxconn:10\n", Pass, Percent(30), decided, ReasonAnswered, ""},
		{"drain\n", Pass, Percent(0), undecided, ReasonAnswered, "drain"},
		{"drain 50%\n", Pass, Percent(0), undecided, ReasonAnswered, ""},
		{"maint\n", Fail, Share{}, decided, ReasonAgent, "maint"},
		{"maint 50%\n", Fail, Share{}, decided, ReasonAgent, "maint 50%"},
		{"down # disk full, 99%\n", Fail, Share{}, decided, ReasonAgent, "down: disk full, 99%"},
		{"fail#\n", Fail, Share{}, decided, ReasonAgent, "fail"},
		{"stopped\n", Fail, Share{}, decided, ReasonAgent, "stopped"},
		{"up down\n", Fail, Share{}, decided, ReasonAgent, "up down"},
		{"up\ndown\n", Pass, Share{}, decided, ReasonAnswered, "up"},
		{"100000%\n", Pass, Percent(MaxPercent), undecided, ReasonAnswered, ""},
		{"\n", Fail, Share{}, undecided, ReasonMalformed, `""`},
		{"# up\n", Fail, Share{}, undecided, ReasonMalformed, "# up"},
		{"-5%\n", Fail, Share{}, undecided, ReasonMalformed, "-5%"},
		{"9999999999999%\n", Fail, Share{}, undecided, ReasonMalformed, ""},
		{"%\n", Fail, Share{}, undecided, ReasonMalformed, ""},
		{"HTTP/1.1 400 Bad Request\n", Fail, Share{}, undecided, ReasonMalformed, "HTTP"},
	}
	for _, test := range tests {
		got := judgeAgent(test.said)
		wantResult(t, got, test.outcome, test.reason, test.detail)
		if got.Share != test.share || got.Decided != test.decided || got.Warning {
			t.Errorf("%q: %+v, want share %+v, decided %v, no warning", test.said, got, test.share, test.decided)
		}
	}
	got := judgeAgent("50% s:3\n")
	wantResult(t, got, Pass, ReasonUnexpected, "")
	if !got.Warning || got.Share != Percent(50) {
		t.Errorf("with a word that is not understood: %+v, want 50 percent and a warning", got)
	}
}

func TestAgent(t *testing.T) {
	wholeLine := serveTCP(t, says("80%\n"))
	expect(t, Agent{}, wholeLine, Pass, ReasonAnswered, "80%")
	closes := func(conn *net.TCPConn) { _, _ = conn.Write([]byte("drain")) }
	expect(t, Agent{}, serveTCP(t, closes), Pass, ReasonAnswered, "drain")
	asked := func(conn *net.TCPConn) {
		heard := make([]byte, 5)
		n, _ := conn.Read(heard)
		if string(heard[:n]) == "name\n" {
			reply := says("maint\n")
			reply(conn)
		}
	}
	expect(t, Agent{Send: Hex("name\n")}, serveTCP(t, asked), Fail, ReasonAgent, "maint")
	unfinishedLine := serveTCP(t, says("75%"))
	got := probe(t, Agent{}, unfinishedLine, short)
	wantResult(t, got, Fail, ReasonTimeout, "agent's line")
}

func TestAgentSurvivesHostileServers(t *testing.T) { testHostileServers(t, Agent{}) }

func TestADecisionCountsAtOnce(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.assign(target("a"))
	sim.check("a", pass)
	got := sim.checkReported("a", judgeAgent("down"))
	if got.Status != Down || got.Reason != ReasonAgent {
		t.Errorf("after one down of three: %+v, want down", got)
	}
	got = sim.checkReported("a", judgeAgent("50%"))
	if got.Status != Down || got.Rising != 1 {
		t.Errorf("after a line with only a share: %+v, want still down, after one success of two", got)
	}
	got = sim.checkReported("a", judgeAgent("up"))
	if got.Status != Up {
		t.Errorf("after up: %+v, want up", got)
	}
}

func FuzzAgent(f *testing.F) {
	for _, seed := range []string{"up 75%\n", "drain", "down # why\r\n", "maxconn:5,ready\n", "50% x\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, said []byte) {
		r := judgeAgent(string(said))
		conclusive := r.Outcome == Pass || r.Outcome == Fail
		unsafeDetail := len(r.Detail) > 400 || bytes.ContainsAny([]byte(r.Detail), "\n\x1b")
		if !conclusive || r.Share.Percent > MaxPercent || unsafeDetail {
			t.Errorf("result = %+v", r)
		}
	})
}
