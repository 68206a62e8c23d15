package checker

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// httpTarget returns a check of a new web server.
func httpTarget(t *testing.T, id string, handler http.HandlerFunc) healthcheck.Target {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	check := target(id, server.Listener.Addr().(*net.TCPAddr).AddrPort())
	check.Type = "http"
	return check
}

func (r *rig) try(targets ...healthcheck.Target) map[string]healthcheck.Verdict {
	r.t.Helper()
	r.send(KindTrial, Trial{ID: 7, Targets: targets})
	var result TrialResult
	if err := r.next(KindTrialResult).Decode(&result); err != nil || result.ID != 7 {
		r.t.Fatalf("result %+v, %v; want that of trial 7", result, err)
	}
	return result.Verdicts
}

func TestTrialOnlyFailsChecksThatKeepFailing(t *testing.T) {
	r := startChecker(t)
	answers, refuses := servers(t)
	var requests atomic.Int32
	stumbles := httpTarget(t, "stumbles", func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	var attempts atomic.Int32
	flaky := httpTarget(t, "flaky", func(w http.ResponseWriter, _ *http.Request) {
		if attempts.Add(1) <= 2 {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
	flaky.Fall = 3
	invalid := target("invalid", answers)
	invalid.Type = "nonsense"

	got := r.try(target("answers", answers), target("refuses", refuses), stumbles, flaky, invalid)
	want := map[string]healthcheck.Status{
		"answers": healthcheck.Up, "refuses": healthcheck.Down, "stumbles": healthcheck.Up, "invalid": "",
		"flaky": healthcheck.Up,
	}
	for id, status := range want {
		if got[id].Status != status {
			t.Errorf("%s: %+v, want %q", id, got[id], status)
		}
	}
	if running := r.snapshot(); len(running) > 0 {
		t.Errorf("the trial has added targets: %v", running)
	}
}

func TestTrialDoesNotWaitForASlowCheck(t *testing.T) {
	testenv.Long(t)
	r := startChecker(t)
	answers, refuses := servers(t)
	patient := target("patient", refuses)
	patient.Fall = 100
	hangs := httpTarget(t, "hangs", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	hangs.Every = time.Hour
	hangs.Timeout = time.Hour
	got := r.try(hangs, patient, target("answers", answers))
	if len(got) != 2 || got["answers"].Status != healthcheck.Up || got["patient"].Status != healthcheck.Down {
		t.Errorf("verdicts %+v, want only those of the servers that answer or refuse", got)
	}
}
