package status

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// convergeTime is how long two nodes may disagree before that's reported. Each runs its own checks, and messages
	// take time to arrive.
	convergeTime = 5 * time.Second
	// startupGrace is how long a node that has just started may take to share overrides. The other nodes try to
	// reach it every five seconds.
	startupGrace = 10 * time.Second
	// reportTime is how long another node may take to report that it heard one of our announcements.
	reportTime = 3 * time.Second
	// maxDifferences is how many differences between two configs are listed as problems.
	maxDifferences = 10
)

// director returns another node's entry in the status: what its last message said, and how it differs from this node.
func (v *View) director(p peermsg.Peer) api.DirectorStatus {
	out := api.DirectorStatus{
		Node:        p.Node,
		Address:     api.AddressText(p.From),
		Interface:   p.Interface,
		Age:         api.Since(p.Last, v.Now),
		Silent:      p.Silent(v.Now),
		Known:       api.Since(p.Since, v.Now),
		Release:     p.Release,
		Digest:      p.ConfigDigest,
		SameConfig:  p.ConfigDigest == v.Config.Digest(),
		Partial:     p.Partial,
		Maintenance: p.Maintenance,
		Reason:      p.Reason,
		Unserved:    p.Unserved,
	}
	for _, o := range v.Records {
		if p.Maintenance && o.Followed() && o.Real == p.Node {
			out.Until = o.Until
		}
	}
	sameNode := func(r api.Partnership) bool { return r.Node == p.Node }
	if i := slices.IndexFunc(v.Partners, sameNode); i >= 0 {
		out.Sharing = &v.Partners[i]
	}
	if !out.SameConfig {
		out.Differences = v.Different[p.Node]
	}
	for _, r := range p.Routers {
		router := api.PeerRouter{
			Name:      r.Name,
			State:     r.State,
			Priority:  r.Priority,
			Hindrance: cmp.Or(r.Lack, r.Ineligible).String(),
		}
		if r.HasAge() {
			router.For = presentAge(r.StateAgeMS, p.At, p.Last) // as of its last message
		}
		out.Routers = append(out.Routers, router)
	}
	for _, h := range p.Announcements {
		out.Heard = append(out.Heard, api.AnnouncementEar{
			Address: h.Address.String(),
			MAC:     h.MAC,
			Age:     presentAge(h.AgeMS, p.At, v.Now),
		})
	}
	if !out.Silent {
		out.Judgements = v.otherJudgements(p)
		out.Orders = v.unsharedOverrides(p)
	}
	return out
}

// presentAge brings an age from a status message up to date, by adding the time since the message arrived.
func presentAge(reportedMillis int64, arrived, now time.Time) api.Milliseconds {
	reported := time.Duration(reportedMillis) * time.Millisecond
	sinceArrival := now.Sub(arrived)
	return api.MillisecondsOf(reported + sinceArrival)
}

// runsHaldir reports whether the sender of an advert also sends status messages, and so runs haldir rather than, say,
// keepalived. If a node sends its messages over IPv4, any IPv6 address might belong to it.
func (v *View) runsHaldir(from netip.Addr) bool {
	return slices.ContainsFunc(v.Peers, func(p peermsg.Peer) bool {
		sameAddress := p.From.WithZone("") == from
		mightBeItsIPv6 := p.From.Is4() && from.Is6()
		return !p.Silent(v.Now) && (sameAddress || mightBeItsIPv6)
	})
}

// otherJudgements lists the health checks that are up on this node and down on p, or the reverse. It skips those whose
// result here has changed within convergeTime.
func (v *View) otherJudgements(p peermsg.Peer) []api.OtherJudgement {
	theirs := make(map[string]peermsg.NotUp, len(p.NotUp))
	for _, n := range p.NotUp {
		theirs[n.ID] = n
	}
	// Messages only list the targets that aren't up. So a missing target is only known to be up if the message is
	// complete and the node has the same config.
	listIsComplete := !p.Partial && p.ConfigDigest == v.Config.Digest()
	var out []api.OtherJudgement
	for _, id := range slices.Sorted(maps.Keys(v.Health)) {
		ours := v.Health[id]
		other, listed := theirs[id]
		downThere := listed && other.Status == healthcheck.Down
		upThere := !listed && listIsComplete
		justChanged := v.Now.Sub(ours.Since) < convergeTime
		switch {
		case v.Probes.Tracked[id], v.Probes.IsVIPProbe[id]: // these depend on the node that checks
		case ours.Known: // this node has not checked it since a restart
		case justChanged: // the other node may still follow
		case ours.Status == healthcheck.Up && downThere:
			out = append(out, api.OtherJudgement{
				Target: id,
				Ours:   api.HealthUp,
				Theirs: api.HealthDown,
				Reason: other.Reason,
			})
		case ours.Status == healthcheck.Down && upThere:
			out = append(out, api.OtherJudgement{Target: id, Ours: api.HealthDown, Theirs: api.HealthUp})
		}
	}
	if len(out) == 0 || len(v.Overrides) == 0 {
		return out
	}
	// Ignore the servers that an override has taken out. They get no clients from either node, and are stopped and
	// started during a deployment.
	inUse := v.Probes.OfServersInUse(v.Config, v.Overrides)
	return slices.DeleteFunc(out, func(j api.OtherJudgement) bool { return !inUse[j.Target] })
}

