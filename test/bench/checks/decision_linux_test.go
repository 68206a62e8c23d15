package checkbench

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// BenchmarkDecision measures the time from the failed answer of a real server to the arrival of
// its verdict at the director, while 10,000 other servers are checked. BenchmarkVerdict measures
// the director's part.
func BenchmarkDecision(b *testing.B) {
	testenv.Root(b)
	const (
		others    = 10_000
		watched   = 20
		decisions = 500
	)
	f := newFarm(b, others)
	w := startWeb(b)
	targets := targetsAt(f, "tcp", "", 10*time.Second)
	for i := range watched {
		at := endpointOf(i, w.port)
		targets = append(targets, healthcheck.Target{
			ID:         at.Addr().String(),
			Type:       "http",
			Address:    at,
			Rise:       1,
			Fall:       1,
			Timeout:    time.Second,
			Every:      100 * time.Millisecond,
			EveryDoubt: 100 * time.Millisecond,
			EveryDown:  100 * time.Millisecond,
		})
	}
	awaitUp := startChecker(b).checkAndCount(targets)
	awaitUp(len(targets))
	var took []time.Duration
	for i := range decisions {
		w.fail(addressOf(i % watched))
		awaitUp(len(targets) - 1)
		failedAt := <-w.failed
		took = append(took, time.Since(failedAt))
		w.fail(netip.Addr{}) // all succeed again
		awaitUp(len(targets))
	}
	slices.Sort(took)
	p50 := took[len(took)/2]
	p99 := took[len(took)*99/100]
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(p50.Seconds()*1000, "p50-ms")
	b.ReportMetric(p99.Seconds()*1000, "p99-ms")
}

// web is a web server at every address of this host. It can fail at one of them.
type web struct {
	port   uint16
	failed chan time.Time // the first failed answer after each call of fail

	mu       sync.Mutex
	failing  netip.Addr
	reported bool // the failed answer was sent to failed
}

func startWeb(b *testing.B) *web {
	b.Helper()
	l, err := net.Listen("tcp4", ":0")
	if err != nil {
		b.Fatal(err)
	}
	w := &web{port: portOf(l), failed: make(chan time.Time, 1)}
	server := &http.Server{Handler: w}
	go func() { _ = server.Serve(l) }()
	b.Cleanup(func() { _ = server.Close() })
	return w
}

// fail makes the server at one address fail, and the others succeed.
func (w *web) fail(address netip.Addr) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.failing = address
	w.reported = false
}

func (w *web) ServeHTTP(reply http.ResponseWriter, request *http.Request) {
	local := request.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	at := local.AddrPort().Addr()
	w.mu.Lock()
	defer w.mu.Unlock()
	if at.Unmap() != w.failing {
		return
	}
	if !w.reported {
		w.reported = true
		w.failed <- time.Now()
	}
	reply.WriteHeader(http.StatusServiceUnavailable)
}
