package policy

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/vrrp"
)

var noon = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

const (
	delay   = 2 * time.Second
	catchUp = 18 * time.Second
)

// returned is a healthy backup with priority 150, beside a master with 100 that sends messages.
func returned() Situation {
	return Situation{
		Now:      noon,
		Settings: Settings{Priority: 150, Healthy: 150, Preempt: true, Delay: delay},
		Node:     Node{State: vrrp.Backup, Since: noon, Priority: 150},
		Master:   Master{Priority: 100, Report: &Report{Priority: 100, ConfigDigest: "first"}},
	}
}

// change is an event. The policy decides after each one.
type change func(*Situation)

func play(changes ...change) Decision {
	s := returned()
	for _, c := range changes {
		c(&s)
		s.Memory = Decide(s).Memory
	}
	return Decide(s)
}

func away(s *Situation)       { s.Node.State = vrrp.Init }
func rejoins(s *Situation)    { s.Node.State = vrrp.Backup }
func nothing(*Situation)      {}
func handedOver(s *Situation) { s.Order = HandedOver }
func takeBack(s *Situation)   { s.Order = TakeBack }
func noPreempt(s *Situation)  { s.Settings.Preempt = false }
func lingers(s *Situation)    { s.Settings.Lingers = true }
func syncs(s *Situation)      { s.Settings.CatchUp = catchUp }
func silent(s *Situation)     { s.Master.Report = nil }
func runsUnits(s *Situation)  { s.Master.RunsUnits = true }
func worse(s *Situation)      { s.Comparison = Comparison{Loss: "a closed port"} }
func untested(s *Situation)   { s.Comparison = Comparison{Untested: true} }
func unchecked(s *Situation)  { s.Comparison = Comparison{Unchecked: true} }
func asGood(s *Situation)     { s.Comparison = Comparison{} }

func later(d time.Duration) change { return func(s *Situation) { s.Now = s.Now.Add(d) } }
func advertises(p uint8) change    { return func(s *Situation) { s.Master.Priority = p } }
func ownPriority(p uint8) change   { return func(s *Situation) { s.Node.Priority = p } }

func reports(r Report) change { return func(s *Situation) { s.Master.Report = &r } }

func failsAt(priority uint8, digest string) change {
	return func(s *Situation) {
		s.Master = Master{Priority: priority, Report: &Report{Priority: priority, ConfigDigest: digest, Failing: true}}
	}
}

// forgets is the start of a director process, which has neither a message nor a test of its firewall.
func forgets(s *Situation) {
	asGood(s)
	silent(s)
}

func stalls(s *Situation) {
	s.Node.Stalled = true
	s.Node.Since = s.Now
}

func becomesMaster(s *Situation) {
	s.Node = Node{State: vrrp.Master, Since: s.Now, Priority: 150}
	s.Master = Master{}
}

func becomesBackup(s *Situation) {
	s.Node.State = vrrp.Backup
	s.Master = returned().Master
}

// pauses is a stall of a master with max_pause, a minute after it has become master.
func pauses(silent time.Duration) change {
	return func(s *Situation) {
		becomesMaster(s)
		s.Memory = Decide(*s).Memory
		s.Now = s.Now.Add(time.Minute)
		s.Settings.PauseTimeout = 2 * time.Second
		s.Node.Silent = silent
		stallsAsMaster(s)
	}
}

// regainsLink is the end of a link fault of a second.
func regainsLink(pauseTimeout time.Duration) change {
	return func(s *Situation) {
		s.Settings.PauseTimeout = pauseTimeout
		s.Node.Silent = time.Second
	}
}

func stallsAsMaster(s *Situation) {
	becomesBackup(s)
	stalls(s)
}

// outclassed gives a master a fault that its successor, which may have handed over to it, doesn't have.
func outclassed(kind hindrance.Kind, by peermsg.Initiator) change {
	return func(s *Situation) {
		s.Node.MayBeOutclassed = true
		s.Comparison = Comparison{Fault: hindrance.Of(kind), Successor: "lvs2", CededBy: by}
	}
}

