package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// openServer returns the server of a drill, and the client of a probe that knows its key.
func openServer(t *testing.T) (*Server, Visit) {
	t.Helper()
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	key := NewKey()
	server, err := Open(listener, key)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	return server, Visit{Drill: addressOf(listener.Addr()), Key: key, Say: t.Logf}
}

type visitResult struct {
	clients report.Clients
	err     error
}

// startVisit runs a visit in the background.
func startVisit(ctx context.Context, v Visit) <-chan visitResult {
	done := make(chan visitResult, 1)
	go func() {
		clients, err := v.Run(ctx)
		done <- visitResult{clients, err}
	}()
	return done
}

func TestDrillUsesRemoteProbe(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	probeServer, visit := openServer(t)
	done := startVisit(t.Context(), visit)
	if node, err := probeServer.Arrived(t.Context()); err != nil || node == "" {
		t.Fatalf("a probe on %q arrived, %v", node, err)
	}
	options := Options{Targets: []Target{
		{Service: "web", Address: addressOf(server.Listener.Addr()), Protocol: "http", Rate: 100},
	}}
	if err := probeServer.Start(t.Context(), options); err != nil {
		t.Fatal(err)
	}
	testenv.Await(t, "answers", func() bool { return probeServer.Progress().Answered >= 20 })
	got, clocks, err := probeServer.Stop(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s := got.Streams[0]
	if s.Service != "web" || s.Answered < 20 || s.Failed() != 0 {
		t.Errorf("the drill has the account %+v, want 20 answers at least and no failure", s)
	}
	if len(clocks) != 1 {
		t.Fatalf("clocks are %+v, want one", clocks)
	}
	difference := clocks[0].Ahead.Duration().Abs()
	tolerance := clocks[0].Error.Duration() + time.Millisecond
	if difference > tolerance {
		t.Errorf("clocks on one machine are %+v", clocks)
	}
	end := <-done
	if end.err != nil || end.clients.Sent() != got.Sent() {
		t.Errorf("the probe has %d requests, %v; the drill %d", end.clients.Sent(), end.err, got.Sent())
	}
}

func TestServerReportsProblemOfProbe(t *testing.T) {
	server, visit := openServer(t)
	done := startVisit(t.Context(), visit)
	nobody := netip.MustParseAddrPort("127.0.0.1:1")
	target := Target{Address: nobody, Protocol: "tcp", Rate: 10}
	err := server.Start(t.Context(), Options{Targets: []Target{target}})
	if err == nil || !strings.Contains(err.Error(), "127.0.0.1:1 does not answer the probe: connection refused") {
		t.Errorf("the drill hears %v", err)
	}
	end := <-done
	if end.err == nil {
		t.Error("the probe ends as if all were well")
	}
}

func TestServerGivesUpSilentProbe(t *testing.T) {
	server, visit := openServer(t)
	server.patience = 10 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	done := startVisit(ctx, visit)
	if _, err := server.Arrived(t.Context()); err != nil {
		t.Fatal(err)
	}
	cancel()
	<-done
	testenv.Await(t, "silence", func() bool { return server.Progress().Silent > 2*beatEvery })
	_, _, err := server.Stop(t.Context())
	if err == nil || !strings.Contains(err.Error(), "has been silent for") {
		t.Errorf("the drill ends with %v", err)
	}
}

// The server is closed, as the kernel does when a drill is killed.
func TestVisitEndsWithKilledDrill(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	for _, begun := range []bool{false, true} {
		probeServer, visit := openServer(t)
		met := make(chan struct{})
		visit.Say = func(format string, _ ...any) {
			if strings.Contains(format, "Connected to the drill") {
				close(met)
			}
		}
		done := startVisit(t.Context(), visit)
		<-met
		want := "before it began"
		if begun {
			want = "without the measurements of this probe: connection refused"
			web := Target{Address: addressOf(server.Listener.Addr()), Protocol: "http", Rate: 10}
			options := Options{Targets: []Target{web}}
			if err := probeServer.Start(t.Context(), options); err != nil {
				t.Fatal(err)
			}
		}
		if err := probeServer.Close(); err != nil {
			t.Fatal(err)
		}
		select {
		case end := <-done:
			if end.err == nil || !strings.Contains(end.err.Error(), want) {
				t.Errorf("begun %v: the probe ends with %v, want %q", begun, end.err, want)
			}
		case <-time.After(testenv.Patience):
			t.Fatalf("begun %v: the probe continues", begun)
		}
	}
}

// The server does not answer for a while.
func TestVisitReportsSilentDrill(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	probeServer, visit := openServer(t)
	said := make(chan string, 10)
	visit.Say = func(format string, args ...any) { said <- fmt.Sprintf(format, args...) }
	done := startVisit(t.Context(), visit)
	web := Target{Address: addressOf(server.Listener.Addr()), Protocol: "http", Rate: 10}
	options := Options{Targets: []Target{web}}
	if err := probeServer.Start(t.Context(), options); err != nil {
		t.Fatal(err)
	}
	awaitLine := func(want string) {
		t.Helper()
		limit := time.After(testenv.Patience)
		for {
			select {
			case line := <-said:
				if strings.Contains(line, want) {
					return
				}
			case <-limit:
				t.Fatalf("the probe does not print %q", want)
			}
		}
	}
	probeServer.mu.Lock() // blocks its handlers
	awaitLine("Lost contact with the drill (no answer in time)")
	probeServer.mu.Unlock()
	awaitLine("Reconnected to the drill")
	if _, _, err := probeServer.Stop(t.Context()); err != nil {
		t.Error(err)
	}
	end := <-done
	if end.err != nil {
		t.Error(end.err)
	}
}

func TestServerRequiresKey(t *testing.T) {
	server, visit := openServer(t)
	visit.Key = NewKey()
	_, err := visit.Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "a different key") {
		t.Errorf("a probe with another key ends with %v", err)
	}
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(errors.New("nobody came"))
	_, err = server.Arrived(ctx)
	if err == nil || !strings.Contains(err.Error(), "nobody came") {
		t.Errorf("a probe was reported to the drill: %v", err)
	}
}

