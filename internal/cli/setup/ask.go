package setup

import (
	"context"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
)

// ask puts a question to a server. It tells whether a server on this host answered itself by counting the connections
// that the host opened meanwhile. Other programs open some too, so it tries a few times to get a clean count.
func ask(ctx context.Context, q *question, at netip.AddrPort) reply {
	const (
		timeout = time.Second
		tries   = 10
	)
	target := healthcheck.Target{
		ID: "init", Type: q.kind, Options: healthcheck.Encode(q.spec), Address: at,
		Every: timeout, Timeout: timeout, Rise: 1, Fall: 1,
	}
	for range tries {
		before, passed := openedConnections(), false
		// An interrupted check doesn't pass, and Examine then returns the context's error.
		_ = healthcheck.Once(ctx, []healthcheck.Target{target}, slog.New(slog.DiscardHandler),
			func(_ healthcheck.Target, r healthcheck.Result, _ time.Duration) {
				passed = r.Outcome == healthcheck.Pass
			})
		switch {
		case !passed:
			return noReply
		case !at.Addr().IsLoopback() || openedConnections()-before <= 1:
			return ownReply
		}
	}
	return relayedReply
}

// openedConnections returns how many TCP connections this network namespace has ever opened, or 0 if that's unknown.
func openedConnections() int64 {
	text, _ := os.ReadFile("/proc/thread-self/net/snmp")
	column := -1
	for line := range strings.Lines(string(text)) { // a line of names, followed by a line of values
		fields := strings.Fields(line)
		if column >= 0 {
			n, _ := strconv.ParseInt(fields[column], 10, 64)
			return n
		}
		column = slices.Index(fields, "ActiveOpens")
	}
	return 0
}
