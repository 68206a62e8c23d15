package director

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// signingPair is a pair whose adverts are signed with its keys.
type signingPair struct {
	*pairOfNodes
	length  atomic.Int64 // of the last advert
	unnamed bool         // the configuration does not name the nodes
}

// hmacTrailerLength is the number of octets that a signature adds to an advert.
const hmacTrailerLength = 28

var addressOf = map[string]string{"lvs1": "192.0.2.1", "lvs2": "192.0.2.2"}

func startSigning(t *testing.T) *signingPair {
	return startSigningWith(t, func(*testNode) {})
}

// startSigningWith starts a pair after it has called prepare for each node.
func startSigningWith(t *testing.T, prepare func(*testNode)) *signingPair {
	segment := &applytest.Segment{}
	nodes := startPairWith(t, func(n *testNode) {
		n.host.Segment = segment
		prepare(n)
		n.separateAdvertKeys()
	})
	p := &signingPair{pairOfNodes: nodes}
	p.lan.Tap(func(f vrrptest.Frame) {
		p.length.Store(int64(len(f.Message)))
	})
	return p
}

// separateAdvertKeys divides the node's key file into pair keys and keys for adverts. If there are no keys for adverts,
// the pair keys sign them.
func (n *testNode) separateAdvertKeys() {
	readFile := n.keys
	readKind := func(adverts bool) ([]secret.Key, error) {
		keys, err := readFile()
		otherKind := func(k secret.Key) bool { return k.Advert != adverts }
		return slices.DeleteFunc(slices.Clone(keys), otherKind), err
	}
	readPairKeys := func() ([]secret.Key, error) { return readKind(false /* adverts */) }
	n.keys = readPairKeys
	n.adverts = func() ([]secret.Key, error) {
		keys, err := readKind(true /* adverts */)
		if len(keys) == 0 && err == nil {
			keys, err = readPairKeys()
		}
		if len(keys) == 0 && err == nil {
			err = errors.New("there is no key")
		}
		return keys, err
	}
}

// reloadWithMode changes the mode on both nodes, and returns the errors.
func (p *signingPair) reloadWithMode(mode vrrp.HMACMode) (errs string) {
	p.Helper()
	for name, n := range p.nodes {
		next := configtest.Pair(name)
		next.VRRP[0].HMAC = string(mode)
		next.VRRP[0].Units = n.config.VRRP[0].Units
		if p.unnamed {
			next.VRRP[0].Priorities = config.Priorities{}
		}
		n.setFile(next, nil)
		result, err := n.director.backend.Reload(p.Context())
		if err != nil {
			p.Fatal(err)
		}
		errs += strings.Join(result.Errors, "\n")
	}
	settle(3 * election)
	return errs
}

// enforce makes both nodes accept only signed adverts, in the steps that a reload requires.
func (p *signingPair) enforce() {
	p.Helper()
	for _, mode := range []vrrp.HMACMode{vrrp.HMACReceive, vrrp.HMACPermissive, vrrp.HMACEnforce} {
		if errs := p.reloadWithMode(mode); errs != "" {
			p.Fatal(errs)
		}
	}
}

// wantUndisturbed fails if a node has dropped an advert, or if lvs1 is not the only master since the start.
func (p *signingPair) wantUndisturbed(when string) {
	p.Helper()
	for name, n := range p.nodes {
		s, err := n.director.backend.Status(p.Context())
		if err != nil {
			p.Fatal(err)
		}
		r := s.Routers[0]
		want := uint64(0)
		if name == "lvs1" {
			want = 1
		}
		if len(r.Dropped) > 0 || r.Transitions["master"] != want {
			p.Errorf("%s: %s has dropped %v, and was master %d times, want %d",
				when, name, r.Dropped, r.Transitions["master"], want)
		}
	}
}

var (
	oldKey = secret.Key{ID: 1, Secret: secret.Text(strings.Repeat("a", 32))}
	newKey = secret.Key{ID: 1, Secret: secret.Text(strings.Repeat("b", 32))}
)

