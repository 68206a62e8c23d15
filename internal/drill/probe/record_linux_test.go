package probe

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/drill/ledger"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestRecordUsesAllSources(t *testing.T) {
	server, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	clients := make(chan map[netip.Addr]bool, 1)
	go func() {
		seen := make(map[netip.Addr]bool)
		buffer := make([]byte, 100)
		for n := 1; ; n++ {
			_, from, err := server.ReadFrom(buffer)
			if err != nil {
				clients <- seen
				return
			}
			seen[addressOf(from).Addr()] = true
			_, _ = server.WriteTo([]byte("rs1\n"), from)
			if n == 20 {
				cancel()
			}
		}
	}()
	l := ledger.New("udp", time.Now(), time.Minute)
	sources := []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.3")}
	target := Target{
		Address:  addressOf(server.LocalAddr()),
		Protocol: "udp",
		Rate:     200,
		Send:     []byte("?"),
		Who:      "line",
	}
	if err := Record(ctx, target, sources, time.Minute, time.Now(), l); err != nil {
		t.Fatal(err)
	}
	_ = server.Close()
	seen := <-clients
	usedBoth := seen[sources[0]] && seen[sources[1]]
	if len(seen) != 2 || !usedBoth {
		t.Errorf("requests came from %v, want %v", seen, sources)
	}
	r := l.Reports()[0]
	answeredWithTTL64 := r.Server("rs1").TTLs[64]
	if r.Sent < 20 || answeredWithTTL64 != r.Sent {
		t.Errorf("%d requests are answered by %+v, want all by rs1 with TTL 64", r.Sent, r.Servers)
	}
}

// The server answers each request twice, but the first request only when its timeout has long passed.
func TestRecordCountsDuplicateAndLateAnswers(t *testing.T) {
	server, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	const timeout = 200 * time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		buffer := make([]byte, 100)
		_, first, err := server.ReadFrom(buffer)
		if err != nil {
			return
		}
		began := time.Now()
		for {
			_, from, err := server.ReadFrom(buffer)
			if err != nil {
				return
			}
			_, _ = server.WriteTo([]byte("rs1\n"), from)
			_, _ = server.WriteTo([]byte("rs1\n"), from)
			firstOverdue := time.Since(began) > 3*timeout
			if firstOverdue && ctx.Err() == nil {
				_, _ = server.WriteTo([]byte("rs1\n"), first)
				cancel()
			}
		}
	}()
	l := ledger.New("udp", time.Now(), time.Minute)
	target := Target{
		Address:  addressOf(server.LocalAddr()),
		Protocol: "udp",
		Rate:     100,
		Send:     []byte("?"),
		Who:      "line",
	}
	sources := []netip.Addr{target.Address.Addr()}
	if err := Record(ctx, target, sources, timeout, time.Now(), l); err != nil {
		t.Fatal(err)
	}
	r := l.Reports()[0]
	if r.Lost == 0 || r.TooLate == 0 {
		t.Errorf("report %+v, want a lost request with a late answer", r)
	}
	// The second answer to the last requests may come after the end.
	if r.Duplicates < r.Answered/2 || r.Duplicates > r.Answered {
		t.Errorf("report %+v, want a duplicate for each answered request", r)
	}
}

// The server collects more requests than are polled one by one. It answers them from the latest to the oldest, and
// leaves out every third.
func TestAnswersInAnyOrderFindTheirRequests(t *testing.T) {
	server, err := net.ListenPacket("udp4", "127.0.0.1:0")
	testenv.Must(t, err)
	defer func() { _ = server.Close() }()
	target := Target{
		Address:  addressOf(server.LocalAddr()),
		Protocol: "udp",
		Rate:     1,
		Send:     []byte("?"),
		Who:      "line",
	}
	s, err := newStream(target, time.Minute, time.Now())
	testenv.Must(t, err)
	defer s.close()
	clients := make([]net.Addr, 3*maxYoung)
	for i := range clients {
		s.send(s.elapsed(), 0)
		_, clients[i], err = server.ReadFrom(make([]byte, 10))
		testenv.Must(t, err)
	}
	want := make([]string, len(clients))
	for i, client := range slices.Backward(clients) {
		leftOut := i%3 == 2
		if leftOut {
			continue
		}
		want[i] = strconv.Itoa(i)
		_, err := server.WriteTo([]byte(want[i]), client)
		testenv.Must(t, err)
		testenv.Await(t, "the answer "+want[i], func() bool {
			// The stream is not running, so each round reads for it.
			events := s.wait(0)
			s.handle(events)
			return s.serverOf(s.records[i]) == want[i]
		})
	}
	known := time.Duration(s.counted.pendingSince.Load())
	if known != s.records[2].sent {
		t.Errorf("the oldest pending request is from %v, want %v", known, s.records[2].sent)
	}
	s.timeout = 0
	s.handle(nil) // lets the pending requests expire
	for i, r := range s.records {
		if r.done == 0 {
			t.Errorf("request %d = %+v, want it ended", i, r)
		}
		answered := r.outcome == ledger.Answered
		wantAnswered := want[i] != ""
		if answered != wantAnswered || s.serverOf(r) != want[i] {
			t.Errorf("request %d = %+v, want the answer %q", i, r, want[i])
		}
	}
	if len(s.open) != 0 {
		t.Errorf("%d requests are open after the timeout", len(s.open))
	}
}

func TestEndedRequestsKeepALimitedNumberOfSockets(t *testing.T) {
	target := Target{Address: netip.MustParseAddrPort("127.0.0.1:9"), Protocol: "udp", Rate: 1}
	s, err := newStream(target, time.Minute, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	s.ledger = ledger.New("udp", time.Now(), time.Minute)
	countDescriptors := func() int {
		files, err := os.ReadDir("/proc/self/fd")
		testenv.Must(t, err)
		return len(files)
	}
	before := countDescriptors()
	const at, late, skipped = 0, 0, 0
	for range 2 * maxEnded {
		s.ledger.Sent(at, late, skipped)
		s.send(at, late)
		newest := s.open[len(s.open)-1]
		s.end(newest, ledger.Answered, "")
	}
	kept := countDescriptors() - before
	if len(s.ended) != maxEnded || kept > maxEnded {
		t.Errorf("%d ended requests keep %d descriptors, want %d", len(s.ended), kept, maxEnded)
	}
}

// A process that this one starts has copies of its sockets for a moment.
func TestEndedRequestReportsNoEvents(t *testing.T) {
	server, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	target := Target{Address: addressOf(server.Addr()), Protocol: "tcp", Rate: 1}
	s, err := newStream(target, time.Minute, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()
	const requests = maxYoung + 2 // epoll has the oldest ones
	for range requests {
		s.send(0, 0)
	}
	connected := make(map[int32]bool)
	testenv.Await(t, "an event of each connection", func() bool {
		for _, e := range s.wait(0) {
			connected[e.Fd] = true
		}
		return len(connected) == requests
	})
	for _, a := range s.open {
		inherited, err := unix.Dup(a.fd)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = unix.Close(inherited) }()
		_ = unix.Shutdown(inherited, unix.SHUT_RDWR) // another event
		s.end(a, ledger.Answered, "")
	}
	if events := s.wait(0); len(events) != 0 {
		t.Errorf("%d events after the end of the request", len(events))
	}
}
