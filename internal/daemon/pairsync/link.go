package pairsync

import (
	"cmp"
	"encoding/hex"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Link carries the requests between directors that have the same pair key.
type Link interface {
	// UseKeys makes the link accept only directors with one of the keys, and ends all that was opened with other
	// keys. Without keys it refuses every director. UseKeys and Close are called by one goroutine at a time.
	UseKeys(keys []secret.Key) error
	// Close stops listening until UseKeys gets a key.
	Close()
	// Keyed reports whether the link has a key.
	Keyed() bool
	// Client returns another director. The argument by names the operator who makes the requests.
	Client(other peermsg.Peer, by string) api.Partner
}

// Connector returns a link that passes the requests of other directors to server.
type Connector func(server api.Partner, env nodeview.Env) Link

// useKeys reads the key file, so that a new file takes effect by itself. If the file cannot be read, this node keeps
// listening but refuses each connection, and the other directors report that it has no usable key.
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

// keyID identifies a key in the record of the overrides, without revealing it.
func keyID(k secret.Key) string {
	const length = 8 // in bytes
	derived := k.Derive("orders")
	return hex.EncodeToString(derived[:length])
}