// A pair begins to sign by reloads, which need a key.
func TestAdvertsAreSignedWithTheKeyFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startSigning(t)
		defer p.end()
		if errs := p.reloadWithMode(vrrp.HMACReceive); !strings.Contains(errs, "there is no key") {
			t.Errorf("a reload without a key: %q", errs)
		}
		unsigned := p.length.Load()
		for _, address := range addressOf {
			p.lines.setKeys(address, oldKey)
		}
		for _, mode := range []vrrp.HMACMode{vrrp.HMACReceive, vrrp.HMACPermissive, vrrp.HMACEnforce} {
			if errs := p.reloadWithMode(mode); errs != "" {
				t.Error(errs)
			}
			p.wantUndisturbed(string(mode))
		}
		if signed := p.length.Load(); signed != unsigned+hmacTrailerLength {
			t.Errorf("adverts have %d octets, and %d before", signed, unsigned)
		}
		p.lines.setKeys("192.0.2.1")
		settle(2 * pairsync.ExchangeInterval)
		p.wantUndisturbed("without the file")
		s, err := p.nodes["lvs1"].director.backend.Status(t.Context())
		if err != nil || !mentions(s.Problems, "there is no key") {
			t.Errorf("the problems of a node that cannot start again: %q, %v", s.Problems, err)
		}
		p.lines.mu.Lock()
		p.lines.wrong = errors.New("other users can read it")
		p.lines.mu.Unlock()
		settle(2 * pairsync.ExchangeInterval)
		got := p.nodes["lvs1"].problems()
		if !strings.Contains(got, "the next start of haldir will be refused: other users can read it") {
			t.Errorf("the problems of a node whose file is readable: %q", got)
		}
	})
}

// A changed key file takes effect by itself. In whatever order the files change, each node accepts the adverts of the
// other.
func TestKeysAreReplacedWithoutAnInterruption(t *testing.T) {
	testenv.Long(t)
	testenv.Simulation(t)
	type step struct {
		node string
		keys []secret.Key
	}
	onlyNew := []secret.Key{newKey}
	below := []secret.Key{oldKey, newKey}
	above := []secret.Key{newKey, oldKey}
	tests := map[string][]step{
		"the new file is copied":             {{"lvs1", onlyNew}, {"lvs2", onlyNew}},
		"the new file is copied from lvs2":   {{"lvs2", onlyNew}, {"lvs1", onlyNew}},
		"the new key is added below":         {{"lvs1", below}, {"lvs2", below}, {"lvs1", onlyNew}, {"lvs2", onlyNew}},
		"the new key is added above":         {{"lvs1", above}, {"lvs2", above}, {"lvs2", onlyNew}, {"lvs1", onlyNew}},
		"lvs1 is ready before lvs2 begins":   {{"lvs1", below}, {"lvs1", onlyNew}, {"lvs2", below}, {"lvs2", onlyNew}},
		"lvs2 is ready before lvs1 begins":   {{"lvs2", above}, {"lvs2", onlyNew}, {"lvs1", above}, {"lvs1", onlyNew}},
		"one node is ready in a single step": {{"lvs2", onlyNew}, {"lvs1", below}, {"lvs1", onlyNew}},
	}
	for name, steps := range tests {
		for _, closed := range []bool{false, true} { // the firewalls may drop the connections that show who has the new key
			synctest.Test(t, func(t *testing.T) {
				p := startSigning(t)
				defer p.end()
				p.lines.setCut(closed)
				for _, address := range addressOf {
					p.lines.setKeys(address, oldKey)
				}
				p.enforce()
				for _, s := range steps {
					p.lines.setKeys(addressOf[s.node], s.keys...)
					settle(4 * pairsync.ExchangeInterval)
					p.wantUndisturbed(fmt.Sprintf("%s, closed: %v: %s", name, closed, s.node))
				}
			})
		}
	}
}