func TestWhenAMasterGivesWay(t *testing.T) {
	type events = []change
	const never = time.Hour
	hangs := outclassed(hindrance.Hangs, "")
	trackerFails := func(s *Situation) {
		s.Node.DownTrackers++
		outclassed(hindrance.TrackerDown, "")(s)
	}
	gaveWay := func(s *Situation) { s.Memory.GaveWayAt, s.Memory.Trying = s.Now, true }
	tests := map[string]struct {
		events events // on a new master
		after  time.Duration
	}{
		"no result":                    {events{outclassed(hindrance.NoResult, "")}, calmTime},
		"a hang":                       {events{hangs}, confirmTime},
		"a tracker that has failed":    {events{trackerFails}, trackerConfirmTime},
		"a successor that recovers":    {events{trackerFails, asGood, hangs}, confirmTime},
		"after a failover":             {events{outclassed(hindrance.Hangs, peermsg.ByOperator)}, 0},
		"after a forced one":           {events{outclassed(hindrance.Hangs, peermsg.ByForce)}, never},
		"long after a forced one":      {events{later(time.Minute), outclassed(hindrance.Hangs, peermsg.ByForce)}, confirmTime},
		"after a failback":             {events{takeBack, hangs, orderEnds}, never},
		"after the other gave way":     {events{outclassed(hindrance.Hangs, peermsg.ByHaldir)}, calmTime},
		"for a fault that came along":  {events{outclassed(hindrance.Firewall, peermsg.ByHaldir)}, never},
		"after an attempt that failed": {events{hangs, gaveWay}, retryTime},
		"after one that worked":        {events{hangs, gaveWay, becomesBackup, becomesMaster}, calmTime},
	}
	for name, test := range tests {
		at := func(d time.Duration) Decision {
			return play(slices.Concat(events{becomesMaster}, test.events, events{later(d)})...)
		}
		if d := at(test.after - time.Millisecond); test.after > 0 && d.Action != Stay {
			t.Errorf("%s: before %v, the decision is %+v", name, test.after, d)
		}
		if d := at(test.after); test.after != never && (d.Action != GiveWay || d.Reason != Outclassed || d.Replaces()) {
			t.Errorf("%s: after %v, the decision is %+v", name, test.after, d)
		}
	}
}

func orderEnds(s *Situation) { s.Order = NoOrder }

