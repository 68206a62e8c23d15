// Package track derives the priority and eligibility of a virtual router from its trackers. It also debounces links,
// and implements the checks of a process, a port, a neighbor and a number in a file.
//
// It observes nothing itself: the director passes in the states of links, pools and health checks, and the checker
// process runs this package's checks.
package track

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Status is the state of a tracker. The zero value is Unknown.
type Status uint8

// The statuses.
const (
	Unknown Status = iota // not checked yet
	Up
	Down
)

var statusNames = [...]string{Unknown: "unknown", Up: "up", Down: "down"}

// String returns "unknown", "up" or "down".
func (s Status) String() string {
	if int(s) < len(statusNames) {
		return statusNames[s]
	}
	return fmt.Sprintf("Status(%d)", uint8(s))
}

// MaxWeight is the most that a tracker can change a priority. A tracked file that contains -MaxWeight makes the router
// ineligible.
const MaxWeight = 254

// Owner is the priority of the address owner. Trackers do not change this priority (RFC 9568, section 5.2.4).
const Owner = 255

// LastResort is the priority of a router that serves only if no better node can. Its peers take
// over from it in any case, see vrrp.RouterConfig.
const LastResort = vrrp.LastResort

// Floor is the lowest priority to which weights lower a router, so that no weight makes it a last resort.
const Floor = LastResort + 1

// Factor is the influence of a tracker on an effective priority.
type Factor struct {
	// Name is the name in messages: "interface eth1".
	Name   string
	Status Status
	// Weight 0 makes the router ineligible while the tracker is down. A negative weight is
	// added to the priority while the tracker is down, a positive one while it is up.
	Weight int
	// NumberFromFile is true if the tracker reads Number from a file. Number is then added to the priority, and Weight
	// has no meaning.
	NumberFromFile bool
	Number         int
	// If LastResort is set, a tracker that is down makes the router a last resort instead of ineligible. It has no
	// effect on a tracker with a weight.
	LastResort bool
	// Server is true if the tracker shows whether a server on this host answers clients. NeverUp is true if the tracker
	// has never been up on this host.
	Server, NeverUp bool
	// Process is true if the tracker looks for a server's process.
	Process bool
	// OfProxy is true if the tracker is one of those that the proxy setting stands for.
	OfProxy bool
	// Port is the port that a check of a server on this host goes to. OnlyConnects is true if it needs no answer.
	Port         uint16
	OnlyConnects bool
	// Hangs is true if the tracker went down because the server accepted none of its waiting clients.
	Hangs bool
	// Misdirected is true if the server listens for clients, but not where the tracker asks.
	Misdirected bool
	// NotLeader is true if the tracker is down only because another node is the leader, or none is. That is no fault.
	NotLeader bool
	// SetByOperator is true if an operator sets the state of the tracker, by a file. If it is down, that is no fault.
	SetByOperator bool
	// NoResult is true if its checks have long been inconclusive. Status is then the last result.
	NoResult bool
	// Slow is true if its checks take longer than the configured timeout, which the policy has raised.
	Slow bool
}

// faulty reports whether the tracker shows that something is broken.
func (f Factor) faulty() bool { return f.Status == Down && !f.NotLeader && !f.SetByOperator }

// unsure reports whether the tracker might hide a failure.
func (f Factor) unsure() bool { return f.Status == Up && f.NoResult && !f.NumberFromFile }

// required reports whether the tracker affects only the eligibility.
func (f Factor) required() bool { return f.Weight == 0 && !f.NumberFromFile }

// Change returns the amount that the tracker currently adds to the priority.
func (f Factor) Change() int {
	switch {
	case f.NumberFromFile && f.Status == Up:
		return f.Number
	case f.Status == Up:
		return f.Best()
	case f.Status == Down && !f.NumberFromFile:
		return f.Worst()
	}
	return 0
}

// Worst returns the lowest amount that the tracker can add to the priority.
func (f Factor) Worst() int {
	if f.NumberFromFile {
		return -MaxWeight
	}
	return min(f.Weight, 0)
}

// Best returns the highest amount that the tracker can add to the priority.
func (f Factor) Best() int {
	if f.NumberFromFile {
		return MaxWeight
	}
	return max(f.Weight, 0)
}

// Fails reports whether the tracker makes the router ineligible now.
func (f Factor) Fails() bool {
	if f.NumberFromFile {
		return f.Status == Up && f.Number <= -MaxWeight
	}
	return f.required() && f.Status == Down && !f.LastResort
}

// MakesLastResort reports whether the tracker makes the router a last resort now.
func (f Factor) MakesLastResort() bool { return f.required() && f.Status == Down && f.LastResort }

// Disables reports whether the tracker can make the router ineligible.
func (f Factor) Disables() bool { return f.required() || f.NumberFromFile }