func TestServerAcceptsOneProbe(t *testing.T) {
	server, visit := openServer(t)
	ctx, cancel := context.WithCancel(t.Context())
	first := startVisit(ctx, visit)
	if _, err := server.Arrived(t.Context()); err != nil {
		t.Fatal(err)
	}
	_, err := visit.Run(t.Context())
	if err == nil || !strings.Contains(err.Error(), "already has a probe") {
		t.Errorf("a second probe ends with %v", err)
	}
	cancel()
	end := <-first
	if !errors.Is(end.err, context.Canceled) {
		t.Errorf("the first probe ends with %v", end.err)
	}
}

func TestParseKey(t *testing.T) {
	key := NewKey()
	spellings := []string{
		string(key),
		" " + strings.ToUpper(string(key)) + "\n",
		strings.ReplaceAll(string(key), "-", ""),
	}
	for _, typed := range spellings {
		if got, err := ParseKey(typed); got != key || err != nil {
			t.Errorf("%q is read as %q, %v", typed, got, err)
		}
	}
	notKeys := []string{
		"",
		"k3v7",                         // too short
		string(key) + "a",              // too long
		strings.Repeat("1", keyLength), // not in the alphabet
	}
	for _, wrong := range notKeys {
		if _, err := ParseKey(wrong); err == nil {
			t.Errorf("%q is taken for a key", wrong)
		}
	}
}

func TestProbeLearnsTheResultOfTheDrill(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	passed := Conclusion{Result: report.Passed, Reason: "Within the budget."}
	var none Conclusion // a drill can close its server without a result
	for _, want := range []Conclusion{passed, none} {
		var got Conclusion
		probeServer, visit := openServer(t)
		visit.Concluded = func(c Conclusion) { got = c }
		done := startVisit(t.Context(), visit)
		web := Target{Address: addressOf(server.Listener.Addr()), Protocol: "http", Rate: 100}
		options := Options{Targets: []Target{web}}
		testenv.Must(t, probeServer.Start(t.Context(), options))
		_, _, err := probeServer.Stop(t.Context())
		testenv.Must(t, err)
		if want.Result != "" {
			probeServer.Conclude(t.Context(), want)
		} else {
			testenv.Must(t, probeServer.server.Shutdown(t.Context())) // it first answers the pending request
		}
		testenv.Must(t, probeServer.Close())
		end := <-done
		if end.err != nil || got != want {
			t.Errorf("the probe ends with %+v and %v, want %+v", got, end.err, want)
		}
	}
}

func TestProbeThatCannotConnectNamesThePortAndTheFirewall(t *testing.T) {
	server, visit := openServer(t)
	testenv.Must(t, server.Close())
	want := fmt.Sprintf("the node's firewall allows TCP port %d", visit.Drill.Port())
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	visit.Say = func(format string, args ...any) {
		if strings.Contains(fmt.Sprintf(format, args...), want) {
			cancel()
		}
	}
	if _, err := visit.Run(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("the probe has not said %q: %v", want, err)
	}
}
