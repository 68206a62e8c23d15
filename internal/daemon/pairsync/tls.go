package pairsync

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// OverTLS returns a Connector for links on which both nodes use TLS to prove that they have the pair key. Each request
// uses a new connection.
func OverTLS(streams peermsg.Streams) Connector {
	return func(server api.Partner, admitter api.Admitter, env nodeview.Env) Link {
		return &tlsLink{streams: streams, server: server, admitter: admitter, env: env, close: func() {}}
	}
}

// tlsLink implements Link with TLS, using certificates derived from the pair keys.
type tlsLink struct {
	streams  peermsg.Streams
	server   api.Partner
	admitter api.Admitter
	env      nodeview.Env

	keys    []secret.Key               // the keys from which tls was made
	close   func()                     // stops listening for other nodes
	tls     atomic.Pointer[tls.Config] // nil while there is no key
	serving atomic.Bool                // true while listening for other nodes
}

func (l *tlsLink) Close() { l.close() }

func (l *tlsLink) Keyed() bool { return l.tls.Load() != nil }

// tlsConfig returns the TLS settings for the current pair keys, or an error if this node has no key.
func (l *tlsLink) tlsConfig() (*tls.Config, error) {
	if config := l.tls.Load(); config != nil {
		return config, nil
	}
	return nil, errors.New("this node has no pair key any more")
}

func (l *tlsLink) UseKeys(keys []secret.Key) error {
	if len(keys) == 0 {
		l.keys = nil
		l.tls.Store(nil)
		return nil
	}
	if !slices.Equal(keys, l.keys) {
		next, err := peermsg.TLS(keys)
		if err != nil {
			return err
		}
		l.keys = keys
		l.tls.Store(next)
	}
	if l.serving.Load() {
		return nil
	}
	listener, err := l.streams.Listen()
	if err != nil {
		return fmt.Errorf("other nodes cannot share their overrides with this node: %w", err)
	}
	serving, stop := context.WithCancel(l.env.Background)
	l.close = stop
	l.serving.Store(true)
	current := func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if hello.ServerName != "" {
			return l.admitter.TLS(hello.ServerName)
		}
		return l.tlsConfig()
	}
	keyed := keyedListener{Listener: listener, current: &l.tls}
	secured := tls.NewListener(keyed, &tls.Config{GetConfigForClient: current})
	l.env.Go(func() {
		defer l.serving.Store(false)
		defer stop()
		if err := api.ServePartner(serving, secured, l.server, l.admitter, l.env.Log); err != nil {
			l.env.Log.Error("cannot answer other nodes; retrying", "error", err)
		}
	})
	return nil
}

// keyedListener wraps a listener so that its connections stop working when the pair keys change.
type keyedListener struct {
	net.Listener
	current *atomic.Pointer[tls.Config]
}

func (l keyedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return keyedConn{Conn: conn, current: l.current, opened: l.current.Load()}, nil
}

// keyedConn is a connection whose reads fail once the pair keys have changed.
type keyedConn struct {
	net.Conn
	current *atomic.Pointer[tls.Config]
	opened  *tls.Config // the value of current when the connection was accepted
}

func (c keyedConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	if c.current.Load() != c.opened {
		return 0, net.ErrClosed
	}
	return n, err
}

// reason turns the error from a request to another node into a message for the operator. It leaves out the request's
// name, and suggests a fix for the usual causes.
func reason(err error) string {
	remote, ok := errors.AsType[*net.OpError](err)
	if ok && remote.Op == "remote error" { // the other node rejected our certificate
		err = secret.ErrOtherKey
		noKey := tls.AlertError(peermsg.AlertNoKey)
		if remote.Err.Error() == noKey.Error() {
			err = errors.New("it has no usable pair key" + phrase.Remedy("copy pair.key there, with mode 600"))
		}
	}
	if isUnreachable(err) {
		const remedy = "if haldir is still running there, open that port in both nodes' firewalls"
		return fmt.Sprintf("it does not answer on TCP port %d%s", peermsg.Port, phrase.Remedy(remedy))
	}
	if cause := errors.Unwrap(err); cause != nil {
		return cause.Error()
	}
	return err.Error()
}

// isUnreachable reports whether a request failed without any response from the other node, as happens while a network
// link is down.
func isUnreachable(err error) bool {
	causes := []error{
		context.DeadlineExceeded, os.ErrDeadlineExceeded,
		syscall.EHOSTUNREACH, syscall.ENETUNREACH, syscall.ENETDOWN, syscall.EADDRNOTAVAIL,
	}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

func (l *tlsLink) Client(other peermsg.Peer, by string) api.Partner {
	return api.NewPartner(other.Node, by, func(ctx context.Context) (net.Conn, error) {
		config, err := l.tlsConfig()
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, exchangeTimeout) // the node may have disappeared
		defer cancel()
		conn, err := l.streams.Dial(ctx, other.Interface, other.From)
		if isUnreachable(err) {
			return nil, err
		}
		if err != nil {
			const remedy = "if haldir is running there, copy the pair key to it and open the port in its firewall"
			return nil, fmt.Errorf("it does not accept connections on TCP port %d%s",
				peermsg.Port, phrase.Remedy(remedy))
		}
		secured := tls.Client(conn, config)
		if err := secured.HandshakeContext(ctx); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return secured, nil
	})
}
