// Package peertable owns the messages of the other directors, and those that this director sends. It decides whose
// messages count, when to send a message, and which keys sign messages and adverts while the pair key is being
// replaced.
//
// The Table is a state machine: it has no goroutine, clock or file.
package peertable

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// maxReplies is how many immediate replies to other directors are sent in each second. Without a limit,
	// forged messages could keep this director busy.
	maxReplies = 4
	// maxMasters is how many source addresses of adverts are remembered.
	maxMasters = 8
	// silentTimeout is how long a silent director still affects the IPVS table, unless it has sent adverts or is a
	// configured peer. It limits the effect of a forged message. A director that has crashed restarts sooner than that.
	silentTimeout = 30 * time.Second
)

// Table holds the last message of each other director.
type Table struct {
	log   *slog.Logger
	index *nodeview.Index
	run   string // identifies this process

	signer   *peermsg.Signer
	inbox    *peermsg.Inbox // holds the messages that count
	unproven *peermsg.Inbox // holds the messages that do not count; see Receive
	masters  []netip.Addr   // the source addresses of adverts, the latest last
	keys     advertKeys
	frozen   bool // the keys in use are no longer replaced; see FreezeKeys

	due       time.Time    // see Next
	news      bool         // a director has appeared or changed since the last call of Advance
	replies   rateLimiter  // limits the immediate replies to maxReplies a second
	directors []netip.Addr // the result of Directors at the last call of Advance
	out       outbox
}

// New returns an empty table. The text run identifies this process.
func New(run string, x *nodeview.Index, log *slog.Logger) *Table {
	t := &Table{
		log:      log,
		index:    x,
		run:      run,
		signer:   peermsg.NewSigner(run),
		inbox:    peermsg.NewInbox(run),
		unproven: peermsg.NewInbox(run),
	}
	t.inbox.Expects = func(name string, from netip.Addr) bool {
		return slices.Contains(t.index.Nodes, name) || eligibility.IsDirector(t.index.Config, t.masters, from)
	}
	t.unproven.Expects = t.inbox.Expects
	return t
}

// Configure replaces the configuration.
func (t *Table) Configure(x *nodeview.Index) { t.index = x }

// Restore adds the last message of a silent director, as a previous process has received it.
func (t *Table) Restore(p peermsg.Peer) { t.inbox.Restore(p) }

// Next returns when Advance and Publish have work. Zero means never.
func (t *Table) Next() time.Time { return t.due }

// Tick must be called every peermsg.Every. It makes the next call of Publish send a sign of life.
func (t *Table) Tick(now time.Time) {
	t.due = now
	t.out.periodic = true
}

// Advance draws the conclusions from the messages so far. It reports whether the other directors have changed, as far
// as the desired state and the exchange of overrides depend on them.
func (t *Table) Advance(now time.Time) (changed bool) {
	if !timex.Reached(t.due, now) {
		return false
	}
	if t.news {
		t.out.sentAt = time.Time{} // a director that has just started needs the whole message
	}
	t.renewKeys(now)
	directors := t.Directors(now)
	changed = t.news || !slices.Equal(directors, t.directors)
	t.due = time.Time{}
	t.news = false
	t.directors = directors
	return changed
}

// Receive adds a datagram of another director. It reports whether a message that counts is now complete, and returns
// the messages from before it.
//
// The keys of the adverts also sign these messages. With hmac = "enforce", a message counts only if it proves that a
// director with the key has just sent it. Messages without this proof are kept apart, so that they cannot displace
// the messages that count. They serve only to show which director has which key.
func (t *Table) Receive(datagram peermsg.Datagram, now time.Time) (before []peermsg.Peer, complete bool) {
	keys := slicesx.Map(t.keys.used, messageKey)
	unsigned, proof, answer := t.signer.Verify(now, keys, datagram.Payload)
	datagram.Payload = unsigned
	switch {
	case proof == peermsg.Live || !t.index.Enforces:
		before = t.inbox.Peers(now)
		complete = t.inbox.Hear(now, datagram)
		if complete && !answer {
			answer = needsReply(before, t.inbox.Peers(now), now)
		}
	case proof == peermsg.Unproven:
		// During the replacement of a key, the sender may accept only the new one.
		if whole := t.unproven.Hear(now, datagram); whole {
			if changed := t.renewKeys(now); changed {
				answer = true
				t.due = now
			}
		}
	}
	if answer {
		t.news = true
		if t.replies.take(maxReplies, now) { // otherwise the next tick replies
			t.due = now
		}
	}
	return before, complete
}