// EffectivePriority is the priority and eligibility of a virtual router with its trackers.
type EffectivePriority struct {
	Priority uint8 // 1..255
	// Eligible is true if the router may become master. If not, Why gives the reason.
	Eligible bool
	// Waiting is true if the router is ineligible only because a tracker is not checked yet.
	Waiting bool
	// NotLeader is true if this node is known not to be the leader.
	NotLeader bool
	// LastResort is true if the router serves only if no better node can. Priority then equals the constant LastResort.
	LastResort bool
	// Faulty is true if a tracker shows that something is broken, whatever its weight, or if the host has a Lack.
	Faulty bool
	// MayServe is true if the node is Faulty, but only because of a server that accepts no new clients. That server may
	// just be full, and still be serving the connections that it has.
	MayServe bool
	// DownTrackers names the trackers that show a fault, and SlowTrackers those that would with their configured
	// timeout.
	DownTrackers, SlowTrackers hindrance.Names
	// Unsure is true if a tracker counts as up, but has long had no result.
	Unsure bool
	// Why lists the trackers that affect the result, for people; empty if there are none.
	Why string
	// Ineligible is what makes the router ineligible or a last resort, if anything does.
	Ineligible hindrance.Hindrance
	// DownServers names the servers of this host that do not answer, if trackers watch them.
	DownServers hindrance.Hindrance
}

// IsBroken reports whether the node has a fault that its open connections are unlikely to survive.
func (p EffectivePriority) IsBroken() bool { return p.Faulty && !p.MayServe }

// Condition sums the trackers up, for the other nodes.
func (p EffectivePriority) Condition() peermsg.Condition {
	switch {
	case p.Faulty:
		return peermsg.Failing
	case p.Unsure:
		return peermsg.Unsure
	}
	return peermsg.Passing
}

// IneligibleReason returns why the router must not be master, or "" if it may.
func (p EffectivePriority) IneligibleReason() vrrp.Reason {
	switch {
	case p.Eligible:
		return ""
	case p.NotLeader:
		return vrrp.ReasonNotLeader
	case p.Waiting:
		return vrrp.ReasonWaiting
	}
	return vrrp.ReasonTracker
}

// Effective returns the effective priority of a router with a base priority of 1..255.
//
// While a tracker is unknown, the result depends on the argument before, which is the previous result. A router that
// was eligible stays eligible, and keeps its priority if the tracker has a weight. A last resort stays a last resort if
// the tracker is required, that is, if it affects only the eligibility. A router that was not eligible waits for the
// tracker. Once the argument late is true, the router waits only for required trackers: an unknown tracker with a
// weight then counts at its worst.
func Effective(base uint8, factors []Factor, before EffectivePriority, late bool) EffectivePriority {
	p := EffectivePriority{Eligible: true}
	sum := int(base)
	priorityUnknown := false // a tracker that affects the priority is not checked yet
	var why []string
	proxyGone := slices.ContainsFunc(factors, func(f Factor) bool {
		return f.OfProxy && f.Process && f.required() && f.Status == Down
	})
	for _, f := range factors {
		known := f.Status != Unknown
		switch {
		case f.NotLeader:
			p.NotLeader = true
		case f.Fails():
			p.Eligible = false
			why = f.appendClause(why, proxyGone)
		case f.MakesLastResort():
			p.LastResort = true
			why = f.appendClause(why, proxyGone)
		case known:
			change := f.Change()
			sum += change
			if change != 0 && f.NumberFromFile {
				why = append(why, f.Name+" "+f.state())
			} else if change != 0 {
				why = append(why, fmt.Sprintf("%s %s: %+d", f.Name, f.state(), change))
			}
		case f.required() || !late: // the tracker is unknown, and still worth waiting for
			if !before.Eligible {
				p.Eligible = false
				p.Waiting = true
				why = append(why, f.Name+" not checked yet")
			}
			if !f.required() {
				priorityUnknown = true
			} else if before.LastResort {
				p.LastResort = true
			}
		case f.NumberFromFile: // an unknown number changes nothing
		default:
			sum += f.Worst()
			why = append(why, fmt.Sprintf("%s not checked in time: %+d", f.Name, f.Worst()))
		}
	}

	if p.NotLeader && p.Eligible {
		p.Eligible = false
		notLeader := hindrance.Of(hindrance.NotLeader)
		why = []string{notLeader.String()}
	}
	p.LastResort = p.LastResort && p.Eligible

	hadOrdinaryPriority := before.Eligible && !before.LastResort && before.Priority != Owner
	switch {
	case p.LastResort: // even for the address owner, because its peers could not take over from priority 255
		p.Priority = LastResort
	case base == Owner:
		p.Priority = Owner
	case priorityUnknown && hadOrdinaryPriority:
		p.Priority = before.Priority
	default:
		p.Priority = Clamp(base, sum)
	}

	p.Waiting = p.Waiting && !slices.ContainsFunc(factors, Factor.Fails)
	p.Faulty = slices.ContainsFunc(factors, Factor.faulty)
	isBroken := func(f Factor) bool { return f.faulty() && !f.Hangs }
	p.MayServe = p.Faulty && !slices.ContainsFunc(factors, isBroken)
	p.DownTrackers = hindrance.NamesOf(namesOf(factors, Factor.faulty)...)
	p.SlowTrackers = hindrance.NamesOf(namesOf(factors, func(f Factor) bool { return f.Slow })...)
	p.Unsure = slices.ContainsFunc(factors, Factor.unsure)
	p.Why = strings.Join(why, ", ")
	p.Ineligible = p.whyIneligible(factors, late)
	p.DownServers = serversDown(factors)
	return p
}

