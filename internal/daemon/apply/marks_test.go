package apply

import (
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
		w := workWithServices(1)
		host := applytest.NewHost()
		vip := netip.MustParseAddr("192.0.2.100")
		spans := []fwmark.Span{{From: vip, To: vip}}
		w.State.Marks = []fwmark.Rule{{Mark: 7, Protocol: 6, FromPort: 80, ToPort: 89, Addresses: spans}}
		w.State.SNAT = []snat.Rule{{Protocol: 6, From: vip, To: vip, Source: vip}}
		a := applierOf(t, host)
		stop := startApplier(t, a)
		a.Set(w)
		synctest.Sleep(time.Millisecond)
		host.Mu.Lock()
		host.Marks = nil
		host.SNAT = nil
		host.Mu.Unlock()
		host.Flushed <- struct{}{}
		synctest.Sleep(time.Millisecond)
		host.Mu.Lock()
		if len(host.Marks) != 1 || len(host.SNAT) != 1 {
			t.Errorf("after a flush the host has the rules %v and %v, want one of each kind", host.Marks, host.SNAT)
		}
		host.Mu.Unlock()
		stop()
	})
}
