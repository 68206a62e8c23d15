package desired

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Others describes the other nodes of one [[vrrp]] block, so that the effects of a reload can be predicted.
type Others struct {
	// Able lists the other nodes that can be master of the block, as far as this node knows. Behind lists those in Able
	// that aren't running this node's new config yet.
	Able, Behind []string
	// WouldSplit lists the nodes in Behind that would certainly be master at the same time as this one if they ignored
	// each other's adverts. If this node is master, those are the backups. Otherwise it's the master.
	WouldSplit []string
	Master     bool // this node is master
	// Worse says, by node, what clients would lose if that node took over from the master.
	Worse map[string]string
	// HealthyMaster is true if the master reports its state and has no fault. Only then does an entry in Worse keep a
	// node from taking over.
	HealthyMaster bool
}

// Losses predicts the effects of reloading this node from the old config to next. lines describes, for the operator,
// what clients would lose and which roles would move. first lists the nodes that must reload before this one, because
// otherwise no node would answer for some VIP. others is keyed by [[vrrp]] block name.
func Losses(old, next *config.Config, roles map[string]Role, others map[string]Others) (lines, first []string) {
	addf := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	wanted := make(map[string]config.VRRP)
	routerOf := make(map[netip.Addr]string)
	for _, v := range next.Routers() {
		wanted[v.Name] = v
		for _, a := range HeldAddresses(v) {
			routerOf[a.Prefix.Addr()] = v.Name
		}
	}

	for _, v := range old.Routers() {
		role := roles[v.Name]
		if role.Holds() {
			for _, a := range HeldAddresses(v) {
				address := a.Prefix.Addr()
				to, stays := routerOf[address]
				movesToBackup := to != v.Name && roles[to].State == vrrp.Backup
				behind := others[config.Block(to)].Behind
				switch {
				case !stays && hasAnycastAddress(next, address):
					addf("address %s becomes an anycast address: "+
						"clients reach it only if a routing daemon announces it", address)
				case !stays:
					addf("address %s is removed: this node no longer answers for it", address)
				case movesToBackup && len(behind) > 0:
					first = append(first, behind...)
					addf("address %s moves to virtual router %q, of which this node is not master: "+
						"no node answers for it until this change is applied on %s as well%s",
						address, to, strings.Join(behind, " and "), phrase.Remedy("reload there first"))
				}
			}
		}
		changed := wanted[v.Name]
		peers := others[config.Block(v.Name)]
		if line := describeRoleChange(next, v, changed, role, peers); line != "" {
			addf("virtual router %q: %s", v.Name, line)
			preferred := Favourite(changed.Priorities)
			if worse := peers.Worse[preferred]; worse != "" {
				addf("virtual router %q: %s", v.Name, worse)
			}
		}
	}

	for _, v := range old.VRRP {
		router := config.RouterName(v.Name, v.Six())
		if roles[router].Holds() {
			for _, unit := range RemovedUnits(v, next) {
				addf("%s is stopped, because no virtual router of this node has it any more", unit)
			}
		}
	}
	lines = append(lines, anycastLosses(old, next, roles)...)
	lines = append(lines, serviceLosses(old, next, roles)...)
	return lines, first
}

func hasAnycastAddress(c *config.Config, address netip.Addr) bool {
	for _, block := range c.Anycast {
		if slices.Contains(block.Addresses, address) {
			return true
		}
	}
	return false
}

// serviceLosses returns a warning for each service, listener and real server that this node is serving and that the
// next config removes.
func serviceLosses(old, next *config.Config, roles map[string]Role) (lines []string) {
	addf := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	before, after := config.Different(old, next)
	for _, s := range before {
		kept, stays := slicesx.Find(after, func(n config.Service) bool { return n.Name == s.Name })
		consequence := "open connections are cut"
		if s.Pool.Drain > 0 {
			consequence = fmt.Sprintf("open connections have %v to end", s.Pool.Drain)
		}
		if old.IsAnycast(s.VRRP) {
			vip := s.Listen[0].Addr()
			if !slices.Contains(next.VIPs(), vip) {
				continue // anycastLosses reports the withdrawal
			}
		}
		held := func(listen netip.AddrPort) bool {
			role := roles[s.Router(listen)]
			return role.Holds()
		}
		if !slices.ContainsFunc(s.Listen, held) {
			continue
		}
		if !stays {
			addf("service %q is removed: %s", s.Name, consequence)
			continue
		}
		for _, l := range s.Listen {
			if !slices.Contains(kept.Listen, l) {
				addf("service %q no longer listens on %s: %s", s.Name, l, consequence)
			}
		}
		for _, r := range s.Real {
			same := func(other config.Real) bool { return other.String() == r.String() }
			if !slices.ContainsFunc(kept.Real, same) {
				addf("real server %s of service %q is removed: %s", r, s.Name, consequence)
			}
		}
	}
	return lines
}

