package stories

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

const (
	// seedVariable repeats the random faults of an earlier run.
	seedVariable = "HALDIR_TEST_SEED"
	// The directors must recover after each group of steps.
	randomGroups = 5
	randomSteps  = 10
	// neighbourLock is how long Linux ignores answers to ARP requests after a neighbour's MAC address has changed. If a
	// former master has answered just before it removed its address, the router finds the new one only after this time.
	neighbourLock = time.Second
)

// TestThePairOutlivesRandomFaults causes groups of random faults. Each group spares one director, so no
// outage may be longer than a takeover. Only measured stalls of the machine do not count.
func TestThePairOutlivesRandomFaults(t *testing.T) {
	seed := rand.Uint64()
	if text := os.Getenv(seedVariable); text != "" {
		var err error
		if seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			t.Fatalf("%s: %v", seedVariable, err)
		}
	}
	for _, directors := range []int{2, 3} {
		t.Run(fmt.Sprintf("%d directors", directors), func(t *testing.T) {
			t.Logf("to repeat this run: %s=%d go test ./test/stories -run '%s'", seedVariable, seed, t.Name())
			random := rand.New(rand.NewPCG(seed, uint64(directors)))
			spec := lab.DefaultSpec(lab.ForwardNone)
			spec.Lab.Directors = directors
			spec.Lab.Preempt = random.IntN(2) == 0
			spec.Lab.IPv6 = random.IntN(2) == 0
			spec.Lab.VMAC = random.IntN(2) == 0
			spec.Lab.Extra = movingRoutes
			p := &faultyPair{
				pair:   newPair(t, spec),
				stalls: watchStalls(t),
				off:    make(map[string]bool),
				paused: make(map[string]bool),
			}
			t.Cleanup(func() {
				p.orders.Wait()
				ctx := context.WithoutCancel(t.Context())
				testenv.Must(t, p.stopStranger(ctx))
			})
			w := weather{Rand: random, directors: spec.NodeNames(lab.KindDirector)}
			for group := range randomGroups {
				p.playGroup(group, &w)
			}
			p.mark("end")
			p.expectNoneKilledInVain()
			reports := p.stopClient()
			for group := range randomGroups {
				for _, stream := range p.udpStreams() {
					r := p.report(reports, stream, groupPhase(group))
					p.checkOutages(group, r)
				}
			}
		})
	}
}

// groupPhase returns the name of a group in the client's reports.
func groupPhase(group int) string { return fmt.Sprint("group ", group) }

// playGroup causes a group of random faults, repairs them, and checks the verdicts of the directors during that time.
func (p *faultyPair) playGroup(group int, w *weather) {
	p.mark(groupPhase(group))
	w.clear()
	stops := make(map[string]func() []string)
	for _, n := range p.Nodes(lab.KindDirector) {
		stops[n.Name] = p.watch(n)
	}
	for range randomSteps {
		s := w.draw()
		for name, h := range w.harmed {
			impaired := h.off != "" || h.unplugged || len(h.paused) > 0
			p.excused.Store(name, impaired)
		}
		p.strike(s)
	}
	p.mend(w.mend())
	p.excused.Clear()
	p.awaitRecovery()
	for name, stop := range stops {
		wrongVerdicts := stop()
		for _, wrong := range wrongVerdicts {
			p.t.Errorf("group %d: %s: %s", group, name, wrong)
		}
	}
}

// checkOutages checks that no outage was longer than a takeover. Stalls of the machine do not count.
func (p *faultyPair) checkOutages(group int, r traffic.Report) {
	longest := p.Spec.MasterDown() + neighbourLock
	for _, e := range r.Episodes {
		from := e.Start.Add(e.Gap.After)
		to := from.Add(e.Gap.Duration)
		outage := e.Gap.Duration - p.stalls.within(from, to)
		if outage > longest {
			p.t.Errorf("group %d: %s: from %s on, the client had no answer for %v, "+
				"%v of it by the fault of the directors; want %v at most",
				group, r.Stream, from.Format(clock), e.Gap.Duration, outage, longest)
		}
	}
}

