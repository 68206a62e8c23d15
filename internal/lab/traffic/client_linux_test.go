package traffic

import (
	"context"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/ledger"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Mark waits for pending requests, so that a fault after it does not count for the previous phase.
func TestMarkWaitsForPendingRequests(t *testing.T) {
	tests := []struct {
		name     string
		answered time.Duration // after the mark; zero for never
		want     time.Duration // minimum time until Mark returns
	}{
		{"answered", 100 * time.Millisecond, 100 * time.Millisecond},
		{"lost", 0, ledger.Calm},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				now := time.Now()
				s := ledger.New("udp", now, time.Second)
				const at, late, skipped = 0, 0, 0
				seq := s.Sent(at, late, skipped)
				if test.answered != 0 {
					time.AfterFunc(test.answered, func() {
						s.Done(seq, time.Since(now), ledger.Answered, "a", 0)
					})
				}
				client := &Client{streams: []*ledger.Ledger{s}}
				if err := client.Mark(t.Context(), "next"); err != nil {
					t.Error(err)
				}
				got := time.Since(now)
				latest := test.want + ledger.TickLength/10 // Mark polls
				if got < test.want || got > latest {
					t.Errorf("Mark returns after %v, want %v", got, test.want)
				}
			})
		})
	}
}

func TestClientConnectsToTheTargetsInTCP(t *testing.T) {
	testenv.Root(t)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			greet(conn, "a")
			_ = conn.Close()
		}
	}()
	target := netip.MustParseAddrPort(listener.Addr().String())
	cfg := ClientConfig{
		Streams: []StreamConfig{{Protocol: "tcp", Target: target, Rate: 50, Sources: []netip.Addr{target.Addr()}}},
		Timeout: time.Second,
	}
	client, err := Start(cfg, "/proc/thread-self/ns/net", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testenv.Patience)
	defer cancel()
	answered := func(tick Tick) bool { return tick.Answered["a"] > 0 }
	if err := client.Until(ctx, "tcp", "an answer", answered); err != nil {
		t.Error(err)
	}
}
