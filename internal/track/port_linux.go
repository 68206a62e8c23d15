package track

import (
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

const (
	// handshakeTimeout is generous, because on loopback the kernel answers immediately unless the queue is full.
	handshakeTimeout = 300 * time.Millisecond
	// probeEvery is the shortest time between two empty connections to a healthy server. It's a little under a second, so
	// that the checks' jitter doesn't skip one.
	probeEvery = 900 * time.Millisecond
	// holdTime is how long an empty connection to a published port stays open. A server waits for a request, but
	// docker-proxy doesn't if its container is dead.
	holdTime = 100 * time.Millisecond
	// closeTime is how long the server then has to close its side, before we look at its queue instead.
	closeTime = 100 * time.Millisecond
)

// patience returns how long a Port check lets clients wait. An operator's fall and every can make that longer.
func patience(fall int, every time.Duration) time.Duration {
	return max(AcceptTimeout, time.Duration(fall)*every)
}

// PortTimeout returns the timeout that a Port check needs to watch a queue for long enough.
func PortTimeout(fall int, every time.Duration) time.Duration {
	return patience(fall, every) + fewestReadings*longestPause
}

// Port passes while a server on this host listens on the target's port and accepts its clients, however slowly.
type Port struct {
	// Probe makes the check open an empty connection once a second, which finds a hang without any clients. That's only
	// for web ports, because a proxy in TCP mode passes it on, and MySQL blocks a host that keeps doing that.
	Probe bool `json:"probe,omitempty"`
}

func (p Port) checker(servers *Servers) (healthcheck.Checker, error) {
	c := &portCheck{Port: p, servers: servers}
	return c.check, nil
}

type portCheck struct {
	Port
	servers *Servers

	mu       sync.Mutex
	passedAt time.Time // when the last probe began, if it passed
	listener *listener // nil while the port is closed
}

// listener is what the probes have learned about the program on a port since it was opened.
type listener struct {
	published bool // it's docker-proxy
	closes    bool // it has closed an empty connection
}

var accepting = healthcheck.Result{Outcome: healthcheck.Pass, Reason: healthcheck.ReasonConnected}

func (c *portCheck) check(ctx context.Context, now time.Time, t healthcheck.Target) (result healthcheck.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.Probe && now.Sub(c.passedAt) >= probeEvery {
		dialer := net.Dialer{Timeout: handshakeTimeout, KeepAlive: -1}
		if conn, err := dialer.DialContext(ctx, "tcp", t.Address.String()); err == nil { // otherwise see below
			if result = c.probe(ctx, now, t, conn.(*net.TCPConn)); result.Outcome == healthcheck.Pass {
				c.passedAt = now
			}
			return result
		}
	}
	result = handshake(ctx, t)
	if result.Reason == healthcheck.ReasonRefused {
		c.listener, c.passedAt = nil, time.Time{}
	}
	if result.Reason == healthcheck.ReasonTimeout || (result.Outcome == healthcheck.Pass && !c.Probe) {
		result, _ = c.judgeQueue(ctx, now, t, result)
	}
	return result
}

func handshake(ctx context.Context, t healthcheck.Target) healthcheck.Result {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	return healthcheck.Handshake(ctx, time.Now(), t)
}

// judgeQueue returns what the port's accept queue shows, or ifEmpty and true if nobody is waiting.
func (c *portCheck) judgeQueue(
	ctx context.Context, began time.Time, t healthcheck.Target, ifEmpty healthcheck.Result,
) (result healthcheck.Result, empty bool) {
	switch queue, err := c.servers.AwaitAccept(ctx, t.Address.Port(), began.Add(patience(t.Fall, t.Every))); {
	case err != nil, queue == Empty: // without tcp_diag, the handshake is all the evidence there is
		return ifEmpty, true
	case queue == Spared:
		return healthcheck.Result{Outcome: healthcheck.Pass, Reason: healthcheck.ReasonConnected, Detail: SparedDetail}, false
	case queue == Stuck:
		return healthcheck.Result{Outcome: healthcheck.Fail, Reason: healthcheck.ReasonHangs, Decided: true}, false
	}
	return accepting, false
}

// probe sends nothing on a new connection, and closes its own side. Every web server then closes the connection too,
// without logging it or asking a backend, whether it expects HTTP, TLS or the PROXY protocol.
func (c *portCheck) probe(
	ctx context.Context, began time.Time, t healthcheck.Target, conn *net.TCPConn,
) healthcheck.Result {
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	port := t.Address.Port()
	if c.listener == nil {
		c.listener = &listener{published: c.servers.Publishes(port)}
	}
	if c.listener.published {
		if _, closed := awaitServer(conn, time.Now().Add(holdTime)); closed {
			const detail = "through docker-proxy"
			return healthcheck.Result{Outcome: healthcheck.Fail, Reason: healthcheck.ReasonClosed, Detail: detail}
		}
	}
	_ = conn.CloseWrite() // an error shows up in the next read
	if reacted, _ := awaitServer(conn, time.Now().Add(closeTime)); reacted {
		c.listener.closes = true
		return accepting
	}
	if result, empty := c.judgeQueue(ctx, began, t, accepting); !empty || !c.listener.closes {
		return result
	}
	// The connection was accepted, unless it went to a container, whose queue we can't see.
	here, err := tcpconn.EndsHere(ctx, conn.LocalAddr().(*net.TCPAddr).AddrPort(), port)
	if err != nil || (here && !c.listener.published) {
		return accepting
	}
	if reacted, _ := awaitServer(conn, began.Add(patience(t.Fall, t.Every))); reacted {
		return accepting
	}
	const detail = "the server in the container doesn't react"
	return healthcheck.Result{Outcome: healthcheck.Fail, Reason: healthcheck.ReasonTimeout, Detail: detail, Decided: true}
}

// awaitServer reports whether the server sends something or closes the connection before the deadline.
func awaitServer(conn net.Conn, deadline time.Time) (reacted, closed bool) {
	_ = conn.SetReadDeadline(deadline) // only fails if the read does too
	var greeting [512]byte
	_, err := conn.Read(greeting[:])
	reacted = !errors.Is(err, os.ErrDeadlineExceeded)
	return reacted, reacted && err != nil
}
