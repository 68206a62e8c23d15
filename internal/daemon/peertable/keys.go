package peertable

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// keepReplaced is the shortest time for which we keep accepting a key after it has been replaced, because the last
// adverts that it signed might still be on their way.
const keepReplaced = time.Minute

// advertKeys holds the keys that sign VRRP adverts. The keys in use differ from those in the key file while the pair
// key is being replaced. It's empty if adverts aren't signed.
type advertKeys struct {
	used    []vrrp.HMACKey // the keys that the speaker accepts; it signs with the first one
	file    []vrrp.HMACKey // the keys in the key file, as last read
	changed time.Time      // when used or file last changed
	heard   uint8          // the key ID in the last advert received since the key file changed; 0 if none
	readErr error          // why the key file couldn't be read, or nil
}

// SavedKeys is the state file that preserves the advert keys in use across restarts. Without it, a node that restarts
// during a key replacement would forget the previous key, which the other nodes still use.
type SavedKeys struct {
	Used []vrrp.HMACKey `json:"used"` // the first one signs
	// SigningKeyProof is saved instead of Used if the keys come from a systemd credential, which may be encrypted. It's
	// only a fingerprint of the signing key (see proofs), so the credential has to keep the previous key until the
	// replacement is over.
	SigningKeyProof string `json:"signs,omitempty"`
}

// read records the keys that were read from the key file; pass none if adverts aren't signed. New keys only come into
// use once renew is called.
func (k *advertKeys) read(file []vrrp.HMACKey, now time.Time) {
	switch {
	case len(file) == 0:
		*k = advertKeys{}
	case !reflect.DeepEqual(file, k.file):
		k.file = file
		k.changed = now
		k.heard = 0
	}
	k.readErr = nil
}

// signsNew reports whether we sign adverts with the key file's first key, rather than with the older key that it
// replaces. It's also true if no keys are in use.
func (k *advertKeys) signsNew() bool {
	return len(k.used) == 0 || reflect.DeepEqual(k.used[0], k.file[0])
}

// renew takes the next step from the keys in use to those in the key file, without making any node reject adverts, and
// reports whether the keys in use changed. The previous key keeps signing until all other nodes have the new one
// (ready). After that it's still accepted for keepReplaced, and for as long as any node might sign with it (behind).
// compare computes both flags.
func (k *advertKeys) renew(ready, behind bool, now time.Time) bool {
	var next []vrrp.HMACKey
	replacedLongAgo := now.Sub(k.changed) >= keepReplaced
	switch {
	case !k.signsNew() && !ready: // the previous key still signs
		next = mergeKeys(k.used, k.file)
	case k.signsNew() && !behind && replacedLongAgo: // the previous key has expired
		next = slices.Clone(k.file)
	default: // the new key signs, and the previous one is still accepted
		next = mergeKeys(k.file, k.used)
	}
	if reflect.DeepEqual(next, k.used) {
		return false
	}
	k.used = next
	k.changed = now
	return true
}

// mergeKeys returns the keys in first, followed by those in second that aren't in first.
func mergeKeys(first, second []vrrp.HMACKey) []vrrp.HMACKey {
	merged := slices.Clone(first)
	for _, key := range second {
		same := func(other vrrp.HMACKey) bool { return reflect.DeepEqual(other, key) }
		if !slices.ContainsFunc(merged, same) {
			merged = append(merged, key)
		}
	}
	return merged
}

// proofs returns a fingerprint for each key, which the named node sends in its messages to prove that it has that key.
// You need the key to compute one. Fingerprints also depend on the node's name, so a copy is of no use under another
// name.
func proofs(keys []vrrp.HMACKey, node string) []string {
	return slicesx.Map(keys, func(k vrrp.HMACKey) string { return proofOf(k, node) })
}

// proofOf returns the fingerprint with which the named node proves that it has the key k; see proofs.
func proofOf(k vrrp.HMACKey, node string) string {
	const octets = 12
	purpose := fmt.Sprintf("vrrp key %d on %s", k.ID, node)
	derived := derive(k, purpose)
	return hex.EncodeToString(derived[:octets])
}

// derive returns a separate key for the given purpose, derived from an advert key.
func derive(k vrrp.HMACKey, purpose string) []byte {
	return secret.Key{Secret: secret.Text(k.Secret)}.Derive(purpose)
}

// compare checks how far the named nodes have gotten with a key replacement, using the key proofs in their messages
// (peers). lacking lists the nodes that haven't proved that they have our key file's first key. ready is true if there
// are other nodes and all of them accept that key. behind is true if a node might still sign with a key that isn't in
// our key file.
func (k *advertKeys) compare(nodes []string, peers []peermsg.Peer) (lacking []string, ready, behind bool) {
	// With at most one other node, an advert signed with the new key is proof enough.
	if len(nodes) < 2 && k.heardNew() {
		return nil, true, false
	}
	for _, node := range nodes {
		expected := proofs(k.file, node)
		hasFirstKey := false
		signsWithFileKey := false
		for _, p := range peers { // an impostor may use the same name, but can't have valid proofs
			if p.Node == node {
				hasFirstKey = hasFirstKey || slices.Contains(p.KeyProofs, expected[0])
				signsWithFileKey = signsWithFileKey || slices.Contains(expected, p.SigningKeyProof)
			}
		}
		if !hasFirstKey {
			lacking = append(lacking, node)
		}
		behind = behind || !signsWithFileKey
	}
	ready = len(nodes) > 0 && len(lacking) == 0
	return lacking, ready, behind
}

// acceptsKeyOf reports whether the node that sent p signs with one of the keys that we accept.
func (k *advertKeys) acceptsKeyOf(p peermsg.Peer) bool {
	return slices.Contains(proofs(k.used, p.Node), p.SigningKeyProof)
}

// heardNew reports whether the last advert we received was signed with the key file's first key. keepalived sends no
// key proofs, so its adverts are the only sign that it has the key. We only know an advert's key ID, so the result is
// false if an older key in use has the same ID.
func (k *advertKeys) heardNew() bool {
	first := k.file[0]
	conflicts := func(u vrrp.HMACKey) bool {
		return u.ID == first.ID && !reflect.DeepEqual(u, first)
	}
	ambiguousID := slices.ContainsFunc(k.used, conflicts)
	return k.heard == first.ID && !ambiguousID
}

// hear records which key signed the last advert we received, according to the speaker's report from the time at. It
// ignores adverts from before our keys last changed.
func (k *advertKeys) hear(routers []vrrp.RouterStatus, at time.Time) {
	for _, r := range routers {
		if r.Heard == nil || r.Heard.Key == 0 {
			continue
		}
		heardAt := at.Add(-r.Heard.Age)
		if heardAt.After(k.changed) {
			k.heard = r.Heard.Key
		}
	}
}
