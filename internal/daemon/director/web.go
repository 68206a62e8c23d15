package director

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/web"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// webBound is how long a client may take to send a request.
	webBound = 10 * time.Second
	// listenAgain is the pause after listening on the address has failed.
	listenAgain = time.Second
)

// webServer serves the status page and the metrics over HTTP.
type webServer struct {
	address netip.AddrPort  // zero if it is off
	end     func()          // stops the server
	problem retry.LastError // why the server does not work, if known
	turn    sync.Mutex      // held by the running server; the next one waits for it
}

// serveWeb moves the server to a new address, or stops it if at is zero. If the server cannot listen
// there, the status shows that, and serveWeb tries again.
func (d *Director) serveWeb(at netip.AddrPort) {
	if at == d.web.address {
		return
	}
	d.web.end()
	ctx, end := context.WithCancel(d.background)
	d.web.address, d.web.end, d.web.problem = at, end, retry.LastError{}
	if !at.IsValid() {
		return
	}
	d.parts.Go(func() {
		d.web.turn.Lock()
		defer d.web.turn.Unlock()
		for ctx.Err() == nil {
			listener, err := net.Listen("tcp", at.String())
			d.setWebProblem(ctx, err)
			if err == nil {
				d.setWebProblem(ctx, d.runWeb(ctx, listener))
			}
			_ = syncx.Sleep(ctx, listenAgain)
		}
	})
}

// setWebProblem records the result of serving for the status, unless ctx has ended.
func (d *Director) setWebProblem(ctx context.Context, err error) {
	_ = d.do(ctx, func() {
		if ctx.Err() == nil && d.web.problem.Record(err) {
			d.Log.Error("cannot serve metrics; retrying", "error", err)
		}
	})
}

// runWeb serves requests until ctx ends or the server fails.
func (d *Director) runWeb(ctx context.Context, listener net.Listener) error {
	server := &http.Server{
		Handler:           web.Handler(d),
		ReadHeaderTimeout: webBound,
		ReadTimeout:       webBound,
		WriteTimeout:      2 * webBound,
		IdleTimeout:       6 * webBound,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(d.Log.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return ctx },
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	api.Bound(server)
	return server.Serve(listener)
}