// unsharedOverrides lists the overrides that either this node or p has, but not both. It skips those that were just set
// or ended here, because the change or p's next message may still be on its way.
func (v *View) unsharedOverrides(p peermsg.Peer) []api.OtherOrder {
	ours := v.Overrides.ForPeers()
	var out []api.OtherOrder
	for i, o := range ours {
		hadTime := v.Now.Sub(v.Overrides[i].At) > convergeTime
		missingThere := !p.Partial && !slices.Contains(p.Overrides, o)
		if hadTime && missingThere {
			out = append(out, api.OtherOrder{Service: o.Service, Real: o.Real, What: o.What, Here: true})
		}
	}
	for _, o := range p.Overrides {
		justChanged := func(r desired.Override) bool {
			return r.Service == o.Service && r.Real == o.Real && v.Now.Sub(r.At) <= convergeTime
		}
		if !slices.Contains(ours, o) && !slices.ContainsFunc(v.Records, justChanged) {
			out = append(out, api.OtherOrder{Service: o.Service, Real: o.Real, What: o.What})
		}
	}
	return out
}

// peerProblems adds the problems with other nodes: duplicate names, releases that are too old, nodes that commands
// can't reach, and differences that would matter after a takeover. directors must be the status entries for v.Peers. A
// sender that merely uses another node's name is only reported as a duplicate.
func (v *View) peerProblems(addf func(string, ...any), directors []api.DirectorStatus) {
	trusted := eligibility.Trusted(v.Config, v.Masters, v.Peers)
	for i, d := range directors {
		if d.Silent {
			// Without a pair key, adverts without messages aren't a problem, because keepalived might have replaced
			// haldir on that node.
			isItsAddress := func(a netip.Addr) bool { return api.AddressText(a) == d.Address }
			senders := slices.Collect(maps.Values(v.AdvertSenders))
			advertises := slices.ContainsFunc(senders, isItsAddress)
			longSilent := d.Age.Duration() > startupGrace
			if d.Sharing != nil && longSilent && advertises {
				addf("adverts from %s arrive but its status messages don't, "+
					"so commands such as drain and maintenance can't reach it%s",
					d.Node, phrase.Remedyf("open UDP port %d; haldir check --director shows how", peermsg.Port))
			}
			continue
		}

		earlier := directors[:i]
		if d.Node == v.Config.Node {
			addf("another node at %s is also called %s: node names must be unique", d.Address, d.Node)
		} else if other := namesake(earlier, d); other != "" {
			addf("the nodes at %s and %s are both called %s: node names must be unique", other, d.Address, d.Node)
		}
		holders := slicesx.Filter(trusted, func(p peermsg.Peer) bool { return p.Node == d.Node })
		sameAddress := func(p peermsg.Peer) bool { return api.AddressText(p.From) == d.Address }
		onlyUsesName := len(holders) > 0 && !slices.ContainsFunc(holders, sameAddress)
		if d.Node == v.Config.Node || onlyUsesName {
			continue
		}

		if v.TooOld(d.Release) {
			addf("%s runs haldir %s, which is too old for this node to tell whether it can serve, "+
				"so a handover to it needs --force%s",
				d.Node, d.Release, phrase.Remedyf("upgrade %s to %s", d.Node, eligibility.OldestRelease))
		}
		if !d.SameConfig {
			v.configProblems(addf, d)
		}
		unshared := d.Sharing != nil && d.Sharing.Problem != "" && d.Sharing.Problem != api.PartnerSilent
		if unshared && d.Known.Duration() > startupGrace {
			addf("commands such as drain and reload --pair can't reach %s: %s", d.Node, d.Sharing.Problem)
		}
		for _, j := range d.Judgements {
			addf("the check %s is %s on %s, but %s here", j.Target, j.Theirs, d.Node, j.Ours)
		}
		for _, o := range d.Orders {
			overrideProblem(addf, d, o)
		}
		for _, address := range v.unheardAnnouncements(d) {
			addf("%s has not heard the announcements for %s: check whether the network between the nodes filters "+
				"gratuitous ARP or neighbor advertisements",
				d.Node, address)
		}
	}
}

// silentNodeProblems adds a problem for each node whose messages aren't arriving, unless it was in maintenance. It only
// does so if there are more than two nodes, because the verdict then stays OK as long as another backup can take over.
func (v *View) silentNodeProblems(addf func(string, ...any)) {
	nodes := v.Config.Nodes()
	if len(v.Config.VRRP) == 0 || len(nodes) <= 2 || v.Now.Sub(v.Since) <= peermsg.Silence {
		return
	}
	for _, name := range nodes {
		last := v.Latest(name)
		heard := last != nil && !last.Silent(v.Now)
		announced := last != nil && last.Maintenance
		if name != v.Config.Node && !heard && !announced {
			addf("no messages are arriving from %s%s",
				name, phrase.Remedy("check that it is up, reachable and running haldir"))
		}
	}
}

