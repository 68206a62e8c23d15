package desired

import (
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// Quorum is whether a pool has its quorum.
type Quorum uint8

// The values of Quorum. It is QuorumUndecided until enough servers have a verdict.
const (
	QuorumUndecided Quorum = iota
	QuorumMet
	QuorumLost
)

// member is a real server with everything that determines its place in the pool.
type member struct {
	weight  uint32             // configured, or set by an operator
	share   healthcheck.Share  // the percentage of its weight that the server asks for, if it does
	health  healthcheck.Status // Up without checks
	reach   healthcheck.Status // whether it answers at the virtual address; Unknown or empty without a check there
	upSince time.Time          // when a director saw it come up; zero if no director saw that
	mode    mode
	blamed  bool      // down only because it does not answer at the virtual address
	silent  bool      // its machine does not answer the checks at all
	cutAt   time.Time // Entry.CutAt in the previous pool
}

// failed reports whether a member is down. A reload that replaces its check does not end its drain.
func (m member) failed() bool {
	awaitsNewCheck := m.health == healthcheck.Unknown && !m.cutAt.IsZero()
	return m.health == healthcheck.Down || awaitsNewCheck
}

// mode is what an operator has ordered for a member of the pool.
type mode uint8

const (
	serving  mode = iota
	draining      // no new connections
	excluded      // not in the pool
)

// Entry is the entry of a member in the kernel's table.
type Entry struct {
	// In is true if the table has an entry for the member, even one with weight 0.
	In bool
	// FailsAtVIP is true if the member is down only because it does not answer at the virtual address.
	FailsAtVIP bool
	Weight     uint32
	// Full is the weight at the end of a slow start; zero if there is none in progress.
	Full uint32
	// Health is the health that the pool assumes.
	Health healthcheck.Status
	// CutAt is when the drain of a failed member ends, or has ended. It is zero for other members.
	CutAt time.Time
}

// Pool is the result of applying the policy of a service to its real servers at one listener.
type Pool struct {
	State  api.PoolState
	Quorum Quorum
	// Up is the total weight of the members that are up, and All is the total weight of all members.
	// Both are in hundredths. Drained and disabled members do not count.
	Up, All uint64
	// Entries holds one entry for each member, in the order of the members.
	Entries []Entry
	// Sorry is true if the sorry server gets the new connections.
	Sorry bool
	// Unreached is true if no server answers this node at the virtual address. If clients get answers there, State is
	// still PoolOK; see Inputs.Completed.
	Unreached bool
	// Next is the time of the next step of a slow start, or the end of a drain; zero if there is none.
	Next time.Time
}

// Below reports whether the quorum is lost.
func (p Pool) Below() bool { return p.Quorum == QuorumLost }

// decidePool applies a policy to the members of a pool. The argument before is the previous quorum.
func decidePool(policy config.Pool, members []member, before Quorum, now time.Time) Pool {
	var sum weightSums
	for _, m := range members {
		sum.add(m)
	}
	p := Pool{
		Up:      sum.up,
		All:     sum.all,
		Quorum:  sum.quorum(policy, before),
		Entries: make([]Entry, len(members)),
	}
	p.Sorry = p.Below() && policy.Sorry != nil
	panics := !p.Sorry && sum.belowPanic(policy)
	switch {
	case p.Sorry:
		p.State = api.PoolSorry
	case panics:
		p.State = api.PoolPanic
	case p.Below():
		p.State = api.PoolBelow
	case p.Quorum == QuorumUndecided:
		p.State = api.PoolUndecided
	case unreached(members):
		p.State = api.PoolUnreached
		p.Unreached = true
	default:
		p.State = api.PoolOK
	}

	ramp := newRamp(policy.SlowStart, members)
	for i, m := range members {
		p.Entries[i] = ramp.entry(m, now)
		switch {
		case m.mode == excluded:
			p.Entries[i] = Entry{}
		case m.failed() && !panics:
			p.Entries[i] = failedEntry(policy, m, now)
		case m.health == healthcheck.Unknown:
			p.Entries[i] = Entry{}
		case m.mode == draining || p.Sorry:
			p.Entries[i] = Entry{In: true}
		}
		p.Entries[i].Health = m.health
		p.Entries[i].FailsAtVIP = m.blamed
		if p.Entries[i].Full > 0 { // in a slow start
			p.Next = timex.Earlier(p.Next, ramp.next(m, now))
		}
		if p.Entries[i].In {
			p.Next = timex.Earlier(p.Next, p.Entries[i].CutAt)
		}
	}
	return p
}

// failedEntry returns the entry of a member that gets no new connections because it has failed. Its drain begins with
// the first such entry, which after a panic is later than the failure.
func failedEntry(policy config.Pool, m member, now time.Time) Entry {
	if policy.OnFailure != config.DrainOnFailure {
		return Entry{In: policy.OnFailure == config.QuiesceOnFailure}
	}
	left := policy.Drain
	if m.silent {
		left = 0
	}
	cutAt := timex.Earlier(m.cutAt, now.Add(left))
	return Entry{In: now.Before(cutAt), CutAt: cutAt}
}

// policyOf returns the policy for the pools of a service. Only TCP drains after a failure: a flow of datagrams has no
// end to wait for.
func policyOf(s *config.Service) config.Pool {
	policy := s.Pool
	if policy.OnFailure == config.DrainOnFailure && ProtocolOf(s) != ipvsctl.TCP {
		policy.OnFailure = config.RemoveOnFailure
	}
	return policy
}

// weightSums sums up the weights of a pool by health, in hundredths. Drained and disabled members do
// not count.
type weightSums struct {
	all, down uint64
	up        uint64 // with the shares that the servers ask for
	unknown   uint64 // without a verdict
}

func (s *weightSums) add(m member) {
	if m.mode != serving {
		return
	}
	configured := uint64(m.weight) * 100
	asked := configured
	if m.share.Asked {
		percent := min(max(m.share.Percent, 0), healthcheck.MaxPercent)
		asked = uint64(m.weight) * uint64(percent)
	}
	s.all += configured
	switch m.health {
	case healthcheck.Up:
		s.up += asked
	case healthcheck.Down:
		s.down += configured
	default:
		s.unknown += configured
	}
}

// belowPanic reports whether members are down, and the others have less of the weight than the panic threshold.
func (s *weightSums) belowPanic(policy config.Pool) bool {
	if s.down == 0 {
		return false
	}
	notDown := s.all - s.down
	percentNotDown := notDown * 100 / s.all
	if notDown > 0 { // "1%" means that no server is up, however small the weight of a standby is
		percentNotDown = max(percentNotDown, 1)
	}
	return percentNotDown < uint64(policy.Panic)
}

// quorum returns whether the pool has its quorum. The previous result stays as long as the members
// without a verdict could change it.
func (s *weightSums) quorum(policy config.Pool, before Quorum) Quorum {
	need := uint64(policy.Quorum) * 100
	hysteresis := uint64(policy.Hysteresis) * 100
	atBest := s.up + s.unknown
	switch {
	case before == QuorumMet && atBest < need-hysteresis:
		return QuorumLost
	case before == QuorumLost && s.up >= need+hysteresis:
		return QuorumMet
	case before == QuorumUndecided && atBest < need:
		return QuorumLost
	case before == QuorumUndecided && s.up >= need:
		return QuorumMet
	}
	return before
}

// Unserved returns the names of the services with too few real servers. A pool whose servers do not answer at the
// virtual address counts only on the master, because only the master's packets take the same path as client packets.
func Unserved(c *config.Config, pools map[ipvsctl.ServiceKey]Pool, roles map[string]Role) []string {
	var out []string
	for listen, s := range config.Listeners(c.Services) {
		pool := pools[ServiceKey(*s, listen)]
		tooFew := pool.Below()
		if pool.State == api.PoolUnreached {
			role := roles[s.Router(listen)]
			tooFew = role.Holds()
		}
		if tooFew && !slices.Contains(out, s.Name) {
			out = append(out, s.Name)
		}
	}
	return out
}

// Fallback is where the clients of a service go while its quorum is lost.
type Fallback struct {
	// Sorry is the sorry server. It is empty in a panic, in which clients go to the failed servers.
	Sorry string
}

// Fallbacks returns the fallbacks that are in use, by the name of the service.
func Fallbacks(c *config.Config, pools map[ipvsctl.ServiceKey]Pool) map[string]Fallback {
	all := make(map[string]Fallback)
	for listen, s := range config.Listeners(c.Services) {
		switch pool := pools[ServiceKey(*s, listen)]; {
		case pool.Sorry && s.Pool.Sorry != nil:
			all[s.Name] = Fallback{Sorry: s.Pool.Sorry.String()}
		case pool.Below() && pool.State == api.PoolPanic:
			all[s.Name] = Fallback{}
		}
	}
	return all
}

// Unchecked returns the names of the services whose quorum depends on real servers without a verdict.
func Unchecked(c *config.Config, pools map[ipvsctl.ServiceKey]Pool) []string {
	var out []string
	for listen, s := range config.Listeners(c.Services) {
		if pools[ServiceKey(*s, listen)].State == api.PoolUndecided {
			out = append(out, s.Name)
		}
	}
	return slices.Compact(out)
}

// rampSteps limits how often the weight of one server changes in a slow start.
const rampSteps = 20

// rampScale multiplies all weights of a service with slow start, so that a weight of 1 has steps, too.
// It is the same for all members at all times, so that the slow start of one member does not change
// the weights of the others.
const rampScale = 100

// maxWeight is the highest weight that IPVS accepts.
const maxWeight = 65535

// ramp computes the growing weight of members during a slow start.
type ramp struct {
	length time.Duration // zero without a slow start
	scale  uint32        // multiplies all weights: at most rampScale, and 1 without a slow start
}

func newRamp(length time.Duration, members []member) ramp {
	r := ramp{length: length, scale: 1}
	if length > 0 {
		r.scale = rampScale
		for _, m := range members {
			if m.weight > 0 {
				highest := max(1, maxWeight/m.weight) // the highest scale at which IPVS accepts this weight
				r.scale = min(r.scale, highest)
			}
		}
	}
	return r
}

// partAfter returns the part of a whole that corresponds to some steps of a ramp, rounded up.
func partAfter[T uint64 | time.Duration](steps int, whole T) T {
	product := whole * T(steps)
	return (product + rampSteps - 1) / rampSteps
}

// entry returns the entry of a serving member. Its weight is zero only if the configured weight is zero.
func (r ramp) entry(m member, now time.Time) Entry {
	scaled := min(m.weight*r.scale, maxWeight)
	full := m.share.Of(scaled)
	step := r.step(m, now)
	if step >= rampSteps {
		return Entry{In: true, Weight: full}
	}
	begun := step + 1
	weight := partAfter(begun, uint64(full))
	return Entry{In: true, Weight: uint32(weight), Full: full}
}

// step returns how many steps of its ramp a member has made, up to rampSteps. If the clock was set
// back and the member came up in the future, the ramp starts now.
func (r ramp) step(m member, now time.Time) int {
	if r.length == 0 || m.upSince.IsZero() {
		return rampSteps
	}
	age := max(0, now.Sub(m.upSince))
	age = min(age, r.length)
	return int(age * rampSteps / r.length)
}

// next returns when a member makes its next step.
func (r ramp) next(m member, now time.Time) time.Time {
	nextStep := r.step(m, now) + 1
	start := timex.Earlier(m.upSince, now)
	return start.Add(partAfter(nextStep, r.length))
}

// age returns, to within one step, how long the slow start of a member with this weight has lasted.
func (r ramp) age(weight, full uint32) time.Duration {
	begun := uint64(weight) * rampSteps / uint64(full)
	completed := int(begun) - 1
	return max(0, partAfter(completed, r.length))
}

// handoverEnd returns the end of the period in which two directors might both have the IPVS entries of a router. They
// overlap because a handover is make-before-break. The result is zero without a handover. The old master needs up to
// three intervals to find its successor, waits up to ReleaseTimeout for the successor's announcement, and then changes
// its kernel.
func handoverEnd(v config.VRRP, role Role, now time.Time) time.Time {
	switch {
	case role.State == vrrp.Leaving, role.Release.Pending, role.Arriving:
		return now.Add(ReleaseTimeout)
	case role.State == vrrp.Master:
		overlap := 3*v.Interval + 2*ReleaseTimeout
		if end := role.Since.Add(overlap); now.Before(end) {
			return end
		}
	}
	return time.Time{}
}

// pauseDirectors gives weight 0 to real servers that are also directors. This is needed while two directors have the
// IPVS entries. Such a server would schedule new connections a second time, in the worst case back to their origin. A
// pool without other real servers stays as it is.
func pauseDirectors(dests []ipvsctl.Dest, directors []netip.Addr) {
	paused := func(d ipvsctl.Dest) bool { return slices.Contains(directors, d.Key.Address) }
	keepsServing := func(d ipvsctl.Dest) bool { return d.Weight > 0 && !paused(d) }
	if !slices.ContainsFunc(dests, keepsServing) {
		return
	}
	for i := range dests {
		if paused(dests[i]) {
			dests[i].Weight = 0
		}
	}
}
