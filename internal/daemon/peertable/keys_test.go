package peertable

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/vrrp"
)

// The previous key signs until every other director has shown the new one. It is accepted as long as another director
// may still sign with it.
func TestCompareFindsNodesWithoutTheNewKey(t *testing.T) {
	old := []vrrp.HMACKey{{ID: 1, Secret: []byte("old")}}
	next := []vrrp.HMACKey{{ID: 1, Secret: []byte("new")}}
	shows := func(node string, file, signs []string) peermsg.Peer {
		return peermsg.Peer{Node: node, KeyProofs: file, SigningKeyProof: signs[0]}
	}
	pair := []string{"lvs2"}
	has := proofs(next, "lvs2")
	had := proofs(old, "lvs2")
	tests := map[string]struct {
		nodes         []string
		peers         []peermsg.Peer
		lacking       []string
		ready, behind bool
	}{
		"no other node": {},
		"it was never heard": {
			nodes:   pair,
			lacking: []string{"lvs2"},
			behind:  true,
		},
		"it has the key": {
			nodes: pair,
			peers: []peermsg.Peer{shows("lvs2", has, has)},
			ready: true,
		},
		"it still signs with the previous key": {
			nodes:  pair,
			peers:  []peermsg.Peer{shows("lvs2", has, had)},
			ready:  true,
			behind: true,
		},
		"it lacks the key": {
			nodes:   pair,
			peers:   []peermsg.Peer{shows("lvs2", had, had)},
			lacking: []string{"lvs2"},
			behind:  true,
		},
		"it repeats what lvs1 has shown": {
			nodes:   pair,
			peers:   []peermsg.Peer{shows("lvs2", proofs(next, "lvs1"), had)},
			lacking: []string{"lvs2"},
			behind:  true,
		},
		"another host says that it lacks it": {
			nodes: pair,
			peers: []peermsg.Peer{shows("lvs2", has, has), shows("lvs2", had, had)},
			ready: true,
		},
		"a third director has not shown the key": {
			nodes:   []string{"lvs2", "lvs3"},
			peers:   []peermsg.Peer{shows("lvs2", has, has)},
			lacking: []string{"lvs3"},
			behind:  true,
		},
	}
	for name, c := range tests {
		keys := advertKeys{used: old, file: next}
		lacking, ready, behind := keys.compare(c.nodes, c.peers)
		if !slices.Equal(lacking, c.lacking) {
			t.Errorf("%s: %q lack the key, want %q", name, lacking, c.lacking)
		}
		if ready != c.ready || behind != c.behind {
			t.Errorf("%s: ready: %v, behind: %v, want %v and %v", name, ready, behind, c.ready, c.behind)
		}
	}
}

// The previous key signs until the other directors are ready. It is accepted for a while after that, and longer if a
// director may still sign with it.
func TestReplacedKeyExpires(t *testing.T) {
	old := []vrrp.HMACKey{{ID: 1, Secret: []byte("old")}}
	next := []vrrp.HMACKey{{ID: 1, Secret: []byte("new")}}
	now := time.Now()
	keys := advertKeys{used: old, file: old}
	keys.read(next, now)
	steps := []struct {
		after         time.Duration
		ready, behind bool
		used          string
	}{
		{after: 0, behind: true, used: "old new"},
		{after: 24 * time.Hour, behind: true, used: "old new"},
		{after: time.Second, ready: true, behind: true, used: "new old"},
		{after: 24 * time.Hour, ready: true, behind: true, used: "new old"},
		{after: time.Second, ready: true, used: "new"},
		{after: time.Second, behind: true, used: "new"},
	}
	for _, step := range steps {
		now = now.Add(step.after)
		keys.renew(step.ready, step.behind, now)
		var used []string
		for _, k := range keys.used {
			used = append(used, string(k.Secret))
		}
		if got := strings.Join(used, " "); got != step.used {
			t.Errorf("ready: %v, behind: %v: the keys are %s, want %s", step.ready, step.behind, got, step.used)
		}
	}
}