// whyIneligible returns the value of the field Ineligible.
func (p EffectivePriority) whyIneligible(factors []Factor, late bool) hindrance.Hindrance {
	failing := func(f Factor) bool { return f.Fails() && !f.NotLeader }
	awaited := func(f Factor) bool {
		worthWaiting := f.required() || !late
		return f.Status == Unknown && worthWaiting
	}
	switch {
	case slices.ContainsFunc(factors, failing):
		trackers := causesOf(factors, failing)
		return hindrance.Of(hindrance.Tracker, trackers...).Described(p.Why)
	case p.Waiting:
		return hindrance.Of(hindrance.Starting, namesOf(factors, awaited)...)
	case p.NotLeader:
		return hindrance.Of(hindrance.NotLeader)
	case p.LastResort && p.Why != "":
		trackers := causesOf(factors, Factor.MakesLastResort)
		return hindrance.Of(hindrance.LastResort, trackers...).Described(p.Why)
	}
	return hindrance.Hindrance{}
}

// serversDown returns the value of EffectivePriority.DownServers.
func serversDown(factors []Factor) hindrance.Hindrance {
	down := func(f Factor) bool { return f.Server && f.faulty() }
	wasUp := func(f Factor) bool { return down(f) && !f.NeverUp }
	names := causesOf(factors, down)
	var hung []string
	for _, f := range slicesx.Filter(factors, func(f Factor) bool { return down(f) && f.Hangs }) {
		hung = slicesx.Include(hung, fmt.Sprintf("%d/tcp", f.Port))
	}
	switch {
	case len(names) == 0:
		return hindrance.Hindrance{}
	case !slices.ContainsFunc(factors, func(f Factor) bool { return down(f) && !f.Hangs }):
		return hindrance.Of(hindrance.Hangs, hung...)
	case slices.ContainsFunc(factors, wasUp):
		return hindrance.Of(hindrance.ServerDown, names...)
	}
	return hindrance.Of(hindrance.ServerNeverUp, names...)
}

// causesOf is namesOf for trackers that are down, except for those that most likely fail because another one does: the
// checks of this host's servers while a process is gone, and requests to a closed port. The cause then reads the same
// before and after they notice.
func causesOf(factors []Factor, down func(Factor) bool) []string {
	processGone := false
	closed := make(map[uint16]bool)
	for _, f := range slicesx.Filter(factors, down) {
		processGone = processGone || f.Process
		closed[f.Port] = closed[f.Port] || f.OnlyConnects
	}
	follows := func(f Factor) bool {
		return f.Server && !f.Process && (processGone || (closed[f.Port] && !f.OnlyConnects))
	}
	return namesOf(factors, func(f Factor) bool { return down(f) && !follows(f) })
}

// namesOf returns the names of the factors that match.
func namesOf(factors []Factor, matches func(Factor) bool) (names []string) {
	for _, f := range factors {
		if matches(f) {
			names = append(names, f.Name)
		}
	}
	return names
}

// appendClause appends the tracker's clause, unless it's about a port of a proxy whose process is gone.
func (f Factor) appendClause(why []string, proxyGone bool) []string {
	if proxyGone && f.OfProxy && !f.Process {
		return why
	}
	return append(why, f.clause())
}

// clause describes a tracker that keeps its node from being master.
func (f Factor) clause() string {
	if f.Status == Down && f.Hangs {
		return fmt.Sprintf("the server on port %d accepts nobody", f.Port)
	}
	if f.Status == Down && !f.Misdirected {
		return f.Name + " is down"
	}
	return f.Name + " " + f.state()
}

// state describes the status.
func (f Factor) state() string {
	if f.NumberFromFile && f.Status == Up {
		return fmt.Sprintf("contains %d", f.Number)
	}
	if f.Misdirected && f.Status == Down {
		return "finds no server at its address"
	}
	return f.Status.String()
}

// Clamp limits the sum of a base priority and weights to the priorities between LastResort and Owner.
func Clamp(base uint8, sum int) uint8 {
	const highest = Owner - 1
	lowest := min(int(base), Floor) // a base priority below Floor is not raised
	priority := max(sum, lowest)
	return uint8(min(priority, highest))
}
