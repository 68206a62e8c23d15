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

// Set tracks the resources (cloud addresses and systemd units) of all [[vrrp]] blocks, and decides which jobs to run so
// that they follow the master role. It isn't safe for concurrent use.
type Set struct {
	drivers []Driver
	blocks  map[string]*block // by name; only the blocks that have resources
	began   time.Time         // when Hear was first called
	due     time.Time         // when Advance has to be called next; zero for never
	lastJob uint64            // the ID of the latest job
	// retired holds the exclusive resources that a reload has removed from the config, until they have stopped. Each of
	// these blocks has exactly one resource.
	retired []*block
	// interrupted lists the IDs of running jobs whose results are no longer needed, until Advance returns them.
	interrupted []uint64
}

// block holds the resources of one [[vrrp]] block.
type block struct {
	config    config.VRRP
	resources []*resource
	// others is what the other nodes report about this block's resources.
	others Others
	leaves map[Cause]*Leave // the attempts in progress to give up the master role, by cause
}

// resource is the state of one thing that follows a [[vrrp]] block's master role, such as the block's systemd units or
// its cloud addresses.
type resource struct {
	task
	driver Driver
	spec   Spec
	job    uint64 // the ID of its latest job
	// epoch is the value that desired.Role.Epoch had when this master last took or checked a pulled resource. A later
	// Role.Epoch means that a second master may have taken the resource since.
	epoch     time.Time
	contested bool // there was a second master when Advance last ran
	// missingSince is when this master began failing to get the resource, or zero if it isn't failing.
	missingSince time.Time
	// gaveUp is set once this node has tried to hand over because an exclusive resource wouldn't start. It stays set
	// until the resource runs properly here, so that the VIP doesn't bounce between the nodes if it starts on neither.
	gaveUp bool
	// failed is why this node couldn't get the resource the last time it had to, and failedAt is when it stopped
	// trying.
	failed   hindrance.Hindrance
	failedAt time.Time
}

// Work lists the jobs that the caller of Set.Advance has to cancel and to start.
type Work struct {
	Interrupt []uint64 // the IDs of running jobs
	Start     []Job    // call Set.Done when each one ends, even if it was interrupted
}

// NewSet returns an empty Set that uses the given drivers. Call Configure to add the resources.
func NewSet(drivers ...Driver) *Set { return &Set{drivers: drivers} }

// Empty reports whether no [[vrrp]] block on this node has any resources.
func (s *Set) Empty() bool { return len(s.blocks) == 0 }

// Next returns when Advance has to be called next, or zero if nothing is scheduled.
func (s *Set) Next() time.Time { return s.due }

// Configure updates the Set for a new config. Unchanged resources keep their state, and exclusive resources that the
// config no longer has get stopped. Earlier failures are forgotten, because the operator may have fixed their cause.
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

// leftovers finds the exclusive resources that might be running on this node but aren't in the config next. It returns
// a block for each one, with the goal of stopping it.
func (s *Set) leftovers(next *config.Config, now time.Time) (all []*block) {
	for _, b := range s.allBlocks() {
		for r := range b.with(Exclusive) {
			if rest, found := r.driver.Leftover(b.config, next); found && !r.stopped() {
				left := &resource{driver: r.driver, Removes: true}
				left.spec, _ = r.driver.Describe(&rest)
				left.Set(Away, now)
				all = append(all, &block{config: rest, resources: []*resource{left}})
			}
		}
	}
	return all
}

// configureBlock creates or updates the block for v, keeping the state of any resource that hasn't changed. It returns
// nil if v has no resources.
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

// allBlocks returns the blocks whose resources a reload has removed, followed by the configured blocks.
func (s *Set) allBlocks() []*block {
	all := slices.Clone(s.retired)
	return slices.AppendSeq(all, maps.Values(s.blocks))
}

// all returns every resource, including those that a reload has removed but that haven't stopped yet.
func (s *Set) all() (all []*resource) {
	for _, b := range s.allBlocks() {
		all = append(all, b.resources...)
	}
	return all
}

// interrupt marks r's running job, if it has one, so that Advance tells its caller to cancel it.
func (s *Set) interrupt(r *resource) {
	if r.Running != None {
		s.interrupted = append(s.interrupted, r.job)
	}
}

