package partner

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// tlsConfig returns the TLS configuration with the present keys.
func (p *Pair) tlsConfig() (*tls.Config, error) {
	if config := p.tls.Load(); config != nil {
		return config, nil
	}
	return nil, errors.New("this node has no pair key any more")
}

// useKeys reads the key file, so that a new file takes effect by itself. Once there is a key, this node accepts
// connections of other directors, until the file has no key any more. If the file cannot be read, this node keeps
// listening but refuses each connection, and the other directors report that it has no usable key.
func (p *Pair) useKeys() error {
	keys, err := p.Keys()
	if err == nil {
		ids := slicesx.Map(keys, func(k secret.Key) string { return hex.EncodeToString(k.Derive("orders")[:8]) })
		_ = p.node.Visit(p.env.Background, func(v node.View, b *override.Book) error {
			p.record(b.SetKeys(v, ids))
			return nil
		})
	}
	if len(keys) == 0 {
		p.keys = nil
		p.tls.Store(nil)
		if err == nil {
			p.close()
		}
		return err
	}
	if !slices.Equal(keys, p.keys) {
		next, err := peer.TLS(keys)
		if err != nil {
			return err
		}
		p.keys = keys
		p.tls.Store(next)
	}
	if p.serving.Load() {
		return nil
	}
	listener, err := p.Streams.Listen()
	if err != nil {
		return fmt.Errorf("other directors cannot share their orders with this node: %w", err)
	}
	serving, stop := context.WithCancel(p.env.Background)
	p.close = stop
	p.serving.Store(true)
	current := func(*tls.ClientHelloInfo) (*tls.Config, error) { return p.tlsConfig() }
	p.env.Go(func() {
		defer p.serving.Store(false)
		defer stop()
		if err := api.ServePartner(serving, tls.NewListener(keyedListener{listener, &p.tls}, &tls.Config{GetConfigForClient: current}), p, p.env.Log); err != nil {
			p.env.Log.Error("cannot answer other directors; retrying", "error", err)
		}
	})
	return nil
}

// keyedListener accepts connections that last only as long as the keys with which they were opened.
type keyedListener struct {
	net.Listener
	current *atomic.Pointer[tls.Config]
}

func (l keyedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return keyedConn{conn, l.current, l.current.Load()}, nil
}

type keyedConn struct {
	net.Conn
	current *atomic.Pointer[tls.Config]
	opened  *tls.Config
}

func (c keyedConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	if c.current.Load() != c.opened {
		return 0, net.ErrClosed
	}
	return n, err
}

// reason returns why a request to another director failed, without the name of the request.
func reason(err error) string {
	if remote, ok := errors.AsType[*net.OpError](err); ok && remote.Op == "remote error" { // it refuses our certificate
		err = secret.ErrOtherKey
		if remote.Err.Error() == tls.AlertError(peer.AlertNoKey).Error() {
			err = errors.New("it has no usable pair key (remedy: copy pair.key there, with mode 600)")
		}
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("it does not answer on TCP port %d (remedy: haldir check --director on both nodes tests their firewalls)", peer.Port)
	}
	return cmp.Or(errors.Unwrap(err), err).Error()
}

// client returns a client of another director, for a request of an operator.
func (p *Pair) client(other peer.Peer, by string) *api.Client {
	return api.NewPartner(other.Node, by, func(ctx context.Context) (net.Conn, error) {
		config, err := p.tlsConfig()
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, exchangeTimeout) // the node may have disappeared
		defer cancel()
		conn, err := p.Streams.Dial(ctx, other.Interface, other.From)
		if err != nil {
			return nil, fmt.Errorf("it does not accept connections on TCP port %d (remedy: if it runs, copy the pair key there, and open the port in its firewall)", peer.Port)
		}
		secured := tls.Client(conn, config)
		if err := secured.HandshakeContext(ctx); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
		return secured, nil
	})
}
