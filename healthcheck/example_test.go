package healthcheck_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
)

// A Runner checks its targets periodically, and reports their status.
func ExampleRunner() {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer server.Close()

	ctx, stop := context.WithCancel(context.Background())
	report := func(v healthcheck.Verdict) {
		fmt.Printf("%s is %s: %s\n", v.ID, v.Status, v.Reason)
		stop() // after the first verdict
	}
	runner := healthcheck.NewRunner(report, slog.New(slog.DiscardHandler))
	web := healthcheck.Target{
		ID:      "web",
		Type:    "tcp",
		Address: server.Addr().(*net.TCPAddr).AddrPort(),
		Every:   time.Second,
		Timeout: time.Second,
		Rise:    2,
		Fall:    3,
	}
	runner.Set([]healthcheck.Target{web}, nil)
	if err := runner.Run(ctx); err != nil {
		fmt.Println(err)
	}
	// Output: web is up: connected
}
