package healthcheck

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

// BenchmarkBoard measures the work of the scheduler for one check among 100,000 targets.
func BenchmarkBoard(b *testing.B) {
	now := time.Unix(1000, 0)
	random := rand.New(rand.NewPCG(1, 1))
	scheduler := newScheduler(now, concurrency, random, checkerCache{}.prepare)
	var targets []Target
	for i := range 100_000 {
		targets = append(targets, target(fmt.Sprintf("tcp 192.0.2.1:%d", i)))
	}
	scheduler.set(now, targets, nil)
	b.ReportAllocs()
	for checks := 0; checks < b.N; {
		next, _ := scheduler.deadline()
		start, _ := scheduler.advance(next)
		for _, e := range start {
			scheduler.finish(next, e, e.run, pass, time.Millisecond)
		}
		checks += len(start)
	}
}

// BenchmarkTCP measures a complete check of a server on this host.
func BenchmarkTCP(b *testing.B) {
	address := listen(b, discard)
	b.ReportAllocs()
	for b.Loop() {
		r := Handshake(b.Context(), time.Now(), Target{Address: address})
		if r.Outcome != Pass {
			b.Fatalf("result = %+v", r)
		}
	}
}