// signingSecret returns the secret of the key that signs the adverts of a node.
func (p *signingPair) signingSecret(node string) (key secret.Text) {
	p.Helper()
	n := p.nodes[node]
	n.onLoop(func() {
		keys := n.director.peerTable.Keys()
		key = secret.Text(keys[0].Secret)
	})
	return key
}

// Directors show their keys in their messages, so no connection between them is necessary.
func TestKeyOnlyForAdvertsIsReplacedWithoutAnInterruption(t *testing.T) {
	oldLine, newLine := oldKey, newKey
	oldLine.Advert = true
	newLine.Advert = true
	tests := map[string][]secret.Key{"with a pair key": {pairKey}, "without one": nil}
	for name, pair := range tests {
		oldFile := append(slices.Clone(pair), oldLine)
		newFile := append(slices.Clone(pair), newLine)
		synctest.Test(t, func(t *testing.T) {
			p := startSigning(t)
			defer p.end()
			for _, address := range addressOf {
				p.lines.setKeys(address, oldFile...)
			}
			p.enforce()
			settle(2 * pairsync.ExchangeInterval)
			for _, node := range []string{"lvs1", "lvs2"} {
				p.lines.setKeys(addressOf[node], newFile...)
				settle(time.Minute)
				p.wantUndisturbed(name + ": " + node)
			}
			if p.signingSecret("lvs1") != newKey.Secret || p.signingSecret("lvs2") != newKey.Secret {
				t.Errorf("%s: the previous key still signs", name)
			}
		})
	}
}

// A director that was away during the replacement returns with the previous key.
func TestKeyIsReplacedWhileTheOtherNodeIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startSigning(t)
		defer p.end()
		p.unnamed = true
		for _, address := range addressOf {
			p.lines.setKeys(address, oldKey)
		}
		p.enforce()
		settle(2 * pairsync.ExchangeInterval)
		p.kill("lvs2")
		settle(time.Minute)
		p.lines.setKeys("192.0.2.1", newKey)
		settle(time.Minute)
		p.start("lvs2")
		settle(time.Minute)
		p.wantUndisturbed("after the return")
	})
}

// A node that is installed again has only the new key, but the other one still signs with the previous key.
func TestNodeIsInstalledDuringTheReplacement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startSigning(t)
		defer p.end()
		for _, address := range addressOf {
			p.lines.setKeys(address, oldKey)
		}
		p.enforce()
		p.kill("lvs2")
		p.lines.setKeys("192.0.2.1", newKey)
		settle(time.Minute)
		if p.signingSecret("lvs1") != oldKey.Secret {
			t.Error("lvs1 signs with a key that lvs2 lacks")
		}
		two := p.nodes["lvs2"]
		two.state = t.TempDir()
		two.runDir = t.TempDir()
		two.restarted = false
		p.lines.setKeys("192.0.2.2", newKey)
		p.start("lvs2")
		settle(time.Minute)
		entered := p.status("lvs2").Routers[0].Transitions
		if entered["master"] != 0 {
			t.Errorf("lvs2 has entered %v, want that it was never master", entered)
		}
		if p.signingSecret("lvs1") != newKey.Secret {
			t.Error("lvs1 does not sign with the new key")
		}
	})
}

