package probe

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/osthread"
)

// BenchmarkStream measures the processor time of a probe at its highest rate. It includes the network stack of the
// server, which runs on the same machine.
func BenchmarkStream(b *testing.B) {
	page := httptest.NewServer(http.NotFoundHandler())
	defer page.Close()
	echo, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = echo.Close() }()
	go func() {
		buffer := make([]byte, 100)
		for {
			n, from, err := echo.ReadFrom(buffer)
			if err != nil {
				return
			}
			_, _ = echo.WriteTo(buffer[:n], from)
		}
	}()
	targets := []Target{
		{Protocol: "udp", Address: addressOf(echo.LocalAddr()), Send: []byte("?")},
		{Protocol: "tcp", Address: addressOf(page.Listener.Addr())},
		{Protocol: "http", Address: addressOf(page.Listener.Addr())},
	}
	for _, t := range targets {
		t.Rate = MaxRate
		b.Run(t.Protocol, func(b *testing.B) {
			s, err := newStream(t, DefaultTimeout, time.Now())
			if err != nil {
				b.Fatal(err)
			}
			sendingTime := time.Duration(b.N) * time.Second / MaxRate
			ctx, cancel := context.WithTimeout(b.Context(), sendingTime)
			defer cancel()
			var before, after unix.Rusage
			osthread.Do(func() {
				_ = unix.Getrusage(unix.RUSAGE_THREAD, &before)
				s.pace(ctx)
				_ = unix.Getrusage(unix.RUSAGE_THREAD, &after)
			})
			user := after.Utime.Nano() - before.Utime.Nano()
			system := after.Stime.Nano() - before.Stime.Nano()
			perRequest := float64(user+system) / float64(len(s.records))
			const interval = time.Second / MaxRate
			b.ReportMetric(perRequest/float64(interval), "cores")
		})
	}
}
