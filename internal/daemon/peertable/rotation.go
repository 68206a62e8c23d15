package peertable

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Keys returns the keys that the speaker should accept on adverts. It signs with the first one. The list is empty if
// adverts aren't signed.
func (t *Table) Keys() []vrrp.HMACKey { return t.keys.used }

// SavedKeys returns the advert keys in use, in the form to write to the state file. Set credential if the keys come
// from a systemd credential, and the result will contain no secret.
func (t *Table) SavedKeys(credential bool) SavedKeys {
	if credential && len(t.keys.used) > 0 {
		return SavedKeys{SigningKeyProof: proofOf(t.keys.used[0], "")}
	}
	return SavedKeys{Used: t.keys.used}
}

// ResumeKeys sets the advert keys when the director starts, continuing any key replacement that was under way. saved is
// the previous process's SavedKeys, and file holds the keys in the key file, which may have changed since. If err says
// that the key file couldn't be read, the saved keys stay in use.
func (t *Table) ResumeKeys(saved SavedKeys, file []vrrp.HMACKey, err error, now time.Time) {
	k := &t.keys
	k.used = saved.Used
	k.file = saved.Used
	if err != nil {
		t.log.Error("cannot read the keys for adverts; using the previous ones", "error", err)
		k.readErr = err
		return
	}
	signing := slices.Index(proofs(file, ""), saved.SigningKeyProof)
	if signing >= 0 {
		k.used = file[signing : signing+1]
	} else if saved.SigningKeyProof != "" {
		t.log.Warn("the previous pair key is gone: the other nodes need the new one now")
	}
	k.read(file, now)
	// We haven't heard from any other node yet, so assume that they still need the previous key.
	const ready, behind = false, true
	k.renew(ready, behind, now)
}

// ReadKeys records the keys that were just read from the key file, and starts switching to them if they're new. If err
// says that the key file couldn't be read, the previous keys stay and KeyProblem reports the error. Unless the config
// uses hmac, the keys only sign messages.
func (t *Table) ReadKeys(file []vrrp.HMACKey, err error, now time.Time) {
	t.keys.readErr = err
	if err == nil {
		t.fileKeys = slicesx.Map(file, messageKey)
		if !t.index.Config.UsesHMAC() {
			file = nil
		}
		t.keys.read(file, now)
	}
	if changed := t.renewKeys(now); changed {
		t.due = now
	}
}

// FreezeKeys stops any further change to the keys in use. Call it when the node is stopping, because the speaker won't
// be given new keys after that.
func (t *Table) FreezeKeys() { t.frozen = true }

// AwaitsNewKey reports whether we still sign adverts with a key that has been replaced in the key file. While it's
// true, keep calling HearAdverts, because an advert may show that the other node has the new key.
func (t *Table) AwaitsNewKey() bool { return !t.keys.signsNew() }

// renewKeys switches from the keys in use to those in the key file, as far as the other nodes are ready for that. It
// reports whether the keys in use changed.
func (t *Table) renewKeys(now time.Time) bool {
	k := &t.keys
	if t.frozen || reflect.DeepEqual(k.used, k.file) {
		return false
	}
	_, ready, behind := k.compare(t.otherNodes(now))
	changed := k.renew(ready, behind, now)
	if changed {
		t.log.Info("the keys for adverts have changed")
	}
	return changed
}

// otherNodes returns the names of the nodes that a key replacement has to wait for, and every sender's last message,
// including ignored ones. The names come from the config or, if that names no nodes, from the messages.
func (t *Table) otherNodes(now time.Time) (names []string, peers []peermsg.Peer) {
	peers = t.senders(now)
	names = t.index.Nodes
	if len(names) == 0 {
		names = slicesx.Map(t.keyHolders(now), func(p peermsg.Peer) string { return p.Node })
		slices.Sort(names)
		names = slices.Compact(names)
	}
	names = slicesx.Filter(names, func(name string) bool { return name != t.index.Config.Node })
	return names, peers
}

// keyHolders returns the last messages of the nodes whose keys we compare with ours. Normally those are the trusted
// nodes. If none of them is alive, it adds senders whose messages we ignore, because the other node might have a
// different key.
func (t *Table) keyHolders(now time.Time) []peermsg.Peer {
	_, trusted := t.Peers(now)
	isAlive := func(p peermsg.Peer) bool { return !p.Silent(now) }
	if slices.ContainsFunc(trusted, isAlive) {
		return trusted
	}
	ignored := eligibility.Trusted(t.index.Config, t.masters, t.ignored(now))
	return append(trusted, ignored...)
}

// OtherKey returns the name of a live node that signs adverts but doesn't have our key file's first key, and what the
// operator should do about that. Both are empty if there's no such node.
func (t *Table) OtherKey(now time.Time) (name, remedy string) {
	k := &t.keys
	if len(k.file) == 0 {
		return "", ""
	}
	for _, p := range t.keyHolders(now) {
		if p.Node == t.index.Config.Node || p.Silent(now) {
			continue
		}
		hasFirstKey := slices.Contains(p.KeyProofs, proofOf(k.file[0], p.Node))
		if len(p.KeyProofs) == 0 || hasFirstKey {
			continue
		}
		switch {
		case !k.signsNew():
			return p.Node, "copy pair.key to " + p.Node
		case k.acceptsKeyOf(p): // the other node still signs with our key, but has a newer one
			return p.Node, "copy pair.key from " + p.Node + " to this node"
		default: // nothing shows that the sender belongs to the pair
			return p.Node, fmt.Sprintf("if %s is %s, give both nodes the same pair.key; otherwise stop haldir there",
				api.AddressText(p.From), p.Node)
		}
	}
	return "", ""
}

// KeyProblem describes what the operator needs to fix about the keys that sign adverts, or returns "" if all is well.
// unsaved is the error from writing SavedKeys to the state file, if that failed.
func (t *Table) KeyProblem(unsaved error, now time.Time) string {
	k := &t.keys
	switch {
	case k.readErr != nil:
		return "adverts are signed with the previous key, " +
			"and the next start of haldir will be refused: " + k.readErr.Error()
	case !k.signsNew():
		lacking, _, _ := k.compare(t.otherNodes(now))
		nodes := cmp.Or(strings.Join(lacking, " and "), "the other node")
		return fmt.Sprintf("adverts are signed with the previous pair key, "+
			"because the new one has not been shown by %s%s", nodes, phrase.Remedyf("copy pair.key to %s", nodes))
	case unsaved != nil:
		return "do not replace the pair key now, because a restart would forget the previous one: " + unsaved.Error()
	}
	if name, remedy := t.OtherKey(now); name != "" {
		return fmt.Sprintf("%s has a different pair key, but signed adverts need the same one%s",
			name, phrase.Remedy(remedy))
	}
	return ""
}
