package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/lab/traffic"
)

// demoTimeout limits the time of a demonstration.
const demoTimeout = 110 * time.Second

// DemoOptions configures a demonstration.
type DemoOptions struct {
	Options
	// Spec is the cluster: at least two directors, and two real servers if the cluster balances load.
	// On a slow machine the client sends fewer requests than Spec asks for.
	Spec Spec
	Out  io.Writer
	// Kernel is the name of the kernel in the first line.
	Kernel string
	// Report, if not nil, is filled with a report about the demonstration.
	Report *report.Report
	// HTML, if not nil, receives that report as one page.
	HTML io.Writer
}

// Demo demonstrates a cluster: the election, the crash and the return of the master, and what each step does to open
// connections. A pair without real servers also shows a killed process and a planned stop. At the end Demo prints a
// table of the client's outages. It always removes the cluster, and returns an error if the cluster did not behave as
// expected.
func Demo(ctx context.Context, o DemoOptions) (err error) {
	tooFewDirectors := o.Spec.Lab.Directors < 2
	tooFewServers := o.Spec.balances() && o.Spec.Lab.RealServers < 2
	if tooFewDirectors || tooFewServers || o.Spec.Client.UDP == 0 {
		return errors.New("a demonstration needs two nodes, two real servers and UDP requests")
	}
	o.Spec = o.Spec.withDownloads()
	playCtx, cancel := context.WithTimeoutCause(ctx, demoTimeout, fmt.Errorf("not done within %v", demoTimeout))
	defer cancel()

	begin := time.Now()
	d := &demo{spec: o.Spec, out: o.Out, start: begin, answered: make(map[string]int)}
	d.say("%s", d.title(o.Kernel))
	if d.cluster, err = New(o.Spec, o.Options); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.cluster.Close()) }()

	if o.HTML != nil && o.Report == nil {
		o.Report = new(report.Report)
	}
	wantsReport := o.Report != nil
	if d.recorder, err = d.cluster.record(wantsReport); err != nil {
		return err
	}
	defer d.recorder.stop()
	d.recorder.onlyStream = "udp" // as in the table: the few TCP connections would overstate an outage
	machines := o.Spec.Lab.Directors + o.Spec.Lab.RealServers
	d.say("%d machines, a switch, a router and a client were built in %v, each in a network namespace of its own.",
		machines, time.Since(begin).Round(time.Millisecond))

	reports, err := d.play(playCtx)
	if err != nil {
		return d.explain(playCtx, err)
	}
	remarks, fault := d.judge(reports)
	fmt.Fprintf(o.Out, "\n%s", d.result(reports, remarks))
	if fault != nil {
		fault = fmt.Errorf("the cluster did not behave as expected: %w", fault)
	}

	if !wantsReport {
		return fault
	}
	*o.Report, err = d.recorder.finish(ctx, reports)
	if err == nil && o.HTML != nil {
		err = o.Report.HTML(o.HTML)
	}
	return errors.Join(fault, err)
}

// demo is the state of one demonstration.
type demo struct {
	spec    Spec
	out     io.Writer
	start   time.Time
	cluster *Cluster
	client  *ClientRun
	acts    []act // those that have begun; the last one is the current one
	// recorder collects the data for the page.
	recorder *recorder
	// ticks counts all ticks of the UDP stream.
	ticks int
	// failed and answered count the UDP requests since tick last printed a line. The key of answered is a server's name.
	failed   int
	answered map[string]int
}

// say prints a line with the time since the start.
func (d *demo) say(format string, args ...any) {
	fmt.Fprintf(d.out, "%6.1fs  %s\n", time.Since(d.start).Seconds(), fmt.Sprintf(format, args...))
}

// tick prints the results of the requests once a second.
func (d *demo) tick(t traffic.Tick) {
	d.recorder.tick(t)
	if t.Stream != "udp" {
		return
	}
	d.failed += t.Sent - t.Good()
	for name, n := range t.Answered {
		d.answered[name] += n
	}
	d.ticks++
	const ticksPerSecond = 10
	if d.ticks%ticksPerSecond != 0 {
		return
	}
	parts := slicesx.Map(d.cluster.servers(), func(n *Node) string {
		return fmt.Sprintf("%s %d", n.Name, d.answered[n.Name])
	})
	d.say("requests of the last second: %s, no answer %d", strings.Join(parts, ", "), d.failed)
	d.failed = 0
	clear(d.answered)
}

// act is a part of the demonstration and a row of the table.
type act struct {
	// phase is the name of the act in the client's reports, and title is its name in the table.
	phase string
	title string
	// step is the fault or repair; empty in the first act.
	step Step
	// floor is the outage that the timers cause; zero if no outage is expected.
	floor time.Duration
	// floorReason explains how the timers add up to floor.
	floorReason string
	// spotless is set if the act must lose neither a request nor an open connection.
	spotless bool
	// downloads counts the connections that were open at the step.
	downloads report.Lasting
}

