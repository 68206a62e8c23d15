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

// Others lists the other directors of a [[vrrp]] block. Able lists the directors that can be master of the block, as
// far as this node knows. Behind lists the directors in Able that do not yet run this node's new configuration.
type Others struct {
	Able, Behind []string
	// WouldSplit lists the directors in Behind that would certainly be master at the same time as this node if the
	// nodes ignored each other's adverts. If this node is master, these are the backups. Otherwise it is the master.
	WouldSplit []string
	Master     bool // this node is master
	// Worse says, by node, what clients would lose if that node took over from the master.
	Worse map[string]string
	// HealthyMaster is true if the master reports its state, and no fault. Only then does a worse node wait.
	HealthyMaster bool
}

// Losses lists what the clients of this node lose when it applies a new configuration, and the roles
// that move. The map others is keyed by [[vrrp]] block name. The second result, first, lists the nodes that must apply
// the configuration before this one, because no node would answer for an address otherwise.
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

// serviceLosses returns a line for each service, listener and real server that this node serves, and that the next
// configuration lacks.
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

// AdvertMismatch is a [[vrrp]] block in which nodes with the old and the new configuration ignore each other's adverts.
type AdvertMismatch struct {
	Block string
	// Steps describes how to change the HMAC mode without causing two masters. It is empty if the mode is not the only
	// reason.
	Steps    string
	key      string // the configuration key that causes the mismatch
	priority uint8  // this node's new priority; zero if it does not run the block
}

// AdvertMismatches returns the blocks in which nodes with the old and the new configuration ignore each other's
// adverts.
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

// Splits returns an error for each [[vrrp]] block that would have a second master at once if only this node applied a
// new configuration.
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

// hmacSteps returns AdvertMismatch.Steps.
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

// describeRoleChange describes how the role of a virtual router moves with a new configuration. It is empty if
// the role stays. Trackers are not considered. The argument next is zero if the router is removed.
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
		// According to the file, this node already had the highest priority. But another node is master, for example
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

// decideFor returns what a node with a role and healthy trackers would do about a master of lower priority.
func decideFor(c *config.Config, v config.VRRP, node string, role Role, others Others) policy.Decision {
	v.Priority = v.Priorities.For(node)
	s := policy.Healthy(policy.SettingsOf(c, &v))
	s.Order = role.Order()
	if others.HealthyMaster {
		s.Comparison.Loss = others.Worse[node]
	}
	return policy.Decide(s)
}

// describePreference describes what a node does once it has the highest priority. It is empty if nothing changes.
func describePreference(subject string, d policy.Decision) string {
	switch {
	case d.Replaces():
		return subject + " gets the highest priority and takes over"
	case d.Reason == policy.Worse:
		return subject + " gets the highest priority, but does not take over yet"
	}
	return ""
}

// sameAdverts reports whether directors with these two configurations of a virtual router accept
// each other's adverts.
func sameAdverts(a, b config.VRRP) bool { return differentAdverts(a, b) == "" }

// differentAdverts compares two configurations of a virtual router, and returns the key that makes their directors
// ignore each other's adverts. The result is empty if the directors accept each other's adverts.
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

// acceptsFrom reports whether a director with one HMAC mode accepts the adverts of a director with another mode.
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

// SameRouters reports whether two configurations are the same for the speaker, so that it needs no update.
func SameRouters(a, b *config.Config) bool {
	return a.LeftOut == b.LeftOut &&
		maps.Equal(a.Secrets, b.Secrets) &&
		reflect.DeepEqual(a.VRRP, b.VRRP) &&
		reflect.DeepEqual(a.SyncGroups, b.SyncGroups)
}

// RemovedUnits returns the units of a block that no block of this node has in the next configuration.
func RemovedUnits(old config.VRRP, next *config.Config) []string {
	return slicesx.Filter(old.Units, func(unit string) bool { return !hasUnit(next, unit) })
}

// hasUnit reports whether a block of this node has a unit.
func hasUnit(c *config.Config, unit string) bool {
	return slices.ContainsFunc(c.VRRP, func(v config.VRRP) bool {
		return v.RunsHere() && slices.Contains(v.Units, unit)
	})
}
