package probe

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func addressOf(a net.Addr) netip.AddrPort { return netip.MustParseAddrPort(a.String()) }

// measure probes a target while fn runs, and returns its results. An answer that takes longer than timeout counts as
// lost.
func measure(t *testing.T, target Target, timeout time.Duration, fn func(p Prober)) report.Stream {
	t.Helper()
	target.Rate = 200
	p := newLocal(nil)
	p.maxDelay = testenv.Patience // ignore delays by other programs on this machine
	if err := p.Start(t.Context(), Options{Targets: []Target{target}, Timeout: timeout}); err != nil {
		t.Fatal(err)
	}
	fn(p)
	c, _, err := p.Stop(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s := c.Streams[0]
	accounted := s.Answered + s.Failed() + s.Unmeasured
	if s.Sent != accounted {
		t.Errorf("%d requests were sent, the account has %d answered, %d failed and %d unmeasured",
			s.Sent, s.Answered, s.Failed(), s.Unmeasured)
	}
	// A busy machine delays some answers, but not most of them.
	median := s.Median.Duration()
	if s.Answered >= 20 && median > 200*time.Millisecond {
		t.Errorf("half of the %d answers took longer than %v", s.Answered, median)
	}
	return s
}

func TestFailedStartLeavesNoDescriptorOpen(t *testing.T) {
	testenv.Root(t)
	testenv.Must(t, testenv.SetUp("lo", "192.0.2.1/32"))
	before := openDescriptors(t)
	options := Options{Targets: []Target{
		{Address: netip.MustParseAddrPort("127.0.0.1:80"), Protocol: "tcp", Rate: 1},
		{Address: netip.MustParseAddrPort("192.0.2.1:80"), Protocol: "tcp", Rate: 1},
	}}
	err := newLocal(nil).Start(t.Context(), options)
	if err == nil || !strings.Contains(err.Error(), "this machine has 192.0.2.1 itself") {
		t.Errorf("Start = %v, want an error about the second target", err)
	}
	// Descriptors of earlier tests may close in the meantime, so their number proves nothing.
	for number, target := range openDescriptors(t) {
		if before[number] != target {
			t.Errorf("descriptor %s is still open: %s", number, target)
		}
	}
}

// openDescriptors returns the target of each descriptor of this process.
func openDescriptors(t *testing.T) map[string]string {
	t.Helper()
	files, err := os.ReadDir("/proc/self/fd")
	testenv.Must(t, err)
	targets := make(map[string]string)
	for _, file := range files {
		if target, err := os.Readlink("/proc/self/fd/" + file.Name()); err == nil {
			targets[file.Name()] = target
		}
	}
	return targets
}

func TestLocalMeasuresHTTP(t *testing.T) {
	var broken atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Served-By", "rs1")
		if broken.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	target := Target{
		Address:  addressOf(server.Listener.Addr()),
		Protocol: "http",
		Who:      "X-Served-By",
		Lasting:  3,
	}
	s := measure(t, target, testenv.Patience, func(p Prober) {
		testenv.Await(t, "answers", func() bool { return p.Progress().Answered >= 20 })
		broken.Store(true)
		testenv.Await(t, "wrong answers", func() bool { return p.Progress().Failed >= 5 })
		broken.Store(false)
		good := p.Progress().Answered
		testenv.Await(t, "answers again", func() bool { return p.Progress().Answered >= good+20 })
	})
	if s.Wrong < 5 {
		t.Errorf("%d answers are wrong, want 5 at least", s.Wrong)
	}
	if len(s.Troubles) == 0 || s.Troubles[0].Outage <= 0 {
		t.Errorf("troubles are %+v, want one with an outage", s.Troubles)
	}
	if len(s.Errors) != 1 || s.Errors[0] != "HTTP status 503" {
		t.Errorf("errors are %q, want the status", s.Errors)
	}
	wantServers := []report.Server{{Name: "rs1", Answered: s.Answered}}
	if !slices.Equal(s.Servers, wantServers) {
		t.Errorf("servers are %+v, want rs1 with all %d", s.Servers, s.Answered)
	}
	l := s.Lasting
	if l.Opened != 3 || l.Kept != 3 || l.Broken != 0 {
		t.Errorf("lasting connections: %+v, want 3 that were kept", *s.Lasting)
	}
}

// The other director may have its own web server without the page.
func TestChangedHTTPStatusIsWrongAnswer(t *testing.T) {
	var missing atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if missing.Load() {
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	target := Target{Address: addressOf(server.Listener.Addr()), Protocol: "http"}
	s := measure(t, target, testenv.Patience, func(p Prober) {
		testenv.Await(t, "answers", func() bool { return p.Progress().Answered >= 20 })
		missing.Store(true)
		testenv.Await(t, "wrong answers", func() bool { return p.Progress().Failed >= 5 })
	})
	if len(s.Errors) != 1 || s.Errors[0] != "HTTP status 404" {
		t.Errorf("errors are %q, want the status", s.Errors)
	}
}

func TestLocalMeasuresUDP(t *testing.T) {
	server, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	var silent atomic.Bool
	go func() {
		buffer := make([]byte, 100)
		for {
			n, from, err := server.ReadFrom(buffer)
			if err != nil {
				return
			}
			if string(buffer[:n]) == "who?" && !silent.Load() {
				_, _ = server.WriteTo([]byte("rs2\n"), from)
			}
		}
	}()
	target := Target{
		Address:  addressOf(server.LocalAddr()),
		Protocol: "udp",
		Send:     []byte("who?"),
		Who:      "line",
	}
	s := measure(t, target, DefaultTimeout, func(p Prober) {
		silent.Store(true)
		testenv.Await(t, "a trouble", func() bool { return p.Progress().Calm == 0 })
		testenv.Await(t, "lost requests", func() bool { return p.Progress().Failed >= 5 })
		silent.Store(false)
		testenv.Await(t, "calm", func() bool { return p.Progress().Calm > 50*time.Millisecond })
	})
	if s.Lost < 5 {
		t.Errorf("%d requests are lost, want 5 at least", s.Lost)
	}
	if len(s.Troubles) != 1 {
		t.Fatalf("troubles are %+v, want one", s.Troubles)
	}
	if trouble := s.Troubles[0]; trouble.Lost != s.Lost || trouble.Open {
		t.Errorf("the trouble is %+v, want it ended, with all %d lost requests", trouble, s.Lost)
	}
	if len(s.Servers) != 1 || s.Servers[0].Name != "rs2" {
		t.Errorf("servers are %+v, want rs2", s.Servers)
	}
}

func TestLocalMeasuresTCP(t *testing.T) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	var mute atomic.Bool
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			if !mute.Load() {
				_, _ = io.WriteString(conn, "220 ready\r\n")
			}
			_ = conn.Close()
		}
	}()
	address := addressOf(listener.Addr())
	target := Target{Address: address, Protocol: "tcp", Expect: []byte("220 ")}
	s := measure(t, target, testenv.Patience, func(p Prober) {
		mute.Store(true)
		testenv.Await(t, "connections that end without an answer", func() bool {
			return p.Progress().Failed >= 5
		})
		_ = listener.Close()
		sent := p.Progress().Sent // some of them may still wait to be accepted
		testenv.Await(t, "connections that are refused", func() bool {
			finished := p.Progress().Answered + p.Progress().Failed
			return finished >= sent+5
		})
	})
	if s.Reset < 5 || s.Refused < 5 || !s.Troubles[0].Open {
		t.Errorf("%d requests are reset and %d refused in %+v, want 5 of each in a trouble that did not end",
			s.Reset, s.Refused, s.Troubles)
	}
	closed := Target{Address: address, Protocol: "tcp", Rate: 10}
	err = On(nil).Start(t.Context(), Options{Targets: []Target{closed}})
	if err == nil || !strings.Contains(err.Error(), "does not answer the probe: connection refused") {
		t.Errorf("a probe of a silent service begins with %v", err)
	}
}
