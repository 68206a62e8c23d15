package partner

import (
	"log/slog"
	"maps"
	"net/netip"
	"sync"

	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// acquaintance is what this node last knew of a partner. It is all that this node has while the partner is away, or while a change
// keeps the nodes from hearing each other.
type acquaintance struct {
	// Interface and Address are where the partner last answered.
	Interface string     `json:"interface,omitempty"`
	Address   netip.Addr `json:"address,omitzero"`
	Digest    string     `json:"digest,omitempty"` // of its configuration, without a change that waits
	Stamp     int64      `json:"stamp,omitempty"`  // of its api.Confirmed
	Waits     bool       `json:"waits,omitempty"`  // a change of the pair waits to be confirmed there
}

// acquaintances holds an acquaintance for each partner, and outlives a reboot. It is safe for concurrent use.
type acquaintances struct {
	mu     sync.Mutex
	file   *statefile.File[map[string]acquaintance]
	byNode map[string]acquaintance // replaced, never changed
}

func newAcquaintances(state *statefile.Folder) *acquaintances {
	unsaved := problems.Kind{Log: "cannot save what is known of the other node", Level: slog.LevelWarn, Quiet: true}
	file := statefile.NewFile[map[string]acquaintance](state, "partners.json", unsaved)
	return &acquaintances{file: file, byNode: file.Load("a reload of the pair is refused until the other node has answered")}
}

func (a *acquaintances) all() map[string]acquaintance {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.byNode
}

func (a *acquaintances) update(name string, change func(*acquaintance)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	next, known := make(map[string]acquaintance), a.byNode[name]
	maps.Copy(next, a.byNode)
	change(&known)
	next[name], a.byNode = known, next
	a.file.Set(next)
}

func (a *acquaintances) setWaits(name string, waits bool) {
	a.update(name, func(known *acquaintance) { known.Waits = waits })
}
