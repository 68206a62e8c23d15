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
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// webTimeout is how long a client may take to send a request.
	webTimeout = 10 * time.Second
	// listenRetryInterval is the pause after listening on the address has failed.
	listenRetryInterval = time.Second
	// maxHeaderBytes limits the size of the header of a request.
	maxHeaderBytes = 16 << 10
)

var webDown = problems.Kind{
	Log:    "cannot serve metrics; retrying",
	Level:  slog.LevelError,
	Before: "metrics are not available: ",
}

// webServer serves the status page and the metrics over HTTP.
type webServer struct {
	env     nodeview.Env
	node    web.Node
	names   func() []string // returns the host names that a request to a loopback address may use
	address netip.AddrPort  // where the server listens; zero if it is off
	end     func()          // stops the server
	running sync.Mutex      // held by the running server; the next one waits for it
}

// serve moves the server to a new address, or stops it if at is zero. If the server cannot listen
// there, the status shows that, and it tries again.
func (s *webServer) serve(at netip.AddrPort) {
	if at == s.address {
		return
	}
	s.end()
	ctx, end := context.WithCancel(s.env.Background)
	s.address = at
	s.end = end
	if !at.IsValid() {
		return
	}
	s.env.Go(func() {
		s.running.Lock()
		defer s.running.Unlock()
		defer s.env.Problems.Set(webDown, nil)
		for ctx.Err() == nil {
			listener, err := net.Listen("tcp", at.String())
			s.env.Problems.Set(webDown, err)
			if err == nil {
				err := s.run(ctx, listener)
				if ctx.Err() == nil {
					s.env.Problems.Set(webDown, err)
				}
			}
			_ = syncx.Sleep(ctx, listenRetryInterval)
		}
	})
}

// run serves requests until ctx ends or the server fails.
func (s *webServer) run(ctx context.Context, listener net.Listener) error {
	handler := web.Handler(s.node)
	if at, ok := listener.Addr().(*net.TCPAddr); ok && at.IP.IsLoopback() {
		handler = web.OnlyFor(s.names, handler)
	}
	server := &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: webTimeout,
		ReadTimeout:       webTimeout,
		WriteTimeout:      2 * webTimeout,
		IdleTimeout:       6 * webTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(s.env.Log.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return ctx },
	}
	stop := context.AfterFunc(ctx, func() { _ = server.Close() })
	defer stop()
	api.Bound(server, "/master/") // a load balancer would mistake a refusal for a backup
	return server.Serve(listener)
}