// clock is the format of times in messages.
const clock = "15:04:05.000"

// faultyPair is a pair with random faults.
type faultyPair struct {
	*pair
	stalls *stalls
	orders sync.WaitGroup  // running commands of operators
	off    map[string]bool // directors that were stopped
	alone  atomic.Bool     // all directors but one were stopped
	// excused reports for each director whether its verdicts may be wrong: it is off, cut off or has a suspended process.
	excused sync.Map
	// stranger is a director of another pair; nil before its first start.
	stranger *lab.Program
	paused   map[string]bool // processes that a step has suspended, as "d1 speaker"
}

// do runs a step of the lab or of hostFaults.
func (p *faultyPair) do(ctx context.Context, s lab.Step) error {
	if fault, own := hostFaults[s.Do]; own {
		return fault(ctx, p, p.Node(s.Node))
	}
	if s.Do == "start" || s.Do == "reboot" {
		n := p.Node(s.Node)
		p.must(n.Rename(n.Name)) // under another name it would not be a director
	}
	return p.pair.Perform(ctx, s)
}

// strike carries out a step and waits for its duration. Commands of operators run in parallel with the
// next steps, and may be refused.
func (p *faultyPair) strike(s lab.Step) {
	p.t.Helper()
	p.restartExited()
	ctx := timeoutContext(p.t, patience)
	do := func() error {
		err := p.do(ctx, s)
		p.t.Logf("%s %s, then %v: %v", time.Now().Format(clock), s, s.Span(), err)
		return err
	}
	if slices.Contains(operated, s.Do) {
		p.orders.Go(func() { _ = do() })
	} else if err := do(); err != nil && !isProcessGone(err) {
		p.t.Fatalf("%s: %v", s, err)
	}
	switch s.Do {
	case "stop", "crash":
		p.off[s.Node] = true
	case "start", "reboot":
		p.off[s.Node] = false
	case "pause":
		p.paused[s.Node+" "+s.Process] = true
	}
	running := 0
	for _, n := range p.Nodes(lab.KindDirector) {
		if !p.off[n.Name] {
			running++
		}
	}
	p.alone.Store(running == 1)
	if s.Do == "kill" && s.Process == string(supervisor.Supervisor) {
		<-p.Node(s.Node).Director.Ended
		p.restartExited()
	}
	p.must(syncx.Sleep(ctx, s.Span()))
}

// isProcessGone reports whether err means that an earlier step has killed the process, or that it was stopped
// while it started.
func isProcessGone(err error) bool {
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		status := exit.Sys().(syscall.WaitStatus)
		if status.Signal() == syscall.SIGTERM {
			return true
		}
	}
	return errors.Is(err, lab.ErrNotRunning) || errors.Is(err, syscall.ESRCH)
}

// restartExited restarts haldir on nodes where it has exited, like a service manager.
func (p *faultyPair) restartExited() {
	p.t.Helper()
	for _, n := range p.Nodes(lab.KindDirector) {
		if !p.off[n.Name] && !n.Running() {
			p.must(n.Rename(n.Name))
			p.must(n.StartDirector())
		}
	}
}

// mend carries out the steps that undo a group.
func (p *faultyPair) mend(steps []lab.Step) {
	p.t.Helper()
	for _, s := range steps {
		p.strike(s)
	}
	p.orders.Wait()
	for _, name := range p.Spec.NodeNames(lab.KindDirector) {
		// A reload under another host name was refused, which is reported until the next one.
		for _, verb := range []string{"maintenance off", "reload"} {
			p.await("the "+verb+" of "+name, func(ctx context.Context) error {
				p.restartExited()
				return p.do(ctx, lab.Step{Do: verb, Node: name})
			})
		}
	}
}

// await is like that of a pair, but its time does not pass while the machine stalls.
func (p *faultyPair) await(what string, done func(context.Context) error) {
	p.t.Helper()
	begun := time.Now()
	left := patience
	for {
		err := lab.Await(timeoutContext(p.t, left), what, done)
		if err == nil {
			return
		}
		stalled := p.stalls.within(begun, time.Now())
		left = patience + stalled - time.Since(begun)
		if left <= 0 {
			p.t.Fatalf("%v (the machine stalled for %v)", err, stalled)
		}
	}
}

