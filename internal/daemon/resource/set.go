package resource

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

// Set owns the resources of all blocks.
type Set struct {
	drivers []Driver
	blocks  map[string]*block // by name; only those with resources
	began   time.Time         // of the first call of Hear
	due     time.Time         // see Next
	lastJob uint64            // the ID of the latest job
	// retired holds the exclusive resources that were removed from the configuration, until they have stopped. Each
	// of these blocks has one resource.
	retired []*block
	// interrupted lists the running jobs whose result is no longer wanted.
	interrupted []uint64
}

// block holds the resources of one [[vrrp]] block.
type block struct {
	config    config.VRRP
	resources []*resource
	others    Others
	leaves    map[Cause]*Leave // the reasons for which this node is giving up the role now
	offeredAt time.Time        // when this master last offered its role to a better node; zero if it has not
}

// resource is one thing that follows a block.
type resource struct {
	task
	driver Driver
	spec   Spec
	job    uint64 // the ID of its latest job
	// epoch is the Role.Epoch after which a pulled resource was last taken or checked.
	epoch     time.Time
	contested bool // there was a second master at the last call of Advance
	// missingSince is the time since which this master has been failing to get the resource; zero otherwise.
	missingSince time.Time
	// gaveUp is set when this node has offered its role because an exclusive resource did not start. It stays set
	// until the resource starts here, so that the role does not move back and forth if it starts nowhere.
	gaveUp bool
	// failed is why this node could not get the resource when it last had to, and failedAt is when it stopped trying.
	failed   hindrance.Hindrance
	failedAt time.Time
}

// Work is what the caller of Advance has to do.
type Work struct {
	Interrupt []uint64 // the IDs of running jobs
	Start     []Job    // each ends with a call of Done, even if it is interrupted
}

// NewSet returns a set without resources.
func NewSet(drivers ...Driver) *Set { return &Set{drivers: drivers} }

// Empty reports whether no block has a resource.
func (s *Set) Empty() bool { return len(s.blocks) == 0 }

// Next returns when Advance has work. Zero means never.
func (s *Set) Next() time.Time { return s.due }

// Configure replaces the configuration. It forgets earlier failures, because an operator may have fixed their cause.
func (s *Set) Configure(c *config.Config, now time.Time) {
	s.due = now
	old := s.all()
	retired := s.leftovers(c, now)
	next := make(map[string]*block)
	for i := range c.VRRP {
		if v := &c.VRRP[i]; v.RunsHere() {
			if b := s.configureBlock(v, now); b != nil {
				next[v.Name] = b
			}
		}
	}
	s.blocks = next
	s.retired = retired

	kept := s.all()
	for _, r := range old {
		r.failed = hindrance.Hindrance{}
		if !slices.Contains(kept, r) {
			s.interrupt(r)
		}
	}
}

// leftovers returns a block for each exclusive resource that might run here, and that the next configuration does not
// have.
func (s *Set) leftovers(next *config.Config, now time.Time) (all []*block) {
	for _, b := range s.allBlocks() {
		for r := range b.with(Exclusive) {
			if rest, found := r.driver.Leftover(b.config, next); found && !r.stopped() {
				left := &resource{driver: r.driver, task: task{Removes: true}}
				left.spec, _ = r.driver.Describe(&rest)
				left.Set(Away, now)
				all = append(all, &block{config: rest, resources: []*resource{left}})
			}
		}
	}
	return all
}

// configureBlock returns a block with the resources that it has now, or nil if it has none.
func (s *Set) configureBlock(v *config.VRRP, now time.Time) *block {
	var before, resources []*resource
	b := s.blocks[v.Name]
	if b != nil {
		before = b.resources
	}
	for _, driver := range s.drivers {
		spec, has := driver.Describe(v)
		if !has {
			continue
		}
		r, known := slicesx.Find(before, func(r *resource) bool {
			sameIdentity := r.spec.Name == spec.Name && r.spec.Settings == spec.Settings
			return r.driver == driver && sameIdentity
		})
		if !known {
			r = &resource{driver: driver}
			r.Removes = spec.Mode == Exclusive
		}
		gainsChecks := spec.Checks && !r.Checks
		if gainsChecks && r.Reached() {
			r.Due = now // the first check
		}
		r.spec = spec
		r.Checks = spec.Checks
		r.Interval = spec.Interval
		r.Probation = spec.Probation
		resources = append(resources, r)
	}
	if len(resources) == 0 {
		return nil
	}
	if b == nil {
		b = &block{leaves: make(map[Cause]*Leave)}
	}
	b.config = *v
	b.resources = resources
	return b
}

