package policy

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// takeover is whether a backup replaces its master, and after which delay.
type takeover struct {
	happens bool
	delay   time.Duration
}

var (
	noTakeover     = takeover{}
	takeoverAtOnce = takeover{happens: true}
)

// byTheFile is the reference. It knows only the priorities, preempt, preempt_delay and the orders of the operator.
func byTheFile(s Situation) takeover {
	ownFall := int(s.Settings.Healthy) - int(s.Node.Priority)
	masterFall := int(s.Memory.MasterPeakPriority) - int(s.Master.Priority)
	switch {
	case s.Node.Priority <= s.Master.Priority:
		return noTakeover
	case s.Order == HandedOver && masterFall <= ownFall:
		return noTakeover
	case s.Order == TakeBack, s.Node.Priority == 255:
		return takeoverAtOnce
	case !s.Settings.Preempt:
		return noTakeover
	}
	return takeover{true, s.Settings.Delay}
}

// difference is a case in which Decide departs from the reference, and by how much.
type difference struct {
	name     string
	explains func(s Situation, got, want takeover) bool
}

var differences = []difference{
	{"a last resort is replaced at once", func(s Situation, got, _ takeover) bool {
		isLastResort := s.Master.Priority == vrrp.LastResort && !s.Settings.Ambiguous
		return isLastResort && s.Node.Priority > vrrp.LastResort && got == takeoverAtOnce
	}},
	{"a node returns at once from a stall", func(s Situation, got, want takeover) bool {
		return s.Node.Stalled && want.happens && got == takeoverAtOnce
	}},
	{"with linger, a new backup waits 4 s for a message", func(s Situation, got, want takeover) bool {
		const wait = 4 * time.Second
		needsMessage := s.Settings.Lingers && s.Master.Report == nil && s.Now.Sub(s.Node.Since) < wait
		return needsMessage && want.happens && got == takeover{true, max(wait, want.delay)}
	}},
	// The part that it has left out may have the trackers of a sync group, so it does not know its priority.
	{"a node that has not read its whole configuration stays", func(s Situation, got, _ takeover) bool {
		return s.Settings.Incomplete && s.Order != TakeBack && got == noTakeover
	}},
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

// besideAFailingMaster generates the situation of a backup whose master has fallen, or reports a fault.
func besideAFailingMaster(r *rand.Rand) Situation {
	maybe := func() bool { return r.IntN(2) == 0 }
	seldom := func() bool { return r.IntN(8) == 0 }
	earlier := func() time.Time { return noon.Add(-oneOf(r, 0, time.Second, 5*time.Second, time.Hour)) }
	fallen := func(p uint8) uint8 { return oneOf(r, p-5, p-60, vrrp.LastResort) }
	own := oneOf[uint8](r, 90, 100, 150, 255)
	best := oneOf[uint8](r, 90, 100, 150)
	s := Situation{
		Now: noon,
		Settings: Settings{
			Priority:   own,
			Healthy:    own,
			Preempt:    maybe(),
			Delay:      oneOf(r, 0, 2*time.Second, 30*time.Second),
			Lingers:    maybe(),
			CatchUp:    oneOf(r, 0, catchUp),
			Incomplete: seldom(),
			Ambiguous:  seldom(),
		},
		Node: Node{
			State:    vrrp.Backup,
			Since:    earlier(),
			Priority: oneOf(r, own, fallen(own)),
			Stalled:  seldom(),
		},
		Master:     Master{Priority: fallen(best), RunsUnits: seldom()},
		Comparison: Comparison{Loss: oneOf(r, "", "a closed port"), Unchecked: maybe(), Untested: maybe()},
		Order:      oneOf(r, NoOrder, NoOrder, HandedOver, TakeBack),
		Memory: Memory{
			MasterPeakPriority: best,
			WaitingSince:       oneOf(r, time.Time{}, earlier()),
			WasWorse:           maybe(),
			StalledAt:          oneOf(r, time.Time{}, earlier()),
		},
	}
	outdated := &Report{Priority: best}
	current := &Report{Priority: s.Master.Priority, Failing: true}
	s.Master.Report = oneOf(r, nil, outdated, current)
	if s.Master.Report == current && maybe() { // it had failed before this node started
		s.Memory.MasterPeakPriority = s.Master.Priority
	}
	return s
}

// takeoverOf counts a request to the master as a takeover, because its units have to stop first.
func takeoverOf(d Decision) takeover { return takeover{d.Replaces(), d.Delay} }

func TestFileDecidesBesideAFailingMaster(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	needed := make(map[string]bool)
	for range 100_000 {
		s := besideAFailingMaster(r)
		decision := Decide(s)
		got, want := takeoverOf(decision), byTheFile(s)
		if got == want {
			continue
		}
		i := slices.IndexFunc(differences, func(d difference) bool { return d.explains(s, got, want) })
		if i < 0 {
			t.Fatalf("%+v because of %q, want %+v\nin %+v\nwith the report %+v",
				got, decision.Reason, want, s, s.Master.Report)
		}
		needed[differences[i].name] = true
	}
	for _, d := range differences {
		if !needed[d.name] {
			t.Errorf("no situation needs the difference %q", d.name)
		}
	}
}