// budget returns the longest outage with which the act passes.
func (a act) budget() time.Duration {
	if a.spotless {
		return 0
	}
	return a.floor + demoAllowance
}

func (d *demo) title(kernel string) string {
	title := fmt.Sprintf("%s, an advert every %v", d.spec.title(), d.spec.Lab.Interval)
	if kernel != "" {
		title += ", on " + kernel
	}
	return title
}

// play runs all acts and returns the client's reports.
func (d *demo) play(ctx context.Context) ([]traffic.Report, error) {
	preparations := []func(context.Context) error{d.setUp, d.elect, d.chooseRate, d.startTraffic}
	for _, prepare := range preparations {
		if err := prepare(ctx); err != nil {
			return nil, err
		}
	}
	scenes, err := d.scenes()
	if err != nil {
		return nil, err
	}
	for _, s := range scenes {
		if err := d.playScene(ctx, s); err != nil {
			return nil, err
		}
	}
	return d.client.Stop(ctx)
}

// begin starts an act in the client's reports.
func (d *demo) begin(ctx context.Context, a act) error {
	d.acts = append(d.acts, a)
	if a.step.Do != "" {
		budget := a.budget()
		maxLost := float64(d.spec.Client.UDP) * budget.Seconds()
		d.recorder.step(a.step, a.floor, budget, uint64(maxLost))
	}
	return d.client.Mark(ctx, a.phase)
}

// setUp starts the servers, and prints how they are set up.
func (d *demo) setUp(ctx context.Context) error {
	if err := d.cluster.StartServers(ctx); err != nil {
		return err
	}
	if !d.spec.balances() {
		d.say("d1 and d2 each run the same server.")
		return nil
	}
	what := "they have the address on lo, and do not answer ARP for it"
	switch d.spec.Lab.Forward {
	case ForwardTUN:
		what = "they have the address on tunl0, which decapsulates the director's packets"
	case ForwardNAT:
		what = "their gateway is the pair's inside address"
	case ForwardSNAT:
		d.say("The real servers need no setup, because they reply to the virtual address.")
		return nil
	}
	d.say("haldir realserver apply has set up the real servers: %s.", what)
	return nil
}

// elect starts the directors, and waits until d1 is master and has all real servers in its pool.
func (d *demo) elect(ctx context.Context) error {
	began := time.Now()
	if err := d.cluster.startDirectors(); err != nil {
		return err
	}
	d.say("d1 and d2 run haldir. There is no master yet: both wait for adverts of one.")
	d1 := d.cluster.Node("d1")
	if _, err := d1.AwaitState(ctx, "master"); err != nil {
		return err
	}
	if _, err := d.cluster.Node("d2").AwaitState(ctx, "backup"); err != nil {
		return err
	}
	d.say("Election. d1 becomes master %v after the start, because it has the higher priority. It has %s.",
		time.Since(began).Round(10*time.Millisecond), d.spec.VIP())
	if !d.spec.balances() {
		return nil
	}
	if err := d1.AwaitPool(ctx, d.spec.Lab.RealServers); err != nil {
		return err
	}
	d.say("The real servers have passed their first check and are in d1's IPVS table.")
	return nil
}

// startTraffic starts the client, and plays the first act, which has no fault.
func (d *demo) startTraffic(ctx context.Context) error {
	var err error
	if d.client, err = d.cluster.StartClient(ctx, d.tick); err != nil {
		return err
	}
	d.say("Each second the client sends %s and opens %s to %s.",
		phrase.Count(d.spec.Client.UDP, "UDP request"), phrase.Count(d.spec.Client.TCP, "TCP connection"), d.spec.VIP())
	if err := d.awaitSteady(ctx, "d1"); err != nil {
		return err
	}
	d.recorder.begin(ctx)
	if err := d.begin(ctx, act{phase: "steady", title: "All is well", spotless: true}); err != nil {
		return err
	}
	if err := d.awaitSteady(ctx, "d1"); err != nil {
		return err
	}
	switch d.spec.Lab.Forward {
	case ForwardNone:
		d.say("d1 answers all of them.")
	case ForwardNAT, ForwardSNAT:
		d.say("All real servers answer, and their replies return through the director.")
	default:
		d.say("All real servers answer, and their replies bypass the director.")
	}
	return nil
}

// scene is an act with its text.
type scene struct {
	act
	// name and opening are printed before the step.
	name    string
	opening string
	// master is the node that must have the address and answer all requests when the scene ends.
	master string
	// closing is printed at the end of the scene.
	closing string
}

// scenes returns the faults and repairs while the client sends requests.
func (d *demo) scenes() ([]scene, error) {
	if d.spec.balances() {
		return []scene{d.masterCrashes(), d.masterReturns()}, nil
	}
	running, err := d.cluster.Node("d1").Processes()
	if err != nil {
		return nil, err
	}
	pid := running[supervisor.Director]
	return []scene{d.processDies(pid), d.masterCrashes(), d.masterReturns(), d.masterStops()}, nil
}