func TestDecide(t *testing.T) {
	type events = []change
	incomplete := func(s *Situation) { s.Settings.Incomplete = true }
	ambiguous := func(s *Situation) { s.Settings.Ambiguous = true }
	inMaintenance := func(s *Situation) { s.Node.Ineligible = vrrp.ReasonMaintenance }
	outage := func(s *Situation) { s.Comparison.Outage = true }
	longDelay := func(s *Situation) { s.Settings.Delay = time.Minute }
	reloaded := reports(Report{Priority: 90, ConfigDigest: "second"})
	preferred := reports(Report{Priority: 200, ConfigDigest: "first"})
	failing := reports(Report{Priority: 100, ConfigDigest: "first", Failing: true})
	tests := map[string]struct {
		events events
		move   Action
		reason Reason
	}{
		"a return":                    {events{nothing}, Wait, Higher},
		"after the delay":             {events{nothing, later(delay)}, Preempt, Higher},
		"an equal master":             {events{advertises(150)}, Stay, NotHigher},
		"no master":                   {events{advertises(0)}, Stay, NoMaster},
		"maintenance":                 {events{inMaintenance, later(delay)}, Stay, NotBackup},
		"preempt = false":             {events{noPreempt}, Stay, NoPreemption},
		"a part of the file left out": {events{incomplete, advertises(1)}, Stay, Incomplete},
		"the owner":                   {events{noPreempt, worse, ownPriority(255)}, Preempt, Owner},
		"a failback":                  {events{noPreempt, takeBack}, Preempt, Ordered},

		"a last resort":            {events{noPreempt, worse, handedOver, advertises(1)}, Preempt, LastResort},
		"a configured priority 1":  {events{ambiguous, advertises(1)}, Wait, Higher},
		"units on the master":      {events{runsUnits, later(delay)}, Ask, Higher},
		"units, and a worse node":  {events{runsUnits, worse, later(delay)}, Stay, Worse},
		"units on a last resort":   {events{runsUnits, advertises(1)}, Ask, LastResort},
		"which does not hand over": {events{runsUnits, advertises(1), later(handoverTimeout)}, Preempt, LastResort},

		"after a failover":         {events{handedOver, later(time.Hour)}, Stay, Ceded},
		"the successor fails":      {events{handedOver, advertises(40), later(delay)}, Preempt, Higher},
		"and sends no messages":    {events{silent, handedOver, advertises(40), later(delay)}, Preempt, Higher},
		"both nodes fail":          {events{handedOver, ownPriority(90), advertises(40)}, Stay, Ceded},
		"the successor fails more": {events{handedOver, ownPriority(140), advertises(40)}, Wait, Higher},
		"while this node is away":  {events{handedOver, away, advertises(40), rejoins}, Wait, Higher},
		"a reload lowers it":       {events{handedOver, advertises(90), reloaded}, Stay, Ceded},
		"a reload while it fails":  {events{handedOver, failsAt(40, "first"), failsAt(40, "second")}, Wait, Higher},
		"a fault from before":      {events{failing, handedOver, failsAt(90, "second")}, Stay, Ceded},
		"a reload of a shared fault": {
			events{handedOver, ownPriority(130), failsAt(80, "first"), failsAt(95, "second"), ownPriority(145)}, Stay, Ceded,
		},
		"a reload of a fault that came here later": {
			events{handedOver, failsAt(80, "first"), ownPriority(130), failsAt(95, "second"), ownPriority(145)},
			Stay, Ceded,
		},
		"a reload ends its fault": {events{handedOver, failsAt(40, "first"), reloaded, advertises(90)}, Stay, Ceded},
		"the message comes first": {events{handedOver, reloaded, advertises(90)}, Stay, Ceded},

		"a worse node":               {events{worse, later(time.Hour)}, Stay, Worse},
		"beside a master that fails": {events{worse, advertises(40), later(delay)}, Preempt, Higher},
		"or reports a failure":       {events{worse, failing, later(delay)}, Preempt, Higher},
		"the delay begins after it":  {events{worse, later(time.Hour), asGood}, Wait, Higher},
		"the next process":           {events{worse, forgets}, Wait, NoMessage},
		"lost messages":              {events{worse, silent, later(time.Hour)}, Stay, Worse},
		"and then a failure":         {events{worse, silent, advertises(40), later(delay)}, Preempt, Higher},
		"silence after a repair":     {events{worse, asGood, silent, later(delay)}, Preempt, Higher},
		"a new master meanwhile":     {events{preferred, away, becomesBackup, worse}, Stay, Worse},
		"without messages":           {events{silent, worse, later(delay)}, Preempt, Higher},

		"an untested port":        {events{untested, later(delay)}, Wait, Untested},
		"that stays untested":     {events{untested, later(portsTimeout)}, Preempt, Untested},
		"that is found open":      {events{untested, later(delay), asGood}, Preempt, Higher},
		"beside a failing master": {events{untested, failing, later(delay)}, Preempt, Higher},
		"beside keepalived":       {events{silent, untested, later(delay)}, Preempt, Higher},
		"unchecked servers":       {events{unchecked, later(time.Minute)}, Wait, Unchecked},
		"that stay unchecked":     {events{unchecked, later(checksTimeout)}, Preempt, Unchecked},

		"a linger":                   {events{lingers, later(delay)}, Preempt, Higher},
		"a linger without a message": {events{lingers, silent, later(delay)}, Wait, NoMessage},
		"which never arrives":        {events{lingers, silent, later(MessageTimeout)}, Preempt, Higher},
		"no linger, and no message":  {events{silent, later(delay)}, Preempt, Higher},

		"the sync":                       {events{syncs, later(catchUp - 1)}, Wait, CatchingUp},
		"which overlaps the delay":       {events{syncs, later(catchUp)}, Preempt, CatchingUp},
		"or is covered by it":            {events{syncs, longDelay, later(time.Minute)}, Preempt, Higher},
		"the sync with keepalived":       {events{syncs, silent, later(MessageTimeout)}, Wait, CatchingUp},
		"whose priority falls":           {events{syncs, silent, later(delay), advertises(40)}, Preempt, Higher},
		"the sync and a failing master":  {events{syncs, later(delay), failing}, Preempt, Higher},
		"or one with an empty pool":      {events{syncs, later(delay), outage}, Preempt, Higher},
		"the sync and a last resort":     {events{syncs, advertises(1)}, Preempt, LastResort},
		"the sync and a failback":        {events{syncs, takeBack}, Preempt, Ordered},
		"the sync and a stall":           {events{syncs, stalls}, Preempt, Stalled},
		"the sync and units":             {events{syncs, runsUnits, later(delay)}, Wait, CatchingUp},
		"the sync and unchecked servers": {events{syncs, unchecked, later(catchUp)}, Wait, Unchecked},
		"the sync and a second fault":    {events{syncs, later(catchUp), away, rejoins}, Wait, CatchingUp},
		"the sync after an empty pool":   {events{syncs, worse, later(time.Hour), asGood, later(delay)}, Wait, CatchingUp},
		"the sync and lost messages":     {events{syncs, worse, forgets, worse, later(time.Hour)}, Stay, Worse},

		"a stall":                  {events{stalls}, Preempt, Stalled},
		"a second stall":           {events{stalls, becomesMaster, later(time.Minute), stallsAsMaster}, Wait, Higher},
		"a stall much later":       {events{stalls, becomesMaster, later(stallMemory), stallsAsMaster}, Preempt, Stalled},
		"a stall, and then a flap": {events{stalls, ownPriority(90), ownPriority(150)}, Wait, Higher},
		"a second pause":           {events{pauses(time.Second), pauses(time.Second)}, Preempt, Stalled},
		"a pause after a stall":    {events{pauses(time.Minute), pauses(time.Second)}, Preempt, Stalled},
		"a stall after a pause":    {events{pauses(time.Second), pauses(time.Minute)}, Preempt, Stalled},
		"two stalls beyond it":     {events{pauses(time.Minute), pauses(time.Minute)}, Wait, Higher},
		"a pause, and then a flap": {events{pauses(time.Second), ownPriority(90), ownPriority(150)}, Wait, Higher},
		"a link fault within it":   {events{regainsLink(2 * time.Second)}, Preempt, Stalled},
		"one without max_pause":    {events{regainsLink(0)}, Wait, Higher},
		"a stall of a worse node":  {events{stalls, worse}, Stay, Worse},

		"a pause without preemption": {events{noPreempt, pauses(time.Second)}, Preempt, Stalled},
		"a stall without it":         {events{noPreempt, pauses(time.Second), pauses(time.Minute)}, Stay, NoPreemption},
		"a pause and then a fault":   {events{noPreempt, pauses(time.Second), away, rejoins}, Stay, NoPreemption},
	}
	for name, test := range tests {
		if d := play(test.events...); d.Action != test.move || d.Reason != test.reason {
			t.Errorf("%s: move %d because of %q, want %d because of %q",
				name, d.Action, d.Reason, test.move, test.reason)
		}
	}
}

