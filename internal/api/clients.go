package api

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// maxClients is how many clients may be connected to a server. If there are more, the server closes the
	// connection that has been idle for the longest time.
	maxClients = 64
	// MaxRequests is how many requests a server handles at once. It refuses others.
	MaxRequests = 32
	// readTimeout is how long a client may take to read its response.
	readTimeout = 20 * time.Second
)

// Bound limits a server's connections, requests and response times, so that no client can block the others. It never
// refuses a request whose path begins with one of urgent. If there are too many requests, such a connection counts as
// idle instead.
func Bound(server *http.Server, urgent ...string) {
	c := &clients{urgent: urgent, handler: server.Handler, connContext: server.ConnContext}
	server.Handler = c
	server.ConnContext = c.context
	server.ConnState = c.stateChanged
}

// clients are the connected clients of one server.
type clients struct {
	handler     http.Handler
	urgent      []string                                        // the prefixes of the paths that are never refused
	connContext func(context.Context, net.Conn) context.Context // may be nil

	mu     sync.Mutex
	idle   []net.Conn // guarded by mu: the connections without a request; the first has been idle the longest
	active []net.Conn // guarded by mu: the connections whose request is being handled, at most MaxRequests
}

type connKey struct{}

// context adds a connection to the context of its requests, where ServeHTTP finds it.
func (c *clients) context(ctx context.Context, conn net.Conn) context.Context {
	if c.connContext != nil {
		ctx = c.connContext(ctx, conn)
	}
	return context.WithValue(ctx, connKey{}, conn)
}

// stateChanged records that a connection is new or closed, or that its request has ended. If a new connection exceeds
// maxClients, it closes an idle connection.
func (c *clients) stateChanged(conn net.Conn, state http.ConnState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch state {
	case http.StateNew:
		full := len(c.idle)+len(c.active) >= maxClients
		if full && len(c.idle) > 0 {
			_ = c.idle[0].Close()
			c.idle = c.idle[1:]
		}
		c.idle = append(c.idle, conn)
	case http.StateIdle:
		c.remove(conn)
		c.idle = append(c.idle, conn)
	case http.StateClosed:
		c.remove(conn)
	}
}

func (c *clients) remove(conn net.Conn) {
	same := func(other net.Conn) bool { return other == conn }
	c.idle = slices.DeleteFunc(c.idle, same)
	c.active = slices.DeleteFunc(c.active, same)
}

// begin records that a request has arrived, and reports whether there is room for it.
func (c *clients) begin(conn net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(conn)
	if len(c.active) >= MaxRequests {
		c.idle = append(c.idle, conn)
		return false
	}
	c.active = append(c.active, conn)
	return true
}

// ServeHTTP implements http.Handler.
func (c *clients) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	conn, _ := r.Context().Value(connKey{}).(net.Conn)
	hasRoom := c.begin(conn)
	if !hasRoom && !c.isUrgent(r.URL.Path) {
		w.Header().Set("Connection", "close")
		reason := fmt.Sprintf("busy with %d other requests: try again later", MaxRequests)
		refuse(w, http.StatusServiceUnavailable, reason)
		return
	}
	c.handler.ServeHTTP(&timedResponse{ResponseWriter: w}, r)
}

func (c *clients) isUrgent(path string) bool {
	return slices.ContainsFunc(c.urgent, func(prefix string) bool {
		return strings.HasPrefix(path, prefix)
	})
}

// timedResponse is a response that the client must read within readTimeout.
type timedResponse struct {
	http.ResponseWriter
	begun bool
}

// begin sets the write deadline before the first write.
func (r *timedResponse) begin() {
	if !r.begun {
		r.begun = true
		deadline := time.Now().Add(readTimeout)
		// This never fails on our connections.
		_ = http.NewResponseController(r.ResponseWriter).SetWriteDeadline(deadline)
	}
}

func (r *timedResponse) WriteHeader(status int) {
	r.begin()
	r.ResponseWriter.WriteHeader(status)
}

func (r *timedResponse) Write(data []byte) (int, error) {
	r.begin()
	return r.ResponseWriter.Write(data)
}

// Unwrap supports http.ResponseController.
func (r *timedResponse) Unwrap() http.ResponseWriter { return r.ResponseWriter }
