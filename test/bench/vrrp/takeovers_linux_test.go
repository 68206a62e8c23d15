package vrrpbench

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// BenchmarkManyTakeovers kills the master of 1,000 virtual routers, and measures when the other node
// gets the first and the last of their addresses.
func BenchmarkManyTakeovers(b *testing.B) {
	haldir, keepalived := needsBoth(b)
	const (
		count    = 1000
		links    = 4
		interval = 100 * time.Millisecond
	)
	for b.Loop() {
		var h, k takeovers
		for range drills(4) {
			m := newMany(b, count, links, interval)
			startHaldir := func(node string) *testenv.Process { return m.startHaldir(haldir, node) }
			died, first, last := m.takeOver(startHaldir)
			h.add(died, first, last)
			m = newMany(b, count, links, interval)
			startKeepalived := func(node string) *testenv.Process { return m.startKeepalived(keepalived, node) }
			died, first, last = m.takeOver(startKeepalived)
			k.add(died, first, last)
		}
		name := fmt.Sprintf("takeover of %d routers at %v: ", count, interval)
		record(name+"last address after the first", "ms", quantiles(h.spread), quantiles(k.spread), "less than keepalived")
		record(name+"last address after the death", "ms", quantiles(h.last), quantiles(k.last), "less than keepalived")
	}
}

// takeovers are the figures of several takeovers.
type takeovers struct {
	spread []time.Duration // from the first address to the last
	last   []time.Duration // from the death to the last address
}

func (t *takeovers) add(died, first, last time.Time) {
	t.spread = append(t.spread, last.Sub(first))
	t.last = append(t.last, last.Sub(died))
}

// takeOver starts a program on both nodes and kills it on the master. It returns the time of the master's last
// advert, and when the other node got its first and its last virtual address. The last advert counts as the death,
// because the time of the kill would favour a program that happens to be killed late in its interval.
func (m *many) takeOver(start func(node string) *testenv.Process) (died, first, last time.Time) {
	m.Helper()
	adverts := watchAdverts(m.B, m.b, m.links, m.interval)
	master := start("a")
	adverts.awaitAll(m.count)
	backup := start("b")
	letRun(span(10 * time.Second)) // let the start and the announcements finish
	got := watchAddresses(m.B, m.b)
	master.Kill()
	first, last = got.awaitAll(m.count)
	backup.Stop()
	return adverts.latest(), first, last
}

// addresses records when a host gets new addresses.
type addresses struct {
	b  *testing.B
	mu sync.Mutex
	at map[string]time.Time // guarded by mu
}

func watchAddresses(b *testing.B, host *testenv.Netns) *addresses {
	b.Helper()
	a := &addresses{b: b, at: make(map[string]time.Time)}
	news := make(chan netlink.AddrUpdate, 4096)
	done := make(chan struct{})
	var err error
	host.Do(b, func() {
		options := netlink.AddrSubscribeOptions{ReceiveBufferSize: 16 << 20, ReceiveBufferForceSize: true}
		err = netlink.AddrSubscribeWithOptions(news, done, options)
	})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { close(done) })
	go func() {
		for n := range news {
			a.note(n, time.Now())
		}
	}()
	return a
}

func (a *addresses) note(n netlink.AddrUpdate, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	name := n.LinkAddress.String()
	_, known := a.at[name]
	if n.NewAddr && !known {
		a.at[name] = now
	}
}

// awaitAll waits until the host has got count addresses, and returns when it got the first and the last.
func (a *addresses) awaitAll(count int) (first, last time.Time) {
	a.b.Helper()
	testenv.Await(a.b, "all virtual addresses", func() bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return len(a.at) == count
	})
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, at := range a.at {
		if first.IsZero() || at.Before(first) {
			first = at
		}
		if at.After(last) {
			last = at
		}
	}
	return first, last
}
