package director

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// shareEvery is the time between two exchanges while nothing happens.
	shareEvery = 5 * time.Second
	// exchangeBound is how long the other directors may take to answer.
	exchangeBound = 3 * time.Second
	// exchangesBound is how long an operator waits for an exchange. It allows for an earlier exchange that is still
	// running.
	exchangesBound = 2*exchangeBound + time.Second
)

// The problems of a director that is away, and of one whose exchange has not ended in time.
const silent, notAsked = "it is silent", "it has not been asked yet"

// sharing owns the connections to directors with the same key.
type sharing struct {
	wake      chan struct{} // starts an exchange
	exchanges rounds[[]api.Partnership]
	keys      []secret.Key // used only by the running exchange, like the field close
	close     func()       // closes the port for other directors
	tls       atomic.Pointer[tls.Config]
	// serving is true while other directors can connect.
	serving atomic.Bool

	ids     []string          // identify the keys without revealing them
	problem retry.LastError   // why the keys are not used
	results []api.Partnership // of the last exchange; replaced, never changed
	reached []peer.Peer       // the directors that answered in the last exchange

	confirmed   api.Confirmed          // the last change of the pair that was confirmed
	followed    int64                  // the stamp of the last such change that this node tried to apply
	followAgain time.Time              // when this node tries again after a failure
	different   map[string]otherConfig // by node
	uninstalled string                 // why the running files are not installed
}

// keyed reports whether this node has a key.
func (s *sharing) keyed() bool { return s.tls.Load() != nil }

// config returns the TLS configuration with the present keys.
func (s *sharing) config() (*tls.Config, error) {
	if config := s.tls.Load(); config != nil {
		return config, nil
	}
	return nil, errors.New("this node has no pair key any more")
}

// share exchanges orders with the other directors after each change and from time to time, until ctx ends.
func (d *Director) share(ctx context.Context) {
	_ = d.do(ctx, d.followMaintenance) // a crash may have prevented it
	for {
		d.readAndRenew(ctx)
		d.exchangeAll(ctx)
		select {
		case <-ctx.Done():
			return
		case <-d.sharing.wake:
		case <-time.After(shareEvery):
		}
	}
}

// exchangeAll exchanges orders with all other directors, and returns the result for each. Without a key there are no
// results. exchangeAll must not run on the loop.
func (d *Director) exchangeAll(ctx context.Context) []api.Partnership {
	if d.Streams == nil {
		return nil
	}
	results, err := d.sharing.exchanges.wait(ctx, exchangesBound)
	if err != nil { // the disk with the keys may not answer
		_ = d.do(d.background, func() { results = slices.Clone(d.sharing.results) })
		for i := range results {
			results[i].Problem = cmp.Or(results[i].Problem, notAsked)
		}
	}
	return results
}

// exchangeOnce is one exchange with all other directors. Only sharing.exchanges calls it.
func (d *Director) exchangeOnce() (results []api.Partnership) {
	keysErr := d.useKeys()
	ctx, cancel := context.WithTimeout(d.background, exchangeBound)
	defer cancel()
	var reached []peer.Peer
	if d.sharing.keyed() {
		results, reached = d.exchangeWith(ctx)
		d.betweenReloads(d.keepChange)
	}
	_ = d.do(d.background, func() {
		for _, r := range results {
			if !slices.Contains(d.sharing.results, r) {
				d.Log.Info("sharing orders", "node", r.Node, "problem", r.Problem)
			}
		}
		d.sharing.problem.Record(keysErr)
		d.sharing.results, d.sharing.reached = results, reached
	})
	return results
}

// useKeys reads the key file, so that a new file takes effect by itself. Once there is a key, this node accepts
// connections of other directors, until the file has no key any more. If the file cannot be read, this node keeps
// listening but refuses each connection, and the other directors report that it has no usable key.
func (d *Director) useKeys() error {
	s := &d.sharing
	keys, err := d.Keys()
	if err == nil {
		ids := slicesx.Map(keys, func(k secret.Key) string { return hex.EncodeToString(k.Derive("orders")[:8]) })
		_ = d.do(d.background, func() { d.dropWaiting(ids) })
	}
	if len(keys) == 0 {
		s.keys = nil
		s.tls.Store(nil)
		if err == nil {
			s.close()
		}
		return err
	}
	if !slices.Equal(keys, s.keys) {
		next, err := peer.TLS(keys)
		if err != nil {
			return err
		}
		s.keys = keys
		s.tls.Store(next)
	}
	if s.serving.Load() {
		return nil
	}
	listener, err := d.Streams.Listen()
	if err != nil {
		return fmt.Errorf("other directors cannot share their orders with this node: %w", err)
	}
	serving, stop := context.WithCancel(d.background)
	s.close = stop
	s.serving.Store(true)
	current := func(*tls.ClientHelloInfo) (*tls.Config, error) { return s.config() }
	d.parts.Go(func() {
		defer s.serving.Store(false)
		defer stop()
		if err := api.ServePartner(serving, tls.NewListener(listener, &tls.Config{GetConfigForClient: current}), d, d.Log); err != nil {
			d.Log.Error("cannot answer other directors; retrying", "error", err)
		}
	})
	return nil
}

