package vrrpbench

import (
	"bufio"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/freeze"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	busyConnections = 10
	// requestSpacing is the time between two requests on a busy connection, and between two new connections.
	requestSpacing = 200 * time.Millisecond
	// aftermath is how long the clients continue after an event. It covers TCP's fifth retransmission.
	aftermath = 8 * time.Second
)

// BenchmarkFrozenMaster compares what a pause and a crash of the master cost the clients of a proxy.
func BenchmarkFrozenMaster(b *testing.B) {
	haldir, keepalived := needsBoth(b)
	const short = 100 * time.Millisecond
	for b.Loop() {
		n := drills(5)
		plain := newProxyPairAt(b, short, haldir, noKeepalived, withLinger).pauseAndCrash(n)
		withKey := newProxyPairAt(b, short, haldir, noKeepalived, withLinger+"\nmax_pause = \"2s\"").pauseAndCrash(n)
		quick := newProxyPairAt(b, short, haldir, keepalived, "").pauseAndCrash(n)
		usual := newProxyPairAt(b, time.Second, haldir, keepalived, "").pauseAndCrash(n)
		for _, what := range slices.Sorted(maps.Keys(plain)) {
			ours := fmt.Sprintf("%s; with max_pause %s", plain[what], withKey[what])
			theirs := fmt.Sprintf("%s; at 1 s %s", quick[what], usual[what])
			record(what, "", ours, theirs, "-")
		}
	}
}

// pauseAndCrash plays both events n times, and ends the pair. It returns the figures by their names.
func (p *pair) pauseAndCrash(n int) map[string]string {
	p.Helper()
	defer p.end()
	breaks := 0
	var newWaits, resetWaits []time.Duration
	for range n {
		breaks += p.harmOf(func() { p.freezeMaster(time.Second) }).breaks
		crash := p.harmOf(func() { p.crash(0) })
		newWaits = append(newWaits, crash.newWait)
		resetWaits = append(resetWaits, crash.resetWait)
		p.reboot(0)
	}
	median := func(all []time.Duration) string { return fmt.Sprintf("%.0f ms", quantileMs(all, 0.5)) }
	return map[string]string{
		"a pause of 1 s: broken connections":                  fmt.Sprintf("%d of %d", breaks, n*busyConnections),
		"a crash: longest wait of a new connection, median":   median(newWaits),
		"a crash: longest wait of an open connection, median": median(resetWaits),
	}
}

// freezeMaster stops the VRRP daemon and the switch port of the first node for a time.
func (p *pair) freezeMaster(d time.Duration) {
	p.Helper()
	var pids []int
	if p.keepalived == noKeepalived {
		processes, err := p.nodes[0].Processes()
		p.must(err)
		pids = slices.Collect(maps.Values(processes))
	} else {
		pids = p.programs[0].Tree()
	}
	p.must(freeze.Begin(p.nodes[0], pids))
	letRun(d)
	p.must(freeze.End(p.nodes[0], pids))
}

// harm is what the clients have noticed of an event.
type harm struct {
	mu        sync.Mutex
	breaks    int
	resetWait time.Duration // the longest from a request to the break of its connection
	newWait   time.Duration // the longest until a new connection was open
}

func (h *harm) note(change func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change()
}

// harmOf causes an event while the first node has busy connections, and new ones arrive.
func (p *pair) harmOf(event func()) *harm {
	p.Helper()
	p.awaitMaster(0)
	p.awaitServedBy(0)
	p.awaitReady()
	h := new(harm)
	ctx, cancel := context.WithCancel(p.ctx)
	var clients sync.WaitGroup
	for range busyConnections {
		conn, err := p.dial(p.Spec.VIP().String())
		p.must(err)
		clients.Go(func() { h.keepBusy(ctx, conn) })
		letRun(requestSpacing / busyConnections)
	}
	clients.Go(func() {
		for syncx.Sleep(ctx, requestSpacing) == nil {
			clients.Go(func() { h.connect(p) })
		}
	})
	letRun(time.Second + rand.N(time.Second)) // any phase of the adverts
	event()
	letRun(aftermath)
	cancel()
	clients.Wait()
	return h
}

// keepBusy sends requests until the connection breaks or ctx ends.
func (h *harm) keepBusy(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	reader := bufio.NewReader(conn)
	for syncx.Sleep(ctx, requestSpacing) == nil {
		began := time.Now()
		if err := request(conn, reader); err != nil {
			h.note(func() {
				h.breaks++
				h.resetWait = max(h.resetWait, time.Since(began))
			})
			return
		}
	}
}

func (h *harm) connect(p *pair) {
	began := time.Now()
	if conn, err := p.dial(p.Spec.VIP().String()); err == nil {
		_ = conn.Close()
	}
	h.note(func() { h.newWait = max(h.newWait, time.Since(began)) })
}