func (d *demo) processDies(pid int) scene {
	return scene{
		act: act{
			phase:    "process",
			title:    "d1's director process is killed",
			spotless: true,
			step:     Step{Do: "kill", Node: "d1", Process: string(supervisor.Director)},
		},
		name: "A process dies.",
		opening: fmt.Sprintf("kill -9 %d ends d1's director process, which manages its addresses. "+
			"The address stays, and another process still sends adverts.", pid),
		master:  "d1",
		closing: "The process has restarted, and d1 is still master.",
	}
}

func (d *demo) masterStops() scene {
	return scene{
		act:  act{phase: "stop", title: "d1 is stopped", step: Step{Do: "stop", Node: "d1"}, spotless: true},
		name: "A planned stop.",
		opening: "d1 resigns, and keeps serving until it receives adverts of d2. " +
			"Then only its open connections finish there.",
		master:  "d2",
		closing: "d2 is master, and d1 has removed the address.",
	}
}

func (d *demo) masterCrashes() scene {
	interval := d.spec.Lab.Interval
	masterDown := d.spec.MasterDown()
	skew := masterDown - 3*interval
	return scene{
		act: act{
			phase: "crash",
			title: "d1 crashes",
			step:  Step{Do: "crash", Node: "d1"},
			floor: masterDown,
			floorReason: fmt.Sprintf("a backup waits 3 x %v and a skew of %v for the next advert",
				interval, skew.Round(time.Millisecond)),
		},
		name: "The master crashes.",
		opening: fmt.Sprintf("All processes of d1 are killed, and its cable is cut. d2 takes over %v after d1's last advert.",
			masterDown.Round(time.Millisecond)),
		master:  "d2",
		closing: "d2 is master, and all requests are answered again.",
	}
}

func (d *demo) masterReturns() scene {
	return scene{
		act:     act{phase: "node", title: "d1 comes back", step: Step{Do: "reboot", Node: "d1"}, spotless: true},
		name:    "It returns.",
		opening: "d1 boots. It listens for adverts, and then takes over again, because it has the higher priority.",
		master:  "d1",
		closing: "d1 is master again.",
	}
}

// playScene runs the step of a scene, waits until the cluster is steady again, and prints the scene's text.
func (d *demo) playScene(ctx context.Context, s scene) error {
	downloads, err := d.startDownloads(ctx)
	if err != nil {
		return err
	}
	defer downloads.Close()
	if err := d.begin(ctx, s.act); err != nil {
		return err
	}
	d.say("%s %s", s.name, s.opening)
	finish, err := d.startStep(ctx, s.step)
	if err != nil {
		return err
	}
	if err := d.cluster.Node(s.master).awaitServing(ctx); err != nil {
		return err
	}
	if err := d.awaitSteady(ctx, s.master); err != nil {
		return err
	}
	d.countDownloads(downloads)
	if err := finish(); err != nil {
		return err
	}
	d.say("%s", s.closing)
	return nil
}

// startStep starts a step, and returns a function that waits for its end. A stop ends only after the downloads.
func (d *demo) startStep(ctx context.Context, s Step) (finish func() error, err error) {
	if s.Do != "stop" {
		finish = func() error { return nil }
		return finish, d.cluster.do(ctx, s)
	}
	director := d.cluster.Node(s.Node).director
	finish = func() error { return director.wait(ctx) }
	return finish, director.signal(syscall.SIGTERM)
}

// awaitSteady waits until no request has failed for some time. Every real server must answer. If there are no real
// servers, the master must answer.
func (d *demo) awaitSteady(ctx context.Context, master string) error {
	servers := []string{master}
	if d.spec.balances() {
		servers = d.spec.nodeNames(KindReal)
	}
	period := calmPeriod{servers: servers}
	what := fmt.Sprintf("answers by %v to every request", servers)
	return d.client.Until(ctx, "udp", what, period.add)
}

// calmPeriod is the time in which only the expected servers have answered, and no request has failed.
type calmPeriod struct {
	servers []string
	ticks   int      // the length of the period so far
	missing []string // the servers that have not answered in this time
}

// add adds a tick, and reports whether the period is long enough. At a low rate, not every server answers in each tick.
func (p *calmPeriod) add(t traffic.Tick) bool {
	answered := 0
	for _, name := range p.servers {
		answered += t.Answered[name]
	}
	if answered != t.Sent {
		p.ticks = 0
		return false
	}
	if p.ticks == 0 {
		p.missing = slices.Clone(p.servers)
	}
	p.ticks++
	p.missing = slices.DeleteFunc(p.missing, func(name string) bool {
		return t.Answered[name] > 0
	})
	const enoughTicks = 20 // two seconds
	return p.ticks >= enoughTicks && len(p.missing) == 0
}
