package director

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// keepReplaced is the shortest time for which a replaced key is still accepted. The last adverts that it signed might
// still be on their way.
const keepReplaced = time.Minute

// advertKeys holds the keys that sign VRRP adverts. It is empty if adverts are not signed.
type advertKeys struct {
	used    []vrrp.HMACKey // the keys that the speaker uses; the first one signs
	file    []vrrp.HMACKey // the keys in the file, as last read
	changed time.Time      // when either list last changed
	heard   uint8          // the key ID in another router's last advert since that change; 0 if there was none
	unread  error          // why the file could not be read
	unsaved error          // why the keys in use are not saved
}

// savedKeys preserves the keys in use across restarts. Otherwise a director that starts during a key replacement would
// forget the previous key, which the other directors still use.
type savedKeys struct {
	Used []vrrp.HMACKey `json:"used"`
	// Signs replaces Used if the keys come from a credential, which may be encrypted. It holds only the proof of the
	// signing key, so the credential has to contain the previous key until the replacement is over.
	Signs string `json:"signs,omitempty"`
}

// saved returns the keys in use, in the form that may be saved.
func (k *advertKeys) saved(credential bool) savedKeys {
	if credential && len(k.used) > 0 {
		return savedKeys{Signs: proofs(k.used, "")[0]}
	}
	return savedKeys{Used: k.used}
}

func advertKeysPath(stateDir string) string { return filepath.Join(stateDir, "advert-keys.json") }

// read records the keys of the file; there are none if adverts are not signed. The speaker gets them from renew.
func (k *advertKeys) read(file []vrrp.HMACKey, now time.Time) {
	switch {
	case len(file) == 0:
		*k = advertKeys{unsaved: k.unsaved}
	case !reflect.DeepEqual(file, k.file):
		k.file, k.changed, k.heard = file, now, 0
	}
	k.unread = nil
}

// signsNew reports whether adverts are signed with the first key of the file, rather than with the key that it
// replaces.
func (k *advertKeys) signsNew() bool {
	return len(k.used) == 0 || reflect.DeepEqual(k.used[0], k.file[0])
}

// renew replaces the keys in use with the keys of the file, without an interruption. The previous key signs until the
// other directors are ready for the new one. It is accepted as long as any director is behind. The method compare
// defines "ready" and "behind". renew reports whether the keys in use have changed.
func (k *advertKeys) renew(ready, behind bool, now time.Time) bool {
	first, second := k.file, k.used
	switch {
	case !k.signsNew() && !ready:
		first, second = second, first
	case k.signsNew() && !behind && now.Sub(k.changed) >= keepReplaced:
		second = nil
	}
	next := slices.Clone(first)
	for _, key := range second {
		if !slices.ContainsFunc(next, func(n vrrp.HMACKey) bool { return reflect.DeepEqual(n, key) }) {
			next = append(next, key)
		}
	}
	if reflect.DeepEqual(next, k.used) {
		return false
	}
	k.used, k.changed = next, now
	return true
}

// proofs returns the values with which a node proves in its messages that it has the keys. Only a node with the same
// keys can compute them. They differ from node to node, so another host cannot use a copy of them.
func proofs(keys []vrrp.HMACKey, node string) []string {
	const octets = 12
	return slicesx.Map(keys, func(k vrrp.HMACKey) string {
		return hex.EncodeToString(derive(k, fmt.Sprintf("vrrp key %d on %s", k.ID, node))[:octets])
	})
}

// derive derives a key for one purpose from an advert key.
func derive(k vrrp.HMACKey, purpose string) []byte {
	return secret.Key{Secret: secret.Text(k.Secret)}.Derive(purpose)
}

// compare compares the keys of the file with the proofs of the other nodes. The result lacking lists the nodes without
// the first key. The result ready is true if there are other nodes and all of them accept that key. The result behind
// is true if a node might still sign with a key that is not in the file.
func (k *advertKeys) compare(nodes []string, peers []peer.Peer) (lacking []string, ready, behind bool) {
	if len(nodes) < 2 && k.heardNew() {
		return nil, true, false
	}
	for _, node := range nodes {
		expected, has, signs := proofs(k.file, node), false, false
		for _, p := range peers { // another host may use the name, but it has no valid proofs
			if p.Node == node {
				has = has || slices.Contains(p.Keys, expected[0])
				signs = signs || slices.Contains(expected, p.Signs)
			}
		}
		if !has {
			lacking = append(lacking, node)
		}
		behind = behind || !signs
	}
	return lacking, len(nodes) > 0 && len(lacking) == 0, behind
}

// heardNew reports whether another router signs with the first key of the file. keepalived sends no proofs, so its
// adverts are the only sign that it has the key.
func (k *advertKeys) heardNew() bool {
	first := k.file[0]
	return k.heard == first.ID && !slices.ContainsFunc(k.used, func(u vrrp.HMACKey) bool { return u.ID == first.ID && !reflect.DeepEqual(u, first) })
}

// hear records which key signed the last advert from another router.
func (k *advertKeys) hear(s speaker.State) {
	for _, r := range s.Routers {
		if h := r.Heard; h != nil && h.Key != 0 && s.At.Add(-h.Age).After(k.changed) {
			k.heard = h.Key
		}
	}
}

// readAdvertKeys reads the keys that sign the adverts of a configuration. It must not run on the loop, because the disk may be
// slow.
func (d *Director) readAdvertKeys(c *config.Config) ([]vrrp.HMACKey, error) {
	if !c.UsesHMAC() {
		return nil, nil
	}
	read, err := d.AdvertKeys()
	return slicesx.Map(read, func(k secret.Key) vrrp.HMACKey { return vrrp.HMACKey{ID: k.ID, Secret: []byte(k.Secret)} }), err
}