// awaitRecovery waits until one director serves for half a second, and all report a healthy pair.
func (p *faultyPair) awaitRecovery() {
	p.t.Helper()
	var before error // result of the previous attempt
	p.await("one serving director and a healthy pair", func(ctx context.Context) error {
		p.restartExited()
		serving, err := p.awaitSoleAnswerer(ctx)
		if err != nil {
			return errors.Join(err, before)
		}
		for _, n := range p.Nodes(lab.KindDirector) {
			before = p.checkDirector(ctx, n, serving)
			if before != nil {
				return before
			}
		}
		return nil
	})
}

// checkDirector checks the state, the addresses and the report of a director while one director serves.
func (p *faultyPair) checkDirector(ctx context.Context, n *lab.Node, serving string) error {
	status, err := n.Status(ctx)
	if err != nil {
		return err
	}
	serves := n.Name == serving
	state := vrrpstate.Backup
	if serves {
		state = vrrpstate.Master
	}
	if err := lab.InState(status, state); err != nil {
		return fmt.Errorf("%s answers; %s: %w", serving, n.Name, err)
	}
	for _, vip := range p.Spec.VIPs() {
		has, err := holdsAddress(n, vip)
		if err != nil || has != serves {
			return fmt.Errorf("%s answers; %s has %s: %v, %w", serving, n.Name, vip, has, err)
		}
	}
	// Some problems are reported for a while after their end.
	problems := slices.DeleteFunc(status.Problems, func(text string) bool {
		return strings.HasPrefix(text, "the last upgrade was rolled back") ||
			strings.Contains(text, "another program keeps removing ") ||
			strings.Contains(text, " is flapping: ")
	})
	if !status.Pair.Well() || len(problems) > 0 {
		return fmt.Errorf("%s answers; %s reports: %s %q", serving, n.Name, status.Pair.Text, problems)
	}
	return nil
}

// awaitSoleAnswerer waits until one director has answered all requests of half a second, and returns its name.
func (p *pair) awaitSoleAnswerer(ctx context.Context) (name string, err error) {
	for _, stream := range p.udpStreams() {
		good := 0
		var other traffic.Tick // the latest tick that restarted the count
		waited := p.client.Until(ctx, stream, "half a second of answers by one director", func(tick traffic.Tick) bool {
			bySameDirector := len(tick.Answered) == 1 && tick.Answered[name] != 0
			if !answered(tick) || !bySameDirector {
				good = 0
				other = tick
			}
			for director := range tick.Answered {
				name = director
			}
			good++
			return good > ticksPerHalfSecond
		})
		if waited != nil {
			return "", fmt.Errorf("%w: last other result: %+v", waited, other)
		}
	}
	return name, nil
}

// weather chooses random steps that are possible after the previous ones. It does not read the state of
// the directors, so a seed always produces the same steps.
type weather struct {
	*rand.Rand
	directors []string
	spared    string // the director without faults in this group
	parted    bool   // the directors are partitioned
	stranger  bool   // another pair uses the same router_id
	harmed    map[string]*harm
}

// harm is the sum of the faults of a director.
type harm struct {
	off       string // the step that starts the director again; empty while it runs
	unplugged bool
	filtered  bool
	renamed   bool
	paused    []string // suspended processes
}

// operated lists the steps that are commands of operators.
var operated = []string{"failback", "failover", "maintenance off", "maintenance on", "reload", "upgrade"}

// clear starts a group without faults, and chooses the director that it spares.
func (w *weather) clear() {
	w.parted = false
	w.stranger = false
	w.harmed = make(map[string]*harm)
	for _, name := range w.directors {
		w.harmed[name] = new(harm)
	}
	w.spared = pickOne(w.Rand, w.directors)
}

func pickOne[T any](random *rand.Rand, choices []T) T {
	i := random.IntN(len(choices))
	return choices[i]
}

