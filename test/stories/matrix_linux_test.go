package stories

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// cost is the effect of a fault on a client.
type cost int

const (
	free     cost = iota // none: every request is answered
	takeover             // an outage until the timers of a backup expire
	shadow               // at most such an outage: the kernel of the old master may still answer
)

// fault is a fault of a healthy pair.
type fault struct {
	name         string
	begin, end   []lab.Step // cause the fault and end it; empty for the drill with this name
	serves       string     // the master during the fault; empty if every director is master
	cost         cost
	minDirectors int // required number of directors; zero for any
}

var faults = []fault{
	{name: "failover", serves: "d2", cost: free},
	{name: "reload", serves: "d1", cost: free},
	{name: "upgrade", serves: "d1", cost: free},
	{name: "checker", serves: "d1", cost: free},
	{name: "director", serves: "d1", cost: free},
	{name: "speaker", serves: "d1", cost: free},
	{name: "interface", serves: "d2", cost: takeover},
	{name: "node", serves: "d2", cost: shadow},

	{
		name:   "a planned stop",
		serves: "d2",
		cost:   free,
		begin:  []lab.Step{{Do: "stop", Node: "d1"}},
		end:    []lab.Step{{Do: "start", Node: "d1"}},
	},
	{
		name:   "maintenance",
		serves: "d2",
		cost:   free,
		begin:  []lab.Step{{Do: "maintenance on", Node: "d1"}},
		end:    []lab.Step{{Do: "maintenance off", Node: "d1"}},
	},
	{
		name:   "a crash",
		serves: "d2",
		cost:   takeover,
		begin:  []lab.Step{{Do: "crash", Node: "d1"}},
		end:    []lab.Step{{Do: "reboot", Node: "d1"}},
	},
	{
		name:   "a dead cable",
		serves: "d2",
		cost:   takeover,
		begin:  []lab.Step{{Do: "silence", Node: "d1"}},
		end:    []lab.Step{{Do: "restore", Node: "d1"}},
	},
	{
		name:   "suspended processes",
		serves: "d2",
		cost:   shadow,
		begin:  everyProcess("pause"),
		end:    everyProcess("resume"),
	},
	{
		name:   "the crash of the backup",
		serves: "d1",
		cost:   free,
		begin:  []lab.Step{{Do: "crash", Node: "d2"}},
		end:    []lab.Step{{Do: "reboot", Node: "d2"}},
	},
	{
		name:  "a partition",
		cost:  shadow,
		begin: []lab.Step{{Do: "partition"}},
		end:   []lab.Step{{Do: "heal"}},
	},
	{
		name:         "the crash of two",
		serves:       "d3",
		cost:         takeover,
		minDirectors: 3,
		begin:        []lab.Step{{Do: "crash", Node: "d2"}, {Do: "crash", Node: "d1"}},
		end:          []lab.Step{{Do: "reboot", Node: "d2"}, {Do: "reboot", Node: "d1"}},
	},
}

// everyProcess returns a step for each process of d1. It suspends the supervisor first and resumes it
// last, because the supervisor replaces suspended processes.
func everyProcess(do string) []lab.Step {
	var steps []lab.Step
	for _, role := range lab.EveryRole {
		steps = append(steps, lab.Step{Do: do, Node: "d1", Process: string(role)})
	}
	if do == "resume" {
		slices.Reverse(steps)
	}
	return steps
}

// TestEveryFaultEndsAsExpected causes each fault, and checks the master during the fault, the effect on
// the client, and the recovery of the pair.
func TestEveryFaultEndsAsExpected(t *testing.T) {
	for _, directors := range []int{2, 3} {
		t.Run(fmt.Sprintf("%d directors", directors), func(t *testing.T) {
			spec := lab.DefaultSpec(lab.ForwardNone)
			spec.Lab.Directors = directors
			p := newPair(t, spec)
			possible := slicesx.Filter(faults, func(f fault) bool { return f.minDirectors <= directors })
			for _, f := range possible {
				p.playFault(f)
			}
			p.awaitHealthy()
			p.mark("end")
			reports := p.stopClient()
			for _, f := range possible {
				p.checkCost(f, p.report(reports, "udp", f.name))
			}
		})
	}
}

// playFault causes a fault, ends it, and waits until d1 serves again.
func (p *pair) playFault(f fault) {
	p.t.Helper()
	p.awaitHealthy()
	p.awaitSteady()
	p.mark(f.name)
	before := p.awaitState(p.d1, "master")
	isDrill := f.begin == nil
	if isDrill {
		p.drillUnmeasured(f.name)
	} else {
		p.play(f.begin...)
		if f.serves == "" {
			for _, n := range p.Nodes(lab.KindDirector) {
				p.awaitState(n, "master")
			}
		} else {
			p.awaitState(p.Node(f.serves), "master")
			p.awaitServedBy(f.serves)
		}
		p.play(f.end...)
	}
	after := p.awaitState(p.d1, "master")
	stayedMaster := after.Since.Equal(before.Since)
	if f.serves == "d1" && !stayedMaster {
		p.t.Errorf("%s: d1 is master since %v (%s), want since %v", f.name, after.Since, after.Reason, before.Since)
	}
	backups := p.Nodes(lab.KindDirector)[1:]
	for _, n := range backups {
		p.awaitState(n, "backup")
	}
	p.awaitHolders(p.d1)
	p.awaitServedBy("d1")
}

// play carries out steps without pauses.
func (p *pair) play(steps ...lab.Step) {
	p.t.Helper()
	for _, s := range steps {
		if err := p.Perform(timeoutContext(p.t, patience), s); err != nil {
			p.t.Fatalf("%s: %v", s, err)
		}
	}
}

// checkCost checks the effect of a fault on the client.
func (p *pair) checkCost(f fault, r traffic.Report) {
	p.t.Helper()
	// The timers of two backups expire almost together, so the one with the lower priority may have
	// served for a moment.
	others := slicesx.Filter(r.Servers, func(s traffic.Server) bool { return s.Name != "d1" })
	successor := ""
	if len(others) > 0 {
		byAnswers := func(a, b traffic.Server) int { return cmp.Compare(a.Answered, b.Answered) }
		successor = slices.MaxFunc(others, byAnswers).Name
	}
	switch {
	case f.serves == "": // every director is master
	case f.serves == "d1" && len(others) > 0:
		p.t.Errorf("%s: the client had answers by %+v, want only d1", f.name, r.Servers)
	case f.serves != "d1" && successor != f.serves:
		p.t.Errorf("%s: the client had answers by %+v, want %s to be the main successor of d1", f.name, r.Servers, f.serves)
	}
	switch f.cost {
	case free:
		p.expectAllAnswered(r)
	case takeover:
		p.expectTakeoverTime(f.name+": outage", r.Gap.Duration)
	case shadow:
		if most := p.Spec.MasterDown() + allowance; r.Gap.Duration > most {
			p.t.Errorf("%s: outage of %v, want %v at most", f.name, r.Gap.Duration, most)
		}
	}
}
