package peertable

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Keys returns the keys that sign adverts; the first one signs. The list is empty if adverts are not signed.
func (t *Table) Keys() []vrrp.HMACKey { return t.keys.used }

// SavedKeys returns the keys in use, in the form that may be saved. If credential is set, that form has no secret.
func (t *Table) SavedKeys(credential bool) SavedKeys {
	if credential && len(t.keys.used) > 0 {
		return SavedKeys{SigningKeyProof: proofOf(t.keys.used[0], "")}
	}
	return SavedKeys{Used: t.keys.used}
}

// ResumeKeys finds the keys of a director that starts. The key file may have changed since the last run; err is why
// it could not be read.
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
	// No other director has been heard yet.
	const ready, behind = false, true
	k.renew(ready, behind, now)
}

// ReadKeys records the keys of the key file. If err says why it could not be read, the keys stay.
func (t *Table) ReadKeys(file []vrrp.HMACKey, err error, now time.Time) {
	t.keys.readErr = err
	if err == nil {
		t.keys.read(file, now)
	}
	if changed := t.renewKeys(now); changed {
		t.due = now
	}
}

// FreezeKeys ends the replacement of keys, because the node stops and its speaker gets no new ones.
func (t *Table) FreezeKeys() { t.frozen = true }

// AwaitsNewKey reports whether adverts are still signed with a key that the file has replaced. The table then needs
// HearAdverts.
func (t *Table) AwaitsNewKey() bool { return !t.keys.signsNew() }

// renewKeys replaces the keys in use with the keys of the file, as far as the other directors are ready. It reports
// whether the keys have changed.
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

// otherNodes returns the names of the other directors, and the messages of all senders. If the configuration names no
// nodes, it returns the names of the directors that were heard.
func (t *Table) otherNodes(now time.Time) (names []string, peers []peermsg.Peer) {
	peers = slices.Concat(t.inbox.Peers(now), t.unproven.Peers(now))
	names = t.index.Nodes
	if len(names) == 0 {
		names = slicesx.Map(t.keyHolders(now), func(p peermsg.Peer) string { return p.Node })
		slices.Sort(names)
		names = slices.Compact(names)
	}
	names = slicesx.Filter(names, func(name string) bool { return name != t.index.Config.Node })
	return names, peers
}

// keyHolders returns the directors whose keys matter. If no trusted director is alive, it includes senders whose
// messages are ignored, because the other director might have a different key.
func (t *Table) keyHolders(now time.Time) []peermsg.Peer {
	_, trusted := t.Peers(now)
	isAlive := func(p peermsg.Peer) bool { return !p.Silent(now) }
	if slices.ContainsFunc(trusted, isAlive) {
		return trusted
	}
	ignored := eligibility.Trusted(t.index.Config, t.masters, t.ignored(now))
	return append(trusted, ignored...)
}

// OtherKey returns a director that lacks the first key of the file, and the remedy.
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
		case k.acceptsKeyOf(p): // it has our key, and is replacing it
			return p.Node, "copy pair.key from " + p.Node + " to this node"
		default: // nothing shows that the sender belongs to the pair
			return p.Node, fmt.Sprintf("if %s is %s, give both nodes the same pair.key; otherwise stop haldir there",
				status.AddressText(p.From), p.Node)
		}
	}
	return "", ""
}

// KeyProblem returns what an operator has to do about the keys that sign adverts. The error unsaved is why the result
// of SavedKeys is not saved.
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