// draw returns one of the possible steps.
func (w *weather) draw() lab.Step {
	// Half of the steps have no duration.
	instant := w.IntN(2) == 0
	span := time.Duration(w.IntN(1500)) * time.Millisecond
	if instant {
		span = 0
	}
	steps := w.possible()
	s := pickOne(w.Rand, steps)
	s.For = &span
	w.note(s)
	return s
}

func (w *weather) possible() []lab.Step {
	partitionStep := lab.Step{Do: "partition"}
	if w.parted {
		partitionStep.Do = "heal"
	}
	strangerStep := lab.Step{Do: "start a stranger on", Node: lab.Router}
	if w.stranger {
		strangerStep.Do = "stop the stranger on"
	}
	steps := []lab.Step{partitionStep, strangerStep}
	for _, name := range w.directors {
		h := w.harmed[name]
		add := func(verbs ...string) {
			for _, verb := range verbs {
				steps = append(steps, lab.Step{Do: verb, Node: name})
			}
		}
		if h.off != "" {
			add(h.off)
			continue
		}
		if len(h.paused) == 0 {
			add("failover", "failback", "reload", "upgrade")
		}
		add("restart the network manager of")
		if h.renamed {
			add("rename back")
		} else {
			add("rename")
		}
		if name == w.spared {
			continue
		}
		if len(h.paused) == 0 {
			add("stop", "maintenance on", "maintenance off")
		}
		add("crash")
		if h.unplugged {
			add("restore")
		} else {
			add("cut", "silence")
			if !w.parted {
				add("flap")
			}
		}
		if h.filtered {
			add("stop filtering on")
		} else {
			add("filter adverts on")
		}
		for _, role := range lab.Roles {
			verb := "pause"
			if slices.Contains(h.paused, role) {
				verb = "resume"
			}
			steps = append(steps, lab.Step{Do: "kill", Node: name, Process: role})
			steps = append(steps, lab.Step{Do: verb, Node: name, Process: role})
		}
	}
	return steps
}

// note records the effect of a step.
func (w *weather) note(s lab.Step) {
	h := w.harmed[s.Node]
	switch s.Do {
	case "partition", "heal":
		w.parted = s.Do == "partition"
	case "stop":
		h.off = "start"
	case "crash":
		*h = harm{off: "reboot", filtered: h.filtered, renamed: h.renamed}
	case "start", "reboot":
		h.off = ""
	case "start a stranger on", "stop the stranger on":
		w.stranger = !w.stranger
	case "filter adverts on", "stop filtering on":
		h.filtered = !h.filtered
	case "rename", "rename back":
		h.renamed = !h.renamed
	case "cut", "silence", "restore":
		h.unplugged = s.Do != "restore"
	case "pause":
		h.paused = append(h.paused, s.Process)
	case "resume", "kill":
		h.paused = slices.DeleteFunc(h.paused, func(role string) bool { return role == s.Process })
	}
}

// mend returns the steps that undo all faults.
func (w *weather) mend() []lab.Step {
	steps := []lab.Step{{Do: "heal"}}
	if w.stranger {
		steps = append(steps, lab.Step{Do: "stop the stranger on", Node: lab.Router})
	}
	for _, name := range slices.Sorted(maps.Keys(w.harmed)) {
		h := w.harmed[name]
		for _, role := range slices.Backward(lab.EveryRole) { // the supervisor last, because it replaces hanging processes
			if slices.Contains(h.paused, string(role)) {
				steps = append(steps, lab.Step{Do: "resume", Node: name, Process: string(role)})
			}
		}
		if h.renamed {
			steps = append(steps, lab.Step{Do: "rename back", Node: name})
		}
		if h.filtered {
			steps = append(steps, lab.Step{Do: "stop filtering on", Node: name})
		}
		if h.off != "" {
			steps = append(steps, lab.Step{Do: h.off, Node: name})
		}
		if h.unplugged {
			steps = append(steps, lab.Step{Do: "restore", Node: name})
		}
	}
	for i := range steps {
		steps[i].For = new(time.Duration) // zero instead of the default
	}
	return steps
}