// needsReply reports whether a director has just started, was silent or has changed its addresses. This director then
// replies and updates the IPVS table at once. Otherwise, during a handover, two directors that do not know each other
// might forward the same request back and forth. It also replies if the sender's keys have changed, because each
// director waits for the other then.
func needsReply(before, after []peermsg.Peer, now time.Time) bool {
	unchanged := func(a, b peermsg.Peer) bool {
		sameSender := a.RunID == b.RunID && a.From == b.From
		sameState := a.Silent(now) == b.Silent(now) && slices.Equal(a.RealServerAddrs, b.RealServerAddrs)
		sameKeys := a.SigningKeyProof == b.SigningKeyProof && slices.Equal(a.KeyProofs, b.KeyProofs)
		return sameSender && sameState && sameKeys && !mayRelaySoon(a, b)
	}
	return !slices.EqualFunc(before, after, unchanged)
}

// mayRelaySoon reports whether a director with a linger has become a backup. After a short link fault, it has missed
// the message that this node is master. It needs that before it preempts, or it would not relay.
func mayRelaySoon(before, after peermsg.Peer) bool {
	return len(after.Lingers) > 0 && countBackups(after) > countBackups(before)
}

func countBackups(p peermsg.Peer) (n int) {
	for _, r := range p.Routers {
		if r.State == vrrpstate.Backup {
			n++
		}
	}
	return n
}

// messageKey derives the key that signs messages from an advert key.
func messageKey(k vrrp.HMACKey) []byte { return derive(k, "messages") }

// rateLimiter limits how often something happens within one second.
type rateLimiter struct {
	from time.Time // the start of the present second
	used int       // the calls of take since then
}

// take counts one attempt, and reports whether it is within the limit for the present second.
func (r *rateLimiter) take(limit int, now time.Time) bool {
	if now.Sub(r.from) >= time.Second {
		*r = rateLimiter{from: now}
	}
	r.used++
	return r.used <= limit
}

// HearMaster records the source address of an advert.
func (t *Table) HearMaster(from netip.Addr) {
	from = from.WithZone("")
	if !from.IsValid() || slices.Contains(t.masters, from) {
		return
	}
	excess := max(0, len(t.masters)+1-maxMasters)
	kept := slices.Clone(t.masters[excess:]) // a view may still have the previous slice
	t.masters = append(kept, from)
}

// HearAdverts records the senders and the keys of the last adverts, as the speaker has reported them at the given time.
func (t *Table) HearAdverts(routers []vrrp.RouterStatus, at time.Time) {
	for _, r := range routers {
		if r.Heard != nil {
			t.HearMaster(r.Heard.From)
		}
	}
	t.keys.hear(routers, at)
}

// Masters returns the source addresses of adverts.
func (t *Table) Masters() []netip.Addr { return t.masters }

// Peers returns the last message of each sender whose messages count, and those of them that may influence this node.
func (t *Table) Peers(now time.Time) (heard, trusted []peermsg.Peer) {
	heard = t.inbox.Peers(now)
	if len(heard) == 0 {
		return nil, nil
	}
	return heard, eligibility.Trusted(t.index.Config, t.masters, heard)
}

// Directors returns the addresses of the other directors, including the addresses at which they are real servers.
// These addresses get no new connections while their director might have the IPVS services too.
func (t *Table) Directors(now time.Time) (all []netip.Addr) {
	_, trusted := t.Peers(now)
	for _, other := range trusted {
		heardRecently := now.Sub(other.Last) < silentTimeout
		if heardRecently || eligibility.IsDirector(t.index.Config, t.masters, other.From) {
			all = append(all, other.From.Unmap())
			all = append(all, other.RealServerAddrs...)
		}
	}
	return all
}

// ignored returns the senders that claim to belong to this cluster, and whose messages do not count.
func (t *Table) ignored(now time.Time) []peermsg.Peer {
	counted := t.inbox.Peers(now)
	return slices.DeleteFunc(t.unproven.Peers(now), func(p peermsg.Peer) bool {
		if nodeview.HeardIn(counted, p, now) || p.Silent(now) {
			return true
		}
		return !eligibility.InCluster(t.index.Config, t.masters, p)
	})
}

// IgnoredProblems returns a problem for each address whose messages do not count.
func (t *Table) IgnoredProblems(now time.Time) []string {
	problems := slicesx.Map(t.ignored(now), func(p peermsg.Peer) string {
		from := status.AddressText(p.From)
		if t.keys.acceptsKeyOf(p) {
			return fmt.Sprintf("%s at %s does not receive the messages of this node, "+
				"so its own may be recordings and are ignored%s", p.Node, from,
				phrase.Remedyf("open UDP port %d there; haldir check --director shows how", peermsg.Port))
		}
		return fmt.Sprintf("messages from %s in the name of %s are ignored, "+
			"because they are not signed with the pair key%s",
			from, p.Node, phrase.Remedy("if that is a node, check its pair.key and hmac"))
	})
	return slices.Compact(problems)
}