// keepalived shows its key only by its adverts.
func TestKeyIsReplacedOnAPairWithKeepalived(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startSigning(t)
		defer p.end()
		next := secret.Key{ID: 2, Secret: newKey.Secret}
		for _, address := range addressOf {
			p.lines.setKeys(address, oldKey)
		}
		p.enforce()
		p.kill("lvs2") // keepalived takes its place
		p.lines.setKeys("192.0.2.1", next, oldKey)
		settle(time.Minute)
		if p.signingSecret("lvs1") != oldKey.Secret {
			t.Error("lvs1 signs with a key that no other node has shown")
		}
		router := desired.Routers(configtest.Pair("lvs2"))[0]
		router.Priority = 200
		router.HMAC = &vrrp.HMAC{Mode: vrrp.HMACEnforce}
		for _, k := range []secret.Key{next, oldKey} {
			router.HMAC.Keys = append(router.HMAC.Keys, vrrp.HMACKey{ID: k.ID, Secret: []byte(k.Secret)})
		}
		host := p.lan.Host("keepalived", "eth0", netip.MustParseAddr("192.0.2.3"))
		keepalived := vrrp.NewSpeaker(host, func(vrrp.Transition) {}, discardLog())
		ctx, end := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- keepalived.Run(ctx) }()
		defer func() {
			end()
			<-ended
		}()
		keepalived.Set([]vrrp.RouterConfig{router}, nil)
		settle(election + 2*pairsync.ExchangeInterval)
		if p.signingSecret("lvs1") != next.Secret {
			t.Error("lvs1 signs with the previous key, although keepalived uses the new one")
		}
	})
}

// Until the new key is on both nodes, they understand each other after any restart. The status says what is left to do.
func TestReplacedKeySurvivesRestarts(t *testing.T) {
	testenv.Simulation(t)
	tests := map[string]func(*signingPair, *testNode){
		"the director dies": func(_ *signingPair, n *testNode) {
			n.killDirector()
			_ = n.endDirector()
			n.startDirector()
		},
		"the node dies": func(p *signingPair, _ *testNode) {
			p.kill("lvs1")
			settle(2 * election)
			p.start("lvs1")
		},
	}
	for name, restart := range tests {
		for _, noticed := range []bool{false, true} { // whether the director has read the new file before
			synctest.Test(t, func(t *testing.T) {
				p := startSigning(t)
				defer p.end()
				for _, address := range addressOf {
					p.lines.setKeys(address, oldKey)
				}
				p.enforce()
				settle(2 * time.Minute)
				p.lines.setKeys("192.0.2.1", newKey)
				if noticed {
					settle(2 * pairsync.ExchangeInterval)
				}
				one := p.nodes["lvs1"]
				two := p.nodes["lvs2"]
				restart(p, one)
				when := fmt.Sprintf("%s, noticed: %v", name, noticed)
				for range 20 {
					settle(time.Second)
					first := one.stateOf("edge")
					second := two.stateOf("edge")
					if first == vrrp.Master && second == vrrp.Master {
						t.Fatalf("%s: two masters", when)
					}
				}
				settle(2 * pairsync.ExchangeInterval)
				if got := one.problems(); !strings.Contains(got, "copy pair.key to lvs2") {
					t.Errorf("%s: problems %q", when, got)
				}
				if got := two.problems(); !strings.Contains(got, "copy pair.key from lvs1 to this node") {
					t.Errorf("%s: problems of the other node: %q", when, got)
				}
				p.lines.setKeys("192.0.2.2", newKey)
				settle(3 * pairsync.ExchangeInterval)
				if got := one.problems(); strings.Contains(got, "pair.key") {
					t.Errorf("%s: problems with the same key: %q", when, got)
				}
				for _, n := range p.nodes {
					s, err := n.director.backend.Status(t.Context())
					if err != nil || len(s.Routers[0].Dropped) > 0 {
						t.Errorf("%s: dropped %v, %v", when, s.Routers[0].Dropped, err)
					}
				}
			})
		}
	}
}