// allBlocks returns the retired blocks, and then the configured ones.
func (s *Set) allBlocks() []*block {
	all := slices.Clone(s.retired)
	return slices.AppendSeq(all, maps.Values(s.blocks))
}

// all returns the resources of all blocks, including the retired ones.
func (s *Set) all() (all []*resource) {
	for _, b := range s.allBlocks() {
		all = append(all, b.resources...)
	}
	return all
}

func (s *Set) interrupt(r *resource) {
	if r.Running != None {
		s.interrupted = append(s.interrupted, r.job)
	}
}

// Advance returns the jobs that are due. The function contested reports whether a router has a second master.
func (s *Set) Advance(v nodeview.View, contested func(router string) bool) (work Work) {
	s.due = time.Time{}
	for _, b := range s.blocks {
		s.updateLeaves(v, b)
	}
	for _, b := range s.blocks {
		role := v.RoleOf(&b.config)
		hasSecondMaster := contested(b.routerName())
		for r := range b.with(Pulled) {
			s.followPulled(r, b, role, hasSecondMaster, v.Now)
		}
		if role.State != vrrp.Master {
			b.offeredAt = time.Time{}
		}
		for r := range b.with(Exclusive) {
			s.followExclusive(r, b, role, v.Now)
		}
		for _, r := range b.resources {
			pulledHere := r.spec.Mode == Pulled && r.Reached()
			if hasSecondMaster && pulledHere {
				continue // otherwise two masters would take it from each other all the time
			}
			work.Start = s.startJob(work.Start, v, b, r)
		}
	}

	s.retired = slices.DeleteFunc(s.retired, func(b *block) bool { return b.running() == nil })
	for _, b := range s.retired {
		work.Start = s.startJob(work.Start, v, b, b.resources[0])
	}
	work.Interrupt = s.interrupted
	s.interrupted = nil
	return work
}

// startJob adds the job of a resource to a list, if one is due.
func (s *Set) startJob(jobs []Job, v nodeview.View, b *block, r *resource) []Job {
	action := r.Next(v.Now)
	if action == None {
		s.wakeAt(r.Due, v.Now)
		return jobs
	}
	s.lastJob++
	r.job = s.lastJob
	return append(jobs, Job{
		ID:     r.job,
		Driver: r.driver,
		Spec:   r.spec,
		Block:  b.config,
		Node:   v.Config.Node,
		Action: action,
		Goal:   r.Goal(),
		Fresh:  r.OnProbation(v.Now),
	})
}

// wakeAt makes Advance due at the given time, unless that time has passed.
func (s *Set) wakeAt(at, now time.Time) {
	if now.Before(at) {
		s.due = timex.Earlier(s.due, at)
	}
}

// setGoal changes the goal of a resource, and interrupts a job for the old goal. If this node gives up on a failing
// resource, setGoal remembers the failure.
func (s *Set) setGoal(r *resource, goal Goal, now time.Time) {
	if goal != Here && r.Failing() {
		fault, _ := errors.AsType[Fault](r.Err)
		detail := r.failure(r.problem())
		r.failed = hindrance.Of(hindrance.FailedBefore, fault.Part).Described(detail)
		r.failedAt = now
	} else if r.Reached() && r.Err == nil {
		r.failed = hindrance.Hindrance{}
	}
	if outdated := r.Set(goal, now); outdated {
		s.interrupt(r)
	}
}

// followPulled makes a master take a resource, and a backup if the master asks it to.
func (s *Set) followPulled(r *resource, b *block, role desired.Role, contested bool, now time.Time) {
	master := role.State == vrrp.Master
	switch {
	case master && b.successor() != "":
		s.setGoal(r, Kept, now)
	case master, role.Arriving:
		s.setGoal(r, Here, now)
	default:
		s.setGoal(r, Away, now)
	}
	switch {
	case !master:
		r.epoch = time.Time{}
	case r.epoch.IsZero():
		r.epoch = role.Epoch
	case !contested && r.contested: // a split brain has just ended
		r.epoch = role.Epoch
		r.Retake(now)
	case !contested && role.Epoch.After(r.epoch): // an unnoticed second master may have taken the resource
		r.epoch = role.Epoch
		r.Doubt(now)
	}
	missing := master && !r.Reached()
	r.missingSince = trueSince(r.missingSince, missing, now)
	r.contested = contested
}

