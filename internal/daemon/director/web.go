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
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// webTimeout is how long a client may take to send a request.
	webTimeout = 10 * time.Second
	// listenRetryInterval is how long the web server waits before it tries to listen again after a failure.
	listenRetryInterval = time.Second
	// maxHeaderBytes limits the size of a request's headers.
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

// serve starts the web server on at, or moves it there, or stops it if at is zero. It doesn't block. If the server
// can't listen on that address, the status shows the problem and the server keeps retrying.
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

// run serves HTTP requests on listener until ctx is canceled or the server fails.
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
	// Never refuse /master/ requests under load, because an external load balancer would take that to mean this node is
	// a backup.
	api.Bound(server, "/master/")
	return server.Serve(listener)
}
