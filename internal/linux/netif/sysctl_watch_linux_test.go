package netif

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestWatchSysctlReportsWrites(t *testing.T) {
	testenv.Root(t)
	const path = "net/ipv4/conf/lo/log_martians"
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var reported atomic.Bool
	ended := make(chan error)
	report := func() { reported.Store(true) }
	go func() { ended <- WatchSysctl(ctx, path, report) }()
	// Write in each round, because the watch may not have begun yet.
	testenv.Await(t, "a write to be reported", func() bool {
		testenv.Must(t, WriteSysctl(path, "0"))
		return reported.Load()
	})
	cancel()
	testenv.Must(t, <-ended)
}
