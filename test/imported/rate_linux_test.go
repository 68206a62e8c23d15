package imported

import (
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// failingServer answers each request with an error, and records when it arrived.
type failingServer struct {
	mu       sync.Mutex
	requests []time.Time
}

func (f *failingServer) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests = append(f.requests, time.Now())
	w.WriteHeader(http.StatusServiceUnavailable)
}

// interval waits for some requests, and returns the median time between them.
func (f *failingServer) interval(t *testing.T) time.Duration {
	const samples = 7
	var gaps []time.Duration
	testenv.Await(t, "health checks", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		for i := len(gaps) + 1; i < len(f.requests); i++ {
			gaps = append(gaps, f.requests[i].Sub(f.requests[i-1]))
		}
		return len(gaps) >= samples
	})
	slices.Sort(gaps)
	return gaps[len(gaps)/2]
}

func TestFailedServerIsCheckedAsOftenAsUnderKeepalived(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	testenv.Program(t, "keepalived", "keepalived")
	for _, times := range []string{"delay_loop 2;delay_before_retry 1", "delay_loop 1;delay_before_retry 3"} {
		t.Run(times, func(t *testing.T) {
			file := withOneService(times + ";real_server " + serverA + " 80 {;HTTP_GET {;url {;path /;};};}")
			theirs := startWithFailingServer(t, keepalivedCommand, theirFile, file)
			ours := startWithFailingServer(t, "haldir run", testsite.ConfigPath, importText(t, file))
			want, got := theirs.interval(t), ours.interval(t)
			if (got - want).Abs() > want/4 {
				t.Errorf("haldir checks a failed server every %v, and keepalived every %v", got, want)
			}
		})
	}
}

// startWithFailingServer starts a daemon with a config at a new site, and returns the web server that it checks.
func startWithFailingServer(t *testing.T, daemon, path, text string) *failingServer {
	s := newSite(t, daemon)
	server := &failingServer{}
	listener := s.servers.Listen(":80")
	go func() { _ = http.Serve(listener, server) }() // until the test closes the listener
	s.director.Write(path, text, 0o600)
	s.daemon.Start()
	return server
}
