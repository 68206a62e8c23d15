package vrrpsock_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// BenchmarkManyRouters reports the CPU usage of 255 routers on one link with an interval of 100 ms:
// of only the masters, and of the masters together with the backups on a second node. One iteration
// is one second.
func BenchmarkManyRouters(b *testing.B) {
	for _, nodes := range []int{1, 2} {
		b.Run(fmt.Sprintf("nodes=%d", nodes), func(b *testing.B) {
			s := newSegment(b)
			var speakers []*vrrp.Speaker
			for i := range nodes {
				address := netip.AddrFrom4([4]byte{198, 51, 100, byte(i + 1)})
				h := s.addHost(fmt.Sprint("h", i), address)
				sp := vrrp.NewSpeaker(h, func(vrrp.Transition) {}, slog.New(slog.DiscardHandler))
				speakers = append(speakers, sp)
				ctx, cancel := context.WithCancel(context.Background())
				ended := make(chan error, 1)
				go func() { ended <- sp.Run(ctx) }()
				b.Cleanup(func() {
					cancel()
					if err := <-ended; err != nil {
						b.Error(err)
					}
				})
				priority := uint8(200 - i) // the first node is master
				var set []vrrp.RouterConfig
				for vrid := 1; vrid <= 255; vrid++ {
					cfg := config(priority, 100*time.Millisecond)
					cfg.Name = fmt.Sprint("r", vrid)
					cfg.VRID = uint8(vrid)
					set = append(set, cfg)
				}
				sp.Set(set, nil)
			}
			testenv.Await(b, "255 masters", func() bool { return countSent(b, speakers[0]) > 255 })
			before := countSent(b, speakers[0])
			start := time.Now()
			cpu := cpuTime(b)
			for b.Loop() {
				<-time.After(time.Second)
			}
			elapsed := time.Since(start).Seconds()
			busy := cpuTime(b) - cpu
			adverts := countSent(b, speakers[0]) - before
			cpuPercent := 100 * busy.Seconds() / elapsed
			b.ReportMetric(cpuPercent, "cpu-%")
			b.ReportMetric(float64(adverts)/elapsed, "adverts/s")
		})
	}
}

func countSent(b *testing.B, s *vrrp.Speaker) (n uint64) {
	b.Helper()
	all, err := s.Status(context.Background())
	if err != nil {
		b.Fatal(err)
	}
	for _, r := range all {
		n += r.Sent
	}
	return n
}

func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var usage unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
