package setup

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
)

// ask puts a question to a server, and returns why the server fails it.
func ask(ctx context.Context, q *question, at netip.AddrPort) error {
	const timeout = time.Second
	target := healthcheck.Target{
		ID: "init", Type: q.kind, Options: healthcheck.Encode(q.spec), Address: at,
		Every: timeout, Timeout: timeout, Rise: 1, Fall: 1,
	}
	var result healthcheck.Result
	err := healthcheck.Once(ctx, []healthcheck.Target{target}, slog.New(slog.DiscardHandler),
		func(_ healthcheck.Target, r healthcheck.Result, _ time.Duration) { result = r })
	if err = cmp.Or(err, ctx.Err()); err != nil || result.Outcome == healthcheck.Pass {
		return err
	}
	return errors.New(cmp.Or(result.Detail, string(result.Reason)))
}