// exchangeWith exchanges orders with every director that may have the same key.
func (d *Director) exchangeWith(ctx context.Context) (results []api.Partnership, reached []peer.Peer) {
	var others []peer.Peer
	var ours []api.Exchange             // ours[i] is sent to others[i]
	problems := make(map[string]string) // by node
	err := d.do(ctx, func() {
		now, named := time.Now(), d.index().nodes
		for _, name := range named {
			problems[name] = silent
		}
		delete(problems, d.config.Node)
		for _, p := range d.peers.book.Peers(now) {
			candidate := !p.Silent(now) && p.Node != d.config.Node && (len(named) == 0 || slices.Contains(named, p.Node))
			if candidate && status.Concerns(d.config, d.peers.masters, p) {
				e := d.shared(now)
				e.Known = d.sharing.different[p.Node].digest
				others, ours = append(others, p), append(ours, e)
			}
		}
	})
	if err != nil {
		return nil, nil
	}
	errs := make([]error, len(others))
	var exchanges sync.WaitGroup
	for i, p := range others {
		exchanges.Go(func() {
			theirs, err := d.partner(p, "").Exchange(ctx, ours[i])
			if err == nil {
				err = d.learn(ctx, p.Node, theirs)
			}
			if err == nil {
				err = d.learnConfig(ctx, theirs)
			}
			errs[i] = err
		})
	}
	exchanges.Wait()
	for i, p := range others {
		switch {
		case slices.ContainsFunc(reached, func(r peer.Peer) bool { return r.Node == p.Node }):
		// Other senders may have used the same name, such as a previous process.
		case errs[i] != nil:
			problems[p.Node] = reason(errs[i])
		default:
			problems[p.Node], reached = "", append(reached, p)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(problems)) {
		results = append(results, api.Partnership{Node: name, Problem: problems[name]})
	}
	return results, reached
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

// partner returns a client of another director, for a request of an operator.
func (d *Director) partner(p peer.Peer, by string) *api.Client {
	return api.NewPartner(p.Node, by, func(ctx context.Context) (net.Conn, error) {
		config, err := d.sharing.config()
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, exchangeBound) // the node may have disappeared
		defer cancel()
		conn, err := d.Streams.Dial(ctx, p.Interface, p.From)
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

// shared returns what this director shares with the others. It runs on the loop.
func (d *Director) shared(now time.Time) api.Exchange {
	return api.Exchange{
		Node: d.config.Node, At: now, Orders: d.orders.all().Shared(), Digest: d.config.Digest(),
		Confirmed: d.sharing.confirmed, Waits: d.rollback.waitsOnPair(),
		Numbers: d.advertNumbers.all(),
	}
}

// Exchange implements api.Partner.
func (d *Director) Exchange(ctx context.Context, theirs api.Exchange) (ours api.Exchange, err error) {
	if err := d.learn(ctx, theirs.Node, theirs); err != nil {
		return ours, err
	}
	err = d.do(ctx, func() {
		ours = d.shared(time.Now())
		if theirs.Digest != ours.Digest && theirs.Known != ours.Digest {
			ours.Files = d.config.Texts
		}
		if theirs.Confirmed.Stamp > max(d.sharing.confirmed.Stamp, d.sharing.followed) {
			syncx.Wake(d.sharing.wake) // this node may have missed the change
		}
	})
	return ours, err
}

// learn adopts the orders of another director that are newer than those of this node.
func (d *Director) learn(ctx context.Context, from string, theirs api.Exchange) error {
	return d.try(ctx, func() error {
		if theirs.Node != from || from == d.config.Node {
			return api.Invalid("the director that answers is called %q, and this one %q", theirs.Node, d.config.Node)
		}
		d.advertNumbers.file.Restore(theirs.Numbers)
		received := desired.Overrides(theirs.Orders).Received(d.config, time.Until(theirs.At))
		next, news := d.orders.all().Merge(received)
		if len(news) == 0 {
			return nil
		}
		d.orders.overrides, d.orders.records = next.Split()
		for _, o := range news {
			switch {
			case o.What != api.OverrideMaintenance:
				d.Log.Info("order from another director", "from", from, "service", o.Service, "real", o.Real, "what", o.What, "revoked", o.Revoked, "by", o.By, "reason", o.Reason)
				d.happened(orderEvent(api.Order{Action: o.Action(), Service: o.Service, Real: o.Real, Weight: o.Weight, Reason: o.Reason}, o.By))
			case o.Real == d.config.Node:
				d.followMaintenance()
			}
		}
		d.update()
		d.saveSoon()
		return nil
	})
}
