package director

import (
	"context"
	"log/slog"
	"reflect"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/util/problems"
)

var (
	unclosedConnections = problems.Kind{Log: "the firewall keeps closed connections open", Level: slog.LevelWarn}
	fullConntrack       = problems.Kind{Log: "the kernel drops new connections", Level: slog.LevelWarn}
)

var unsafeCheck = problems.Kind{
	Log:    "a check runs a program as root that another user can change",
	Level:  slog.LevelWarn,
	Before: "a check runs an unsafe program as root: ",
	After:  " (remedy: let only root change it, or set another user in the check)",
}

var unsafeScript = problems.Kind{
	Log:    "a tracker runs a script that another user can change",
	Level:  slog.LevelWarn,
	Before: "a tracker runs an unsafe script: ",
	After:  " (remedy: let only root change it; until then, haldir refuses to start, reload or upgrade)",
}

// inspectHost returns the function that inspects this host for an clientwatch.Watcher. It passes the findings about
// netfilter to the loop.
func inspectHost(d *Director) func(context.Context, time.Time, *config.Config) []doctor.ClientPort {
	// These are the results of the previous inspection.
	var lastFirewall desired.Firewall
	var lastPorts map[string]doctor.Ports
	var hadMistakes bool
	return func(ctx context.Context, now time.Time, c *config.Config) []doctor.ClientPort {
		found := d.Inspect(ctx, now, c)
		d.env.Problems.Set(unclosedConnections, found.Unclosed)
		d.env.Problems.Set(fullConntrack, found.Full)
		d.env.Problems.Set(unsafeCheck, found.Unsafe.Check)
		d.env.Problems.Set(unsafeScript, found.Unsafe.Script)
		if !reflect.DeepEqual(found.Firewall, lastFirewall) {
			lastFirewall = found.Firewall
			_ = d.do(ctx, func() { // it fails only if the director ends
				d.host.firewall = found.Firewall
				d.markStale()
			})
		}
		if !reflect.DeepEqual(found.Ports, lastPorts) {
			lastPorts = found.Ports
			_ = d.do(ctx, func() { d.clients.ports = found.Ports })
		}
		hasMistakes := len(found.Mistakes) > 0
		if hadMistakes || hasMistakes {
			hadMistakes = hasMistakes
			_ = d.do(ctx, func() { d.recordMistakes(found.Mistakes) })
		}
		return found.ClientPorts
	}
}