// AdvertMismatch is a [[vrrp]] block in which nodes with the old and the new config ignore each other's adverts.
type AdvertMismatch struct {
	Block string
	// Steps tells the operator how to change the hmac setting in stages without causing two masters. It's empty unless
	// that setting is the only cause of the mismatch.
	Steps string
	// key is the name of the setting that causes the mismatch.
	key string
	// priority is this node's priority in the new config, or zero if it doesn't run the block.
	priority uint8
}

// AdvertMismatches returns the blocks in which nodes with the old and the new config would ignore each other's adverts.
func AdvertMismatches(old, next *config.Config) (all []AdvertMismatch) {
	for _, now := range next.VRRP {
		for _, was := range old.VRRP {
			if was.Name != now.Name {
				continue
			}
			was := old.WithPassword(was)
			now := next.WithPassword(now)
			if key := differentAdverts(was, now); key != "" {
				all = append(all, AdvertMismatch{
					Block:    now.Name,
					Steps:    hmacSteps(was, now),
					key:      key,
					priority: now.Priority,
				})
			}
		}
	}
	return all
}

// Splits returns an error for each [[vrrp]] block that would immediately get a second master if only this node applied
// the next config. A block is exempt if another node has already applied it, because the rest then have to follow.
func Splits(old, next *config.Config, others map[string]Others) (wrong config.Diagnostics) {
	for _, mismatch := range AdvertMismatches(old, next) {
		o := others[mismatch.Block]
		begunElsewhere := len(o.Behind) < len(o.Able) // then the other nodes have to follow
		if mismatch.priority == 0 || len(o.WouldSplit) == 0 || begunElsewhere {
			continue
		}
		named := strings.Join(o.WouldSplit, " and ")
		backup, master := named, next.Node
		if !o.Master {
			backup, master = next.Node, named
		}
		inMaintenance := fmt.Sprintf("on %s, run haldir maintenance on; run haldir reload on %s, then on %[1]s; "+
			"on %[1]s, run haldir maintenance off", backup, master)
		remedy := cmp.Or(mismatch.Steps, inMaintenance)
		text := fmt.Sprintf("%s and %s would both be master until both have the new %s%s",
			next.Node, named, mismatch.key, phrase.Remedy(remedy))
		wrong = append(wrong, next.AboutVRRP(mismatch.Block, text, ""))
	}
	return wrong
}

// hmacSteps tells the operator which hmac modes to go through, one reload at a time, so that the nodes keep accepting
// each other's adverts. It returns "" unless the hmac setting is the only incompatibility between old and next.
func hmacSteps(old, next config.VRRP) string {
	withOldMode := next
	withOldMode.HMAC = old.HMAC
	modeIsOnlyReason := !sameAdverts(old, next) && sameAdverts(old, withOldMode)
	if !modeIsOnlyReason {
		return ""
	}
	modes := []string{"", string(vrrp.HMACReceive), string(vrrp.HMACPermissive), string(vrrp.HMACEnforce)}
	steps := []string{"without hmac", `with hmac = "receive"`, `with hmac = "permissive"`, `with hmac = "enforce"`}
	// The nodes have to go through each mode after the old one, up to the new one.
	from := slices.Index(modes, old.HMAC)
	to := slices.Index(modes, next.HMAC)
	if from > to { // a weaker mode is reached in the opposite order
		steps = steps[to:from]
		slices.Reverse(steps)
	} else {
		steps = steps[from+1 : to+1]
	}
	return "reload all nodes " + strings.Join(steps, ", then ")
}

// describeRoleChange describes how a reload would move a virtual router's master role, or returns "" if it stays put.
// It ignores trackers. c is the new config, and next is zero if that removes the router.
func describeRoleChange(c *config.Config, old, next config.VRRP, role Role, others Others) string {
	node := c.Node
	oldPreferred := Favourite(old.Priorities)
	preferred := Favourite(next.Priorities)
	newIdentity := next.Interface != old.Interface || next.RouterID != old.RouterID
	routerStops := !next.RunsHere() || newIdentity
	inElection := role.State == vrrp.Master || role.State == vrrp.Backup
	staysInElection := inElection && next.RunsHere()
	staysPreferred := oldPreferred == node && preferred == node
	preferredRises := staysPreferred && next.Priorities.For(node) > old.Priorities.For(node)
	own := decideFor(c, next, node, role, others)
	mayPreempt := role.State == vrrp.Backup && own.Replaces()
	ignoredByOthers := len(others.Behind) > 0 && !sameAdverts(old, next)
	hasNewPreferred := preferred != "" && preferred != oldPreferred
	switch {
	case role.State == vrrp.Master && next.Name == "":
		return "removed"
	case staysInElection && ignoredByOthers:
		line := fmt.Sprintf("two masters until this change is applied on %s as well",
			strings.Join(others.Behind, " and "))
		if steps := hmacSteps(old, next); steps != "" {
			line += phrase.Remedy(steps)
		}
		return line
	case role.State == vrrp.Master && routerStops && len(others.Able) > 0:
		return "this node hands over its addresses"
	case role.State == vrrp.Master && !next.RunsHere():
		return "this node gives up its addresses, and no other node can take over"
	case role.State == vrrp.Master && routerStops:
		gap := vrrp.MasterDownInterval(next.Priority, next.Interval).Round(time.Millisecond)
		return fmt.Sprintf("no node holds its addresses for %v, until this node is master again", gap)
	case mayPreempt && preferredRises:
		// According to the config, this node already had the highest priority. But another node is master, for example
		// one that runs keepalived.
		return "this node gets a higher priority and may take over"
	case !hasNewPreferred:
		return ""
	case role.State == vrrp.Master && preferred != node:
		return describePreference(preferred, decideFor(c, next, preferred, Role{}, others))
	case role.State == vrrp.Backup && preferred == node:
		return describePreference("this node", own)
	}
	return ""
}