// followExclusive starts a resource once this node is master and clients can reach it. It stops the resource if this
// node is not master.
func (s *Set) followExclusive(r *resource, b *block, role desired.Role, now time.Time) {
	// Wait until it has stopped on the previous master, unless that node is dead and cannot report it.
	runsElsewhere := b.others.Runs && role.Reason != vrrp.ReasonMasterDown
	mayStart := b.arrived() && !runsElsewhere
	tooEarly := r.Goal() == Away && !mayStart
	staysMaster := role.State == vrrp.Master && !b.releases()
	justStalled := role.Reason == vrrp.ReasonStalled && role.Release.Pending
	switch {
	case staysMaster && !tooEarly:
		s.setGoal(r, Here, now)
	case r.mayHave() && justStalled:
		s.setGoal(r, Kept, now) // without another master, this node has the role again in a moment
	default:
		s.setGoal(r, Away, now)
	}
	r.missingSince = trueSince(r.missingSince, r.Failing(), now)
	runsWell := r.Reached() && !r.OnProbation(now) && !r.Failing()
	if runsWell {
		r.gaveUp = false
	}
}

// Done records the end of a job. It returns false if the resource is gone.
func (s *Set) Done(j Job, err error, now time.Time) (Outcome, bool) {
	r, found := slicesx.Find(s.all(), func(r *resource) bool { return r.job == j.ID })
	if !found {
		return Outcome{}, false
	}
	s.due = now
	o := Outcome{Had: r.Reached()}
	before := r.problem()
	r.Done(err, now)
	o.Has = r.Reached()
	o.Problem = r.problem()
	o.Repeated = r.problem() == before
	if isLost(err) {
		o.Lost = err
	}
	return o, true
}

// problem returns why the last job failed, in a form that fits into a message.
func (r *resource) problem() string {
	if r.Err == nil {
		return ""
	}
	return safetext.Line(r.Err.Error(), peermsg.MaxReason)
}

// stopped reports whether an exclusive resource is known not to run here.
func (r *resource) stopped() bool { return r.Goal() == Away && !r.Since.IsZero() }

// list returns the resources of a block, which may be nil.
func (b *block) list() []*resource {
	if b == nil {
		return nil
	}
	return b.resources
}

// with returns the resources of one mode. The block may be nil.
func (b *block) with(mode Mode) iter.Seq[*resource] {
	return func(yield func(*resource) bool) {
		for _, r := range b.list() {
			if r.spec.Mode != mode {
				continue
			}
			if !yield(r) {
				return
			}
		}
	}
}

// first returns the first resource of a mode that matches, or nil. The block may be nil.
func (b *block) first(mode Mode, matches func(*resource) bool) *resource {
	for r := range b.with(mode) {
		if matches(r) {
			return r
		}
	}
	return nil
}

func anyResource(*resource) bool { return true }

func (b *block) has(mode Mode) bool { return b.first(mode, anyResource) != nil }

// routerName returns the name of the virtual router that the resources of a block follow.
func (b *block) routerName() string { return config.RouterName(b.config.Name, b.config.Six()) }

// running returns an exclusive resource that might run here, or nil.
func (b *block) running() *resource {
	return b.first(Exclusive, func(r *resource) bool { return !r.stopped() })
}

// arrived reports whether this node has the pulled resources that it should have.
func (b *block) arrived() bool {
	awaited := func(r *resource) bool { return r.Goal() == Here && !r.Reached() }
	return b.first(Pulled, awaited) == nil
}

// trueSince returns the time at which a condition became true, or zero if the condition is false. The argument before
// is the previous result.
func trueSince(before time.Time, condition bool, now time.Time) time.Time {
	switch {
	case !condition:
		return time.Time{}
	case before.IsZero():
		return now
	}
	return before
}
