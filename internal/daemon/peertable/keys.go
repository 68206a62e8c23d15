package peertable

import (
	"encoding/hex"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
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
	readErr error          // why the file could not be read, or nil
}

// SavedKeys preserves the keys in use across restarts. Otherwise a director that starts during a key replacement would
// forget the previous key, which the other directors still use.
type SavedKeys struct {
	Used []vrrp.HMACKey `json:"used"`
	// SigningKeyProof replaces Used if the keys come from a credential, which may be encrypted. It holds only the proof
	// of the signing key (see proofs), so the credential has to contain the previous key until the replacement is over.
	SigningKeyProof string `json:"signs,omitempty"`
}

// read records the keys of the file; there are none if adverts are not signed. The speaker gets them from renew.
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

// signsNew reports whether adverts are signed with the first key of the file, rather than with the key that it
// replaces.
func (k *advertKeys) signsNew() bool {
	return len(k.used) == 0 || reflect.DeepEqual(k.used[0], k.file[0])
}

// renew replaces the keys in use with the keys of the file, without an interruption. The previous key signs until the
// other directors are ready for the new one. It is accepted as long as any director is behind. The method compare
// defines "ready" and "behind". renew reports whether the keys in use have changed.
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

// mergeKeys returns the keys of first, followed by the other keys of second.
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

// proofs returns the values with which a node proves in its messages that it has the keys. Only a node with the same
// keys can compute them. They differ from node to node, so another host cannot use a copy of them.
func proofs(keys []vrrp.HMACKey, node string) []string {
	return slicesx.Map(keys, func(k vrrp.HMACKey) string { return proofOf(k, node) })
}

// proofOf returns the value of proofs for one key.
func proofOf(k vrrp.HMACKey, node string) string {
	const octets = 12
	purpose := fmt.Sprintf("vrrp key %d on %s", k.ID, node)
	derived := derive(k, purpose)
	return hex.EncodeToString(derived[:octets])
}

// derive derives a key for one purpose from an advert key.
func derive(k vrrp.HMACKey, purpose string) []byte {
	return secret.Key{Secret: secret.Text(k.Secret)}.Derive(purpose)
}

// compare compares the keys of the file with the proofs of the other nodes. The result lacking lists the nodes without
// the first key. The result ready is true if there are other nodes and all of them accept that key. The result behind
// is true if a node might still sign with a key that is not in the file.
func (k *advertKeys) compare(nodes []string, peers []peermsg.Peer) (lacking []string, ready, behind bool) {
	if len(nodes) < 2 && k.heardNew() {
		return nil, true, false
	}
	for _, node := range nodes {
		expected := proofs(k.file, node)
		hasFirstKey := false
		signsWithFileKey := false
		for _, p := range peers { // another host may use the name, but it has no valid proofs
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

// acceptsKeyOf reports whether another director signs with one of the keys in use.
func (k *advertKeys) acceptsKeyOf(p peermsg.Peer) bool {
	return slices.Contains(proofs(k.used, p.Node), p.SigningKeyProof)
}

// heardNew reports whether another router signs with the first key of the file. keepalived sends no proofs, so its
// adverts are the only sign that it has the key.
func (k *advertKeys) heardNew() bool {
	first := k.file[0]
	conflicts := func(u vrrp.HMACKey) bool {
		return u.ID == first.ID && !reflect.DeepEqual(u, first)
	}
	ambiguousID := slices.ContainsFunc(k.used, conflicts)
	return k.heard == first.ID && !ambiguousID
}

// hear records which key signed the last advert from another router.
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