// decideFor predicts what the named node would do about a master with a lower priority, assuming that its trackers are
// healthy. role is that node's role, or zero if it's unknown.
func decideFor(c *config.Config, v config.VRRP, node string, role Role, others Others) policy.Decision {
	v.Priority = v.Priorities.For(node)
	s := policy.Healthy(policy.SettingsOf(c, &v))
	s.Order = role.Order()
	if others.HealthyMaster {
		s.Comparison.Loss = others.Worse[node]
	}
	return policy.Decide(s)
}

// describePreference describes what a node will do once a reload gives it the highest priority, in a sentence that
// starts with subject. It returns "" if there's nothing to warn about.
func describePreference(subject string, d policy.Decision) string {
	switch {
	case d.Replaces():
		return subject + " gets the highest priority and takes over"
	case d.Reason == policy.Worse:
		return subject + " gets the highest priority, but does not take over yet"
	}
	return ""
}

// sameAdverts reports whether nodes with these two configs for a virtual router accept each other's adverts.
func sameAdverts(a, b config.VRRP) bool { return differentAdverts(a, b) == "" }

// differentAdverts compares two configs for a virtual router, and returns the name of a setting that makes their nodes
// ignore each other's adverts. It returns "" if they accept them.
func differentAdverts(a, b config.VRRP) string {
	aMulticasts := len(a.Peers) == 0
	bMulticasts := len(b.Peers) == 0
	switch {
	case a.RouterID != b.RouterID:
		return "router_id"
	case a.Version != b.Version:
		return "version"
	case a.Authentication != b.Authentication:
		return "authentication"
	case !acceptsFrom(a.HMAC, b.HMAC) || !acceptsFrom(b.HMAC, a.HMAC):
		return "hmac"
	case aMulticasts != bMulticasts:
		return "peers"
	case a.Version == 2 && a.Interval != b.Interval:
		return "interval"
	}
	return ""
}

// acceptsFrom reports whether a node whose hmac setting is receiver accepts adverts from one whose setting is sender.
func acceptsFrom(receiver, sender string) bool {
	signed := sender == string(vrrp.HMACPermissive) || sender == string(vrrp.HMACEnforce)
	if signed {
		return receiver != ""
	}
	return receiver != string(vrrp.HMACEnforce)
}

// Favourite returns the preferred node: the one with the highest priority. It is empty if several
// nodes share that priority.
func Favourite(p config.Priorities) string {
	best := ""
	highest := uint8(0)
	for _, node := range p.Nodes() {
		priority := p.ByNode[node]
		switch {
		case priority > highest:
			best = node
			highest = priority
		case priority == highest:
			best = ""
		}
	}
	return best
}

// SameRouters reports whether two configs agree in everything that the speaker uses, so that it needs no update.
func SameRouters(a, b *config.Config) bool {
	return a.LeftOut == b.LeftOut &&
		maps.Equal(a.Secrets, b.Secrets) &&
		reflect.DeepEqual(a.VRRP, b.VRRP) &&
		reflect.DeepEqual(a.SyncGroups, b.SyncGroups)
}

// RemovedUnits returns those of a block's systemd units that none of this node's blocks lists in the next config.
func RemovedUnits(old config.VRRP, next *config.Config) []string {
	return slicesx.Filter(old.Units, func(unit string) bool { return !hasUnit(next, unit) })
}

// hasUnit reports whether any [[vrrp]] block that this node runs lists the given systemd unit.
func hasUnit(c *config.Config, unit string) bool {
	return slices.ContainsFunc(c.VRRP, func(v config.VRRP) bool {
		return v.RunsHere() && slices.Contains(v.Units, unit)
	})
}
