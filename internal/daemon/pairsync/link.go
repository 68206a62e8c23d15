package pairsync

import (
	"cmp"
	"encoding/hex"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Link carries requests in both directions between nodes that have the same pair key.
type Link interface {
	// UseKeys makes the link accept only nodes that have one of the given keys, and cuts off connections that were
	// opened before the keys changed. With no keys, it refuses every node. UseKeys and Close must not be called
	// concurrently.
	UseKeys(keys []secret.Key) error
	// Close stops listening until UseKeys is next called with a key.
	Close()
	// Keyed reports whether the link has at least one pair key.
	Keyed() bool
	// Client returns a client for sending requests to the node other. by names the operator on whose behalf they're
	// made.
	Client(other peermsg.Peer, by string) api.Partner
}

// Connector creates a Link that passes incoming requests from other nodes to server, and those from machines with a
// token to admitter.
type Connector func(server api.Partner, admitter api.Admitter, env nodeview.Env) Link

// useKeys reads the pair key file and passes the keys to the link. It runs before every sync, so a new key file takes
// effect automatically. If there is no key, the link stops listening. If the file can't be read, the link keeps
// listening but refuses every connection, so that the other nodes can report that this one has no usable key.
func (p *Syncer) useKeys() error {
	keys, readErr := p.Keys()
	if readErr == nil {
		ids := slicesx.Map(keys, keyID)
		_ = p.node.Visit(p.env.Background, func(v nodeview.View, store *override.Store) error {
			events := store.SetKeys(v, ids)
			p.record(events)
			return nil
		})
		if len(keys) == 0 {
			defer p.link.Close()
		}
	}
	linkErr := p.link.UseKeys(keys)
	return cmp.Or(linkErr, readErr)
}

// keyID returns a short identifier for a pair key, which can be stored with the overrides without revealing the key.
func keyID(k secret.Key) string {
	const length = 8 // in bytes
	derived := k.Derive("orders")
	return hex.EncodeToString(derived[:length])
}