// loadAdvertKeys finds the keys of a director that starts. The file may have changed since the last run.
func (d *Director) loadAdvertKeys() {
	k := &d.advertKeys
	defer d.saveSoon() // also removes the keys of an earlier run
	if !d.config.UsesHMAC() {
		return
	}
	var saved savedKeys
	d.setAsideDamaged("if the pair key is being replaced, the previous key is lost", loadState(d, advertKeysPath(d.StateDir), &saved))
	k.used, k.file = saved.Used, saved.Used
	file, err := d.readAdvertKeys(d.config)
	if err != nil {
		d.Log.Error("cannot read the keys for adverts; using the previous ones", "error", err)
		k.unread = err
		return
	}
	if i := slices.Index(proofs(file, ""), saved.Signs); i >= 0 {
		k.used = file[i : i+1]
	} else if saved.Signs != "" {
		d.Log.Warn("the previous pair key is gone: the other directors need the new one now")
	}
	now := time.Now()
	k.read(file, now)
	k.renew(false, true, now)
}

// renewAdvertKeys replaces the keys in use with the keys of the file, as far as the other directors are ready. It
// returns true if the keys have changed, so that the speaker needs an update.
func (d *Director) renewAdvertKeys(now time.Time) bool {
	k := &d.advertKeys
	if reflect.DeepEqual(k.used, k.file) {
		return false
	}
	_, ready, behind := k.compare(d.otherNodes(now))
	changed := k.renew(ready, behind, now)
	if changed {
		d.Log.Info("the keys for adverts have changed")
		d.saveSoon()
	}
	return changed
}

// otherNodes returns the names of the other directors, and the messages of all senders. If the configuration names no
// nodes, it returns the names of the directors that were heard.
func (d *Director) otherNodes(now time.Time) (names []string, peers []peer.Peer) {
	peers = slices.Concat(d.peers.book.Peers(now), d.peers.unproven.Peers(now))
	if names = d.index().nodes; len(names) == 0 {
		names = slicesx.Map(d.keyHolders(now), func(p peer.Peer) string { return p.Node })
		names = slices.Compact(slices.Sorted(slices.Values(names)))
	}
	return slicesx.Filter(names, func(name string) bool { return name != d.config.Node }), peers
}

// keyHolders returns the directors whose keys matter. If no trusted director is alive, it includes senders whose
// messages are ignored, because the other director might have a different key.
func (d *Director) keyHolders(now time.Time) []peer.Peer {
	if len(d.alive(now)) > 0 {
		return d.trusted(now)
	}
	return append(d.trusted(now), status.Trusted(d.config, d.peers.masters, d.ignored(now))...)
}

// readAndRenew makes the speaker use a changed key file. If the file cannot be read, the speaker keeps its keys.
func (d *Director) readAndRenew(ctx context.Context) {
	var running *config.Config
	if d.do(ctx, func() { running = d.config }) != nil {
		return
	}
	file, err := d.readAdvertKeys(running)
	_ = d.do(ctx, func() {
		k, now := &d.advertKeys, time.Now()
		if d.config != running || d.stopping {
			return
		}
		if k.unread = err; err == nil {
			k.read(file, now)
		}
		if d.renewAdvertKeys(now) {
			d.configureSpeaker(nil)
		}
		if !k.signsNew() {
			d.requestSpeakerState(d.requests.next()) // for hear
		}
		if k.unsaved != nil {
			d.saveSoon()
		}
	})
}

// otherKey returns a director that lacks the first key of the file, and the remedy.
func (d *Director) otherKey(now time.Time) (node, remedy string) {
	k := &d.advertKeys
	if len(k.file) == 0 {
		return "", ""
	}
	for _, p := range d.keyHolders(now) {
		switch {
		case p.Node == d.config.Node, p.Silent(now), len(p.Keys) == 0, slices.Contains(p.Keys, proofs(k.file[:1], p.Node)[0]):
		case !k.signsNew():
			return p.Node, "copy pair.key to " + p.Node
		case slices.Contains(proofs(k.used, p.Node), p.Signs): // it has our key, and is replacing it
			return p.Node, "copy pair.key from " + p.Node + " to this node"
		default: // nothing shows that the sender belongs to the pair
			return p.Node, fmt.Sprintf("if %s is %s, give both nodes the same pair.key; otherwise stop haldir there", status.AddressText(p.From), p.Node)
		}
	}
	return "", ""
}

// whereIsKey adds a note to a text about pair.key if the key comes from a credential instead of that file.
func (d *Director) whereIsKey(text string) string {
	if d.KeyIsCredential {
		return strings.Replace(text, "pair.key", "pair.key (here a credential, which haldir reads only at a restart)", 1)
	}
	return text
}

// advertKeyProblem returns what an operator has to do about the keys that sign adverts.
func (d *Director) advertKeyProblem(now time.Time) string {
	k := &d.advertKeys
	switch {
	case k.unread != nil:
		return "adverts are signed with the previous key, and the next start of haldir will be refused: " + k.unread.Error()
	case !k.signsNew():
		lacking, _, _ := k.compare(d.otherNodes(now))
		nodes := cmp.Or(strings.Join(lacking, " and "), "the other director")
		return fmt.Sprintf("adverts are signed with the previous pair key, because the new one has not been shown by %s (remedy: copy pair.key to %s)", nodes, nodes)
	case k.unsaved != nil:
		return "do not replace the pair key now, because a restart would forget the previous one: " + k.unsaved.Error()
	}
	if node, remedy := d.otherKey(now); node != "" {
		return fmt.Sprintf("%s has a different pair key, but signed adverts need the same one (remedy: %s)", node, remedy)
	}
	return ""
}