// A credential changes only with a restart, and its keys are never saved. So it has both keys during a replacement.
func TestKeyInACredentialIsReplacedWithoutACopyOnTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startSigningWith(t, func(n *testNode) { n.credential = true })
		defer p.end()
		for _, address := range addressOf {
			p.lines.setKeys(address, oldKey)
		}
		p.enforce()
		next := secret.Key{ID: 2, Secret: newKey.Secret}
		steps := []struct {
			node   string
			keys   []secret.Key
			signer secret.Key
		}{
			{"lvs1", []secret.Key{next, oldKey}, oldKey},
			{"lvs2", []secret.Key{next, oldKey}, next},
			{"lvs1", []secret.Key{next}, next},
			{"lvs2", []secret.Key{next}, next},
		}
		for i, step := range steps {
			p.kill(step.node)
			p.lines.setKeys(addressOf[step.node], step.keys...)
			settle(2 * election)
			p.start(step.node)
			settle(3 * pairsync.ExchangeInterval)
			for name, n := range p.nodes {
				dropped := p.status(name).Routers[0].Dropped
				if len(dropped) > 0 {
					t.Errorf("step %d: %s has dropped %v", i, name, dropped)
				}
				if p.signingSecret(name) != step.signer.Secret {
					t.Errorf("step %d: %s does not sign with key %d", i, name, step.signer.ID)
				}
				text, err := os.ReadFile(filepath.Join(n.state, "advert-keys.json"))
				if err != nil || strings.Contains(string(text), "secret") {
					t.Errorf("step %d: %s has saved %s, %v", i, name, text, err)
				}
			}
		}
	})
}

// An operator copies the new key to the other node late. Until then, the status names the remedy.
// TestReplacedKeyExpires has the longer times.
func TestKeyIsCopiedLate(t *testing.T) {
	testenv.Simulation(t)
	synctest.Test(t, func(t *testing.T) {
		p := startSigning(t)
		defer p.end()
		for _, address := range addressOf {
			p.lines.setKeys(address, oldKey)
		}
		p.enforce()
		p.lines.setKeys("192.0.2.1", newKey)
		settle(5 * time.Minute)
		p.wantUndisturbed("with the key only on lvs1")
		tests := map[string]string{
			"lvs1": "the new one has not been shown by lvs2 (remedy: copy pair.key to lvs2)",
			"lvs2": "lvs1 has a different pair key, " +
				"but signed adverts need the same one " +
				"(remedy: copy pair.key from lvs1 to this node)",
		}
		for name, want := range tests {
			if got := p.nodes[name].problems(); !strings.Contains(got, want) {
				t.Errorf("%s: problems %q, want %q", name, got, want)
			}
		}
		p.lines.setKeys("192.0.2.2", newKey)
		settle(2*keepReplaced + pairsync.ExchangeInterval)
		p.wantUndisturbed("with the same key")
		for name, n := range p.nodes {
			accepted := 0
			n.onLoop(func() { accepted = len(n.director.peerTable.Keys()) })
			if accepted != 1 {
				t.Errorf("%s accepts %d keys, want 1", name, accepted)
			}
			if p.signingSecret(name) != newKey.Secret {
				t.Errorf("%s does not sign with the new key", name)
			}
			if got := n.problems(); strings.Contains(got, "pair.key") {
				t.Errorf("%s: problems with the same key: %q", name, got)
			}
		}
	})
}

// An operator has made a key on each node. The verdict names the remedy, which helps at once.
func TestDifferentKeysAreNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startSigning(t)
		defer p.end()
		p.lines.setKeys("192.0.2.1", oldKey)
		p.lines.setKeys("192.0.2.2", newKey)
		p.enforce()
		tests := map[string]string{
			"lvs1": "if 192.0.2.2 is lvs2, give both nodes the same pair.key; otherwise stop haldir there",
			"lvs2": "if 192.0.2.1 is lvs1, give both nodes the same pair.key; otherwise stop haldir there",
		}
		for name, want := range tests {
			s, err := p.nodes[name].director.backend.Status(t.Context())
			if err != nil || s.Pair.State != api.PairTwoMasters || s.Pair.Remedy != want {
				t.Errorf("%s: %s, remedy %q, %v; want %q", name, s.Pair.Text, s.Pair.Remedy, err, want)
			}
		}
		p.lines.setKeys("192.0.2.2", oldKey)
		settle(2 * pairsync.ExchangeInterval)
		one := p.nodes["lvs1"].stateOf("edge")
		two := p.nodes["lvs2"].stateOf("edge")
		if one != vrrp.Master || two != vrrp.Backup {
			t.Errorf("with the same key lvs1 is %v, and lvs2 %v", one, two)
		}
	})
}
