package apply

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/snat"
)

// TestRulesAreRestoredAfterAFlush: restarting a firewall flushes nftables. The repair must not wait for
// the next sweep.
func TestRulesAreRestoredAfterAFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := crowd(1)
		host := applytest.NewHost()
		vip := netip.MustParseAddr("192.0.2.100")
		spans := []fwmark.Span{{From: vip, To: vip}}
		w.State.Marks = []fwmark.Rule{{Mark: 7, Protocol: 6, FromPort: 80, ToPort: 89, Addresses: spans}}
		w.State.SNAT = []snat.Rule{{Protocol: 6, From: vip, To: vip, Source: vip}}
		a := applierOf(t, host)
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- a.Run(ctx) }()
		a.Set(w)
		settle(time.Millisecond)
		host.Mu.Lock()
		host.Marks, host.SNAT = nil, nil
		host.Mu.Unlock()
		host.Flushed <- struct{}{}
		settle(time.Millisecond)
		host.Mu.Lock()
		if len(host.Marks) != 1 || len(host.SNAT) != 1 {
			t.Errorf("after a flush the host has the rules %v and %v, want one of each kind", host.Marks, host.SNAT)
		}
		host.Mu.Unlock()
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