// configProblems adds a problem saying that d's config differs from ours, followed by up to maxDifferences details.
func (v *View) configProblems(addf func(string, ...any), d api.DirectorStatus) {
	remedy := "install the same config on both nodes and reload"
	if d.Sharing != nil {
		remedy = "run haldir reload --pair on the node with the right config"
	}
	addf("%s has a different configuration (%.8s, here %.8s)%s",
		d.Node, d.Digest, v.Config.Digest(), phrase.Remedy(remedy))
	for i, line := range d.Differences {
		if i == maxDifferences {
			addf("%s differs from this node: %d more differences (haldir status --json lists them all)",
				d.Node, len(d.Differences)-i)
			break
		}
		addf("%s differs from this node: %s", d.Node, line)
	}
}

// overrideProblem adds a problem for an override that's only set on this node or only on d.
func overrideProblem(addf func(string, ...any), d api.DirectorStatus, o api.OtherOrder) {
	where := "here but not on " + d.Node
	other := d.Node
	if !o.Here {
		where = "on " + d.Node + " but not here"
		other = "this node"
	}
	action, weight := peermsg.SplitOverride(o.What)
	command := fmt.Sprintf("haldir %s %s %s %s", action, o.Service, o.Real, weight)
	command = strings.TrimSpace(command) // most actions have no weight
	remedy := fmt.Sprintf("run %s on %s too, or undo it; "+
		"with a pair key (see haldir pair key), one command applies to both nodes",
		command, other)
	if d.Sharing != nil {
		remedy = "set or undo it again without --here"
	}
	addf("the override %q of real server %s of service %q is set %s, so a failover would change it%s",
		o.What, o.Real, o.Service, where, phrase.Remedy(remedy))
}

// waitingMaintenance adds a problem for each request to turn another node's maintenance on or off that's still waiting
// for that node to become reachable.
func (v *View) waitingMaintenance(addf func(string, ...any)) {
	for _, o := range v.Records {
		// In a request about maintenance, the field Real holds the name of the node.
		reached := slices.Contains(v.Partners, api.Partnership{Node: o.Real})
		if !o.Waits() || o.Real == v.Config.Node || reached {
			continue
		}
		what := "go into maintenance"
		if o.Revoked {
			what = "leave maintenance"
		}
		ago := v.Now.Sub(o.At).Round(time.Second)
		oppositeCommand := api.MaintenanceCommand(o.Revoked, o.Real)
		addf("%s will %s as soon as it can be reached: %s requested that %s ago (%s replaces the request)",
			o.Real, what, o.By, ago, oppositeCommand)
	}
}

// namesake returns the address of a node in directors that has the same name as d but a different address. It returns
// "" if there's none, or if the entry might just be d itself from before a restart.
func namesake(directors []api.DirectorStatus, d api.DirectorStatus) string {
	other, _ := slicesx.Find(directors, func(o api.DirectorStatus) bool {
		sameNameElsewhere := o.Node == d.Node && o.Address != d.Address
		bothLongKnown := o.Known.Duration() > peermsg.Silence && d.Known.Duration() > peermsg.Silence
		return sameNameElsewhere && !o.Silent && bothLongKnown
	})
	return other.Address
}

// unheardAnnouncements lists the VIPs that this node has announced as master, by gratuitous ARP or neighbor
// advertisement, without d hearing the last announcement. It only covers VIPs for which d should have heard it, which
// requires d to be on the same link.
func (v *View) unheardAnnouncements(d api.DirectorStatus) []netip.Addr {
	if d.Partial {
		return nil // its messages might have no room for all that it has heard
	}
	var out []netip.Addr
	firstMessage := v.Now.Add(-d.Known.Duration())
	lastMessage := v.Now.Add(-d.Age.Duration())
	for _, r := range v.Config.Routers() {
		sameLink := len(r.Peers) == 0 && r.Interface == d.Interface
		if v.Roles[r.Name].State != vrrp.Master || !sameLink {
			continue
		}
		for _, prefix := range r.Addresses {
			if v.Omits(d.Node, prefix.Addr()) {
				continue // it is not configured there, so the peer does not listen for it
			}
			ifname := desired.HeldAddress(r, r.Advertised(prefix)).Interface
			lacksARP := func(l netif.Link) bool { return l.Name == ifname && l.NoARP }
			if slices.ContainsFunc(v.Links.Value, lacksARP) {
				continue // clients reach this address by routes
			}

			target := arp.Target{Interface: ifname, Address: prefix.Addr()}
			announced := v.Announced.Value[target].Last
			tooRecent := lastMessage.Sub(announced) < reportTime
			if announced.IsZero() || tooRecent || announced.Before(firstMessage) {
				continue
			}
			earliest := announced.Add(-reportTime)
			heard := slices.ContainsFunc(d.Heard, func(h api.AnnouncementEar) bool {
				heardAt := v.Now.Add(-h.Age.Duration())
				return h.Address == prefix.Addr().String() && heardAt.After(earliest)
			})
			if !heard {
				out = append(out, prefix.Addr())
			}
		}
	}
	return out
}
