package apply

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
)

// TestMarksAreRestoredAfterAFlush: restarting a firewall flushes nftables. The repair must not wait for
// the next sweep.
func TestMarksAreRestoredAfterAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, host := crowd(1), applytest.NewHost()
		w.State.Marks = []fwmark.Rule{{Mark: 7, Protocol: 6, FromPort: 80, ToPort: 89, Addresses: []fwmark.Span{{From: netip.MustParseAddr("192.0.2.100"), To: netip.MustParseAddr("192.0.2.100")}}}}
		a := applierOf(t, host)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- a.Run(ctx) }()
		a.Set(w)
		settle(time.Millisecond)
		host.Mu.Lock()
		host.Marks = nil
		host.Mu.Unlock()
		host.Flushed <- struct{}{}
		settle(time.Millisecond)
		host.Mu.Lock()
		if len(host.Marks) != 1 {
			t.Error("after a flush packets are not marked")
		}
		host.Mu.Unlock()
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