// Advance updates each resource's goal from the VRRP roles in v, and returns the jobs to start and to cancel. The
// function contested reports whether the named virtual router has a second master.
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
		for r := range b.with(Exclusive) {
			s.followExclusive(r, b, role, v.Now)
		}
		for _, r := range b.resources {
			pulledHere := r.spec.Mode == Pulled && r.Reached()
			if hasSecondMaster && pulledHere {
				continue // otherwise the two masters would keep taking it from each other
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

// startJob appends a job for r to jobs if one is due, and marks it as running. Otherwise it schedules Advance for when
// one will be.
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

// wakeAt makes sure that Next returns a time no later than at, unless at has already passed.
func (s *Set) wakeAt(at, now time.Time) {
	if now.Before(at) {
		s.due = timex.Earlier(s.due, at)
	}
}

// setGoal changes whether this node should have r, and cancels any job that's working toward the old goal. If this node
// stops trying to get a resource that was failing, setGoal records the failure in r.failed.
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

// followPulled sets the goal for a pulled resource, such as a cloud address. A master takes the resource, and so does a
// backup that the master has asked to. If a second master may have taken it, this master checks it or takes it again.
// contested is true while there is a second master.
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

// followExclusive sets the goal for an exclusive resource, such as a systemd unit. The resource starts once this node
// is master, has the block's cloud addresses, and isn't waiting for another node to stop it. It stops when this node
// loses the master role or is about to give it up.
func (s *Set) followExclusive(r *resource, b *block, role desired.Role, now time.Time) {
	// Wait until the resource has stopped on the previous master, unless that node is dead and can't report it.
	runsElsewhere := b.others.Runs && role.Reason != vrrp.ReasonMasterDown
	mayStart := b.arrived() && !runsElsewhere
	tooEarly := r.Goal() == Away && !mayStart
	staysMaster := role.State == vrrp.Master && !b.releases()
	justStalled := role.Reason == vrrp.ReasonStalled && role.Release.Pending
	switch {
	case staysMaster && !tooEarly:
		s.setGoal(r, Here, now)
	case r.mayHave() && justStalled:
		s.setGoal(r, Kept, now) // unless another node took over, this one will be master again in a moment
	default:
		s.setGoal(r, Away, now)
	}
	r.missingSince = trueSince(r.missingSince, r.Failing(), now)
	runsWell := r.Reached() && !r.OnProbation(now) && !r.Failing()
	if runsWell {
		r.gaveUp = false
	}
}

// Done records that a job has ended with the given error, and returns what that changed. It returns false if the job's
// resource no longer exists, as after a reload.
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

// problem returns the resource's last error as one line that's short enough for a status message, or "" if there is
// none.
func (r *resource) problem() string {
	if r.Err == nil {
		return ""
	}
	return safetext.Line(r.Err.Error(), peermsg.MaxReason)
}

// stopped reports whether an exclusive resource is known not to be running on this node.
func (r *resource) stopped() bool { return r.Goal() == Away && !r.Since.IsZero() }

// list returns the block's resources. It's safe to call on a nil block.
func (b *block) list() []*resource {
	if b == nil {
		return nil
	}
	return b.resources
}

// with iterates over the block's resources that have the given mode. It's safe to call on a nil block.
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

// first returns the block's first resource that has the given mode and satisfies matches, or nil. It's safe to call on
// a nil block.
func (b *block) first(mode Mode, matches func(*resource) bool) *resource {
	for r := range b.with(mode) {
		if matches(r) {
			return r
		}
	}
	return nil
}

func anyResource(*resource) bool { return true }

// has reports whether the block has a resource with the given mode.
func (b *block) has(mode Mode) bool { return b.first(mode, anyResource) != nil }

// routerName returns the name of the virtual router whose role the block's resources follow.
func (b *block) routerName() string { return config.RouterName(b.config.Name, b.config.Six()) }

// running returns one of the block's exclusive resources that isn't known to be stopped on this node, or nil if they
// all are.
func (b *block) running() *resource {
	return b.first(Exclusive, func(r *resource) bool { return !r.stopped() })
}

// arrived reports whether this node has all the pulled resources (cloud addresses) that it's supposed to have for the
// block. That's also true if it isn't supposed to have any.
func (b *block) arrived() bool {
	awaited := func(r *resource) bool { return r.Goal() == Here && !r.Reached() }
	return b.first(Pulled, awaited) == nil
}

// trueSince tracks how long a condition has been true. Given its previous result as before, it returns the time at
// which the condition became true, or zero if the condition is false.
func trueSince(before time.Time, condition bool, now time.Time) time.Time {
	switch {
	case !condition:
		return time.Time{}
	case before.IsZero():
		return now
	}
	return before
}
