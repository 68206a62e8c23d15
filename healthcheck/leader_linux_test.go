package healthcheck

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestOnlyAnAnswerDemotesALeaderAtOnce(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.assign(target("a", func(t *Target) { t.Leader = true }))
	slow := Result{Outcome: Fail, Reason: ReasonTimeout}
	denied := Result{Outcome: Fail, Reason: ReasonNotLeader, Decided: true}
	steps := []struct {
		result Result
		status Status
		reason Reason
	}{
		{pass, Up, ReasonConnected},
		{slow, Up, ReasonTimeout},
		{denied, Down, ReasonNotLeader},
		{slow, Down, ReasonNotLeader},
		{slow, Down, ReasonNotLeader},
		{slow, Down, ReasonTimeout},
		{denied, Down, ReasonNotLeader},
	}
	for i, step := range steps {
		sim.check("a", step.result)
		v := sim.entries["a"].verdict
		if v.Status != step.status || v.Reason != step.reason {
			t.Errorf("step %d: %s (%s), want %s (%s)", i, v.Status, v.Reason, step.status, step.reason)
		}
	}
}

func TestLeaderIsAskedAtAnyAddressOfThisHost(t *testing.T) {
	testenv.Root(t)
	testenv.Must(t, testenv.SetUp("lo", "198.51.100.77/32"))
	listener, err := net.Listen("tcp", "198.51.100.77:0")
	testenv.Must(t, err)
	handle := func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/yes": // status 200
		case "/no":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/broken":
			w.WriteHeader(http.StatusInternalServerError)
		default:
			w.WriteHeader(http.StatusNotFound)
		}
	}
	server := &http.Server{Handler: http.HandlerFunc(handle)}
	go func() { _ = server.Serve(listener) }()
	defer server.Close()
	const closedPort = 1
	port := uint16(listener.Addr().(*net.TCPAddr).Port)
	tests := []struct {
		kind    string
		options Options
		port    uint16
		leader  bool
		want    Reason
	}{
		{kind: "http", options: `{"path":"/yes"}`, port: port, leader: true, want: ReasonAnswered},
		{kind: "http", options: `{"path":"/no"}`, port: port, leader: true, want: ReasonNotLeader},
		{kind: "http", options: `{"path":"/broken"}`, port: port, leader: true, want: ReasonStatus},
		{kind: "http", options: `{"path":"/typo"}`, port: port, leader: true, want: ReasonStatus},
		{kind: "http", options: `{"path":"/yes"}`, port: port, leader: false, want: ReasonRefused},
		{kind: "http", options: `{"path":"/yes"}`, port: closedPort, leader: true, want: ReasonRefused},
		{kind: "tcp", port: port, leader: true, want: ReasonConnected},
		{kind: "tcp", port: closedPort, leader: true, want: ReasonNotLeader},
	}
	for _, test := range tests {
		asked := target("a", func(t *Target) {
			t.Type = test.kind
			t.Options = test.options
			t.Leader = test.leader
			t.Timeout = testenv.Patience
			t.Address = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), test.port)
		})
		quiet := slog.New(slog.DiscardHandler)
		wantDecided := test.want == ReasonNotLeader
		verify := func(_ Target, r Result, _ time.Duration) {
			if r.Reason != test.want || r.Decided != wantDecided {
				t.Errorf("%+v: %+v", test, r)
			}
		}
		testenv.Must(t, Once(t.Context(), []Target{asked}, quiet, verify))
	}
}

// A replica of Redis answers ROLE with "slave", and keeps the connection open.
func TestDifferentReplyOfAReplicaIsNoTimeout(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	server := &http.Server{Handler: http.NotFoundHandler()}
	go func() { _ = server.Serve(listener) }()
	defer server.Close()
	tests := map[string]Reason{
		"GET / HTTP/1.1\r\nHost: a\r\n\r\n": ReasonNotLeader,
		"GET":                               ReasonTimeout,
	}
	for request, want := range tests {
		asked := target("a", func(t *Target) {
			t.Type = "tcp"
			t.Options = Options(fmt.Sprintf(`{"send_hex":"%x","expect_hex":"%x"}`, request, "master"))
			t.Address = listener.Addr().(*net.TCPAddr).AddrPort()
			t.Leader = true
			t.Timeout = time.Second
		})
		quiet := slog.New(slog.DiscardHandler)
		verify := func(_ Target, r Result, _ time.Duration) {
			if r.Reason != want {
				t.Errorf("%q: %+v, want %s", request, r, want)
			}
		}
		testenv.Must(t, Once(t.Context(), []Target{asked}, quiet, verify))
	}
}