func TestNodesAreComparedOnlyIfThatCanChangeTheDecision(t *testing.T) {
	tests := map[string]struct {
		events []change
		want   bool
	}{
		"a return":              {nil, true},
		"a master with a fault": {[]change{becomesMaster, outclassed(hindrance.Hangs, "")}, true},
		"a healthy master":      {[]change{becomesMaster, later(time.Hour)}, false},
		"preempt = false":       {[]change{noPreempt}, false},
		"beside a last resort":  {[]change{advertises(1)}, false},
		"the owner":             {[]change{ownPriority(255)}, false},
		"a failback":            {[]change{takeBack}, false},
	}
	for name, test := range tests {
		if got := play(test.events...).Compares; got != test.want {
			t.Errorf("%s: Compares = %v", name, got)
		}
	}
}

func TestMemoryIsSavedUnlessTheNextAdvertRestoresIt(t *testing.T) {
	tests := map[string]struct {
		events []change
		saved  bool
	}{
		"a master":                    {[]change{becomesMaster}, false},
		"a usual backup":              {[]change{advertises(200)}, false},
		"during preempt_delay":        {nil, true},
		"away after a failover":       {[]change{handedOver, away}, true},
		"after a failover with units": {[]change{handedOver, runsUnits}, true},
	}
	for name, test := range tests {
		if saved := !play(test.events...).Routine(); saved != test.saved {
			t.Errorf("%s: saved: %v", name, saved)
		}
	}
}

// The speaker has to be right before the director hears of the next advert.
func TestParamsHoldForTheNextAdvert(t *testing.T) {
	usual := vrrp.Preemption{Preempt: true, PreemptDelay: delay, LastResort: true}
	ceded, stalled, catchingUp := usual, usual, usual
	catchingUp.PreemptDelay = catchUp
	ceded.ReclaimBelow = 100
	stalled.DelayAfterStall = true
	tests := map[string]struct {
		events []change
		want   vrrp.Preemption
	}{
		"a higher master":     {[]change{advertises(200)}, usual},
		"after a failover":    {[]change{handedOver}, ceded},
		"after a stall":       {[]change{stalls, becomesMaster}, stalled},
		"a worse node":        {[]change{worse}, vrrp.Preemption{LastResort: true}},
		"units on the master": {[]change{runsUnits}, vrrp.Preemption{}},

		"the sync, before any advert": {[]change{syncs, away, silent, advertises(0)}, catchingUp},
		// The next advert that matters is that of a failing master.
		"the sync and a higher master": {[]change{syncs, advertises(200)}, usual},
		"the sync after a failover":    {[]change{syncs, handedOver}, ceded},
	}
	for name, test := range tests {
		if got := play(test.events...).Params.Preemption; got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

func TestParamsOfANode(t *testing.T) {
	router := func(events ...change) (r vrrp.RouterConfig) {
		play(events...).Params.Apply(&r)
		return r
	}
	stopsUnits := func(why vrrp.Reason) change {
		return func(s *Situation) {
			s.Node = Node{State: vrrp.Master, Priority: 150, Ineligible: why, StopsUnits: true}
		}
	}
	if got := router(stopsUnits(vrrp.ReasonTracker)).Ineligible; got != "" {
		t.Errorf("it resigns before its units have stopped: %s", got)
	}
	if got := router(stopsUnits(vrrp.ReasonNotLeader)).Ineligible; got != vrrp.ReasonNotLeader {
		t.Errorf("a replica is ineligible for %q", got)
	}
	incomplete := func(s *Situation) { s.Settings.Incomplete = true }
	if got := router(ownPriority(255), incomplete).Priority; got != 254 {
		t.Errorf("an owner without its whole configuration has priority %d, want 254", got)
	}
}
