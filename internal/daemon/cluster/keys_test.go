package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/vrrp"
)

// The previous key signs until every other director has shown the new one. It is accepted as long as another director
// may still sign with it.
func TestCompareFindsNodesWithoutTheNewKey(t *testing.T) {
	old := []vrrp.HMACKey{{ID: 1, Secret: []byte("old")}}
	next := []vrrp.HMACKey{{ID: 1, Secret: []byte("new")}}
	shows := func(node string, file, signs []string) peer.Peer {
		return peer.Peer{Message: peer.Message{Node: node, Keys: file, Signs: signs[0]}}
	}
	pair := []string{"lvs2"}
	has := proofs(next, "lvs2")
	had := proofs(old, "lvs2")
	tests := map[string]struct {
		nodes []string
		peers []peer.Peer
		want  string // lacking, ready, behind
	}{
		"no other node":                        {nil, nil, "[] false false"},
		"it was never heard":                   {pair, nil, "[lvs2] false true"},
		"it has the key":                       {pair, []peer.Peer{shows("lvs2", has, has)}, "[] true false"},
		"it still signs with the previous key": {pair, []peer.Peer{shows("lvs2", has, had)}, "[] true true"},
		"it lacks the key":                     {pair, []peer.Peer{shows("lvs2", had, had)}, "[lvs2] false true"},
		"it repeats what lvs1 has shown": {
			pair, []peer.Peer{shows("lvs2", proofs(next, "lvs1"), had)}, "[lvs2] false true",
		},
		"another host says that it lacks it": {
			pair, []peer.Peer{shows("lvs2", has, has), shows("lvs2", had, had)}, "[] true false",
		},
		"a third director has not shown the key": {
			[]string{"lvs2", "lvs3"}, []peer.Peer{shows("lvs2", has, has)}, "[lvs3] false true",
		},
	}
	for name, c := range tests {
		keys := advertKeys{used: old, file: next}
		lacking, ready, behind := keys.compare(c.nodes, c.peers)
		if got := fmt.Sprint(lacking, ready, behind); got != c.want {
			t.Errorf("%s: lacking, ready and behind are %s, want %s", name, got, c.want)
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
		{0, false, true, "old new"}, {24 * time.Hour, false, true, "old new"}, {time.Second, true, true, "new old"},
		{24 * time.Hour, true, true, "new old"}, {time.Second, true, false, "new"}, {time.Second, false, true, "new"},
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
