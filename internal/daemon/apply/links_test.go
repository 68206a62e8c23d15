package apply

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// linkHost counts how often the links and their parameters are compared.
type linkHost struct {
	*applytest.Host
	compared atomic.Int32
}

func (h *linkHost) PrepareLinks(ctx context.Context, links []netif.VirtualLink) (netif.VirtualLinkResult, error) {
	h.compared.Add(1)
	return h.Host.PrepareLinks(ctx, links)
}

func TestNewLinkIsComparedOftenWhileUdevMayChangeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host := &linkHost{Host: applytest.NewHost()}
		a := applierOf(t, host)
		go func() { _ = a.Run(t.Context()) }()
		w := Work{Generation: 1}
		w.State.Links = []netif.VirtualLink{{Name: "vmac", Parent: "eth0"}}
		a.Set(w)
		time.Sleep(SweepEvery - time.Second)
		if got := host.compared.Load(); got != 6 {
			t.Errorf("%d comparisons before the next sweep, want one at once and one in each of five seconds", got)
		}
	})
}
