package checkbench

import (
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// BenchmarkDeath lets all real servers fail at once and measures the time until they are down.
// Both programs wait 250 ms for an answer, repeat a failed check after 250 ms, and count the second failure.
func BenchmarkDeath(b *testing.B) {
	testenv.Root(b)
	const count = 100
	const timeout = 250 * time.Millisecond
	deaths := []struct {
		name string
		die  func(*farm) error
	}{
		{"refused", func(f *farm) error { return unix.Shutdown(f.socket, unix.SHUT_RD) }},
		{"silent", (*farm).drop},
	}
	for _, death := range deaths {
		b.Run("haldir/"+death.name, func(b *testing.B) {
			f := newFarm(b, count)
			p := startChecker(b)
			targets := targetsAt(f, "tcp", "", time.Second)
			for i := range targets {
				t := &targets[i]
				t.Timeout = timeout
				t.EveryDoubt = timeout
				t.Fall = 2
			}
			awaitUp := p.checkAndCount(targets)
			awaitUp(count)
			letRun(2 * time.Second)
			reportDeath(b, f, death.die, count, awaitUp)
		})
		b.Run("keepalived/"+death.name, func(b *testing.B) {
			testenv.IPVS(b)
			f := newFarm(b, count)
			startKeepalived(b, f, timeout)
			f.awaitVisits(b)
			letRun(2 * time.Second)
			awaitUp := func(n int) { awaitDestinations(b, n) }
			reportDeath(b, f, death.die, count, awaitUp)
		})
	}
}

// reportDeath lets all servers fail, and reports the time until the first, half and all of them
// are down. awaitUp waits until only a number of servers is up.
func reportDeath(b *testing.B, f *farm, die func(*farm) error, count int, awaitUp func(int)) {
	b.Helper()
	begun := time.Now()
	if err := die(f); err != nil {
		b.Fatal(err)
	}
	stages := []struct {
		up   int
		name string
	}{
		{up: count - 1, name: "s-first"},
		{up: count / 2, name: "s-half"},
		{up: 0, name: "s-last"},
	}
	for _, stage := range stages {
		awaitUp(stage.up)
		b.ReportMetric(time.Since(begun).Seconds(), stage.name)
	}
	b.ReportMetric(0, "ns/op")
}

// drop makes the farm ignore all packets, like a host that was switched off.
func (f *farm) drop() error {
	acceptNothing := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
	filter := &unix.SockFprog{Len: 1, Filter: &acceptNothing}
	return unix.SetsockoptSockFprog(f.socket, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filter)
}

// awaitDestinations waits until the IPVS table has at most n real servers.
func awaitDestinations(b *testing.B, n int) {
	limit := time.Now().Add(testenv.Patience)
	for destinations(b) > n {
		if time.Now().After(limit) {
			b.Fatal("keepalived does not remove the servers")
		}
		letRun(2 * time.Millisecond) // the longer pauses of testenv.Await would distort the measurement
	}
}

// destinations returns the number of real servers in the IPVS table.
func destinations(b *testing.B) int {
	b.Helper()
	table, err := os.ReadFile("/proc/net/ip_vs")
	if err != nil {
		b.Fatal(err)
	}
	return strings.Count(string(table), "->") - 1 // the header has one "->"
}
