package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
)

// DemoTimeout limits the time of a demonstration.
const DemoTimeout = 110 * time.Second

// DemoOptions configures a demonstration.
type DemoOptions struct {
	Options
	// Spec is the cluster: at least two directors, and two real servers if the cluster balances load. The client sends
	// its UDP requests, or fewer on a slow machine. For TCP, it has downloads of its own.
	Spec Spec
	Out  io.Writer
	// Kernel is the name of the kernel in the introduction.
	Kernel string
	// Report, if not nil, is filled with a report about the demonstration.
	Report *report.Report
	// OmitTable leaves out the final table, for a caller that combines several demonstrations with DemoTable.
	OmitTable bool
}

// Demo demonstrates a cluster in scenes. A pair without real servers hands over and pauses, and one that balances loses
// a real server. In both, the master then crashes, and the first pair also loses a proxy. Demo prints what the client
// noticed in each scene, and a table at the end. It always removes the cluster, and returns an error if the cluster
// didn't behave as expected.
func Demo(ctx context.Context, o DemoOptions) (err error) {
	tooFewDirectors := o.Spec.Lab.Directors < 2
	tooFewServers := o.Spec.Balances() && o.Spec.Lab.RealServers < 2
	if tooFewDirectors || tooFewServers || o.Spec.Client.UDP == 0 {
		return errors.New("the demo needs two nodes, two real servers and UDP requests")
	}
	tooSlow := fmt.Errorf("the demo didn't finish within %v", DemoTimeout)
	playCtx, cancel := context.WithTimeoutCause(ctx, DemoTimeout, tooSlow)
	defer cancel()

	d := &demo{out: o.Out}
	_, d.inGuest = guest.Inside()
	if d.Cluster, err = New(o.Spec.forDemo(), o.Options); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	if d.recorder, err = d.record(true); err != nil {
		return err
	}
	defer d.recorder.stop()
	d.recorder.onlyStream = "udp"

	d.introduce(o.Kernel)
	outcomes, err := d.play(playCtx)
	if err != nil {
		return d.explain(playCtx, err)
	}
	result, err := d.report(ctx, outcomes)
	if !o.OmitTable {
		fmt.Fprint(o.Out, "\n", DemoTable(result))
	}
	if o.Report != nil {
		*o.Report = result
	}
	return errors.Join(judge(outcomes), err)
}

// demo is the state of one demonstration.
type demo struct {
	*Cluster
	out      io.Writer
	inGuest  bool
	client   *ClientRun
	recorder *recorder
}

// say prints a line.
func (d *demo) say(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

// play starts the cluster, and plays all scenes. The client sends without a break, and each request counts for a scene.
func (d *demo) play(ctx context.Context) (outcomes []outcome, err error) {
	preparations := []func(context.Context) error{d.start, d.showBalancing, d.chooseRate, d.startTraffic}
	for _, prepare := range preparations {
		if err := prepare(ctx); err != nil {
			return nil, err
		}
	}
	for _, s := range d.Spec.scenes() {
		d.say("%s: %s", s.title, s.story)
		o, err := d.playScene(ctx, s)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.title, err)
		}
		d.say("    client:  %s", strings.Join(o.noticed(), "\n             "))
		d.say("    status:  %s", o.status)
		outcomes = append(outcomes, o)
	}
	_, err = d.client.Stop(ctx)
	return outcomes, err
}

// playScene runs the step of a scene, and measures until the cluster is steady again.
func (d *demo) playScene(ctx context.Context, s scene) (outcome, error) {
	o := outcome{scene: s, maxLate: d.maxLate(), interval: time.Second / time.Duration(d.Spec.Client.UDP)}
	downloads, err := d.openDownloads(ctx)
	if err != nil {
		return o, err
	}
	defer downloads.Close()
	if s.needsSync {
		if err := d.Node(s.master).awaitServersUp(ctx); err != nil {
			return o, err
		}
		if err := d.Node(s.master).awaitLearned(ctx, downloads); err != nil {
			return o, err
		}
	}

	d.recorder.step(s.title, s.step, s.timers, s.budget(), d.Spec.requests(s.budget()))
	var frozenFor time.Duration
	if s.freeze > 0 {
		frozenFor, err = d.Node(s.step.Node).freeze(ctx, s.freeze)
	} else {
		err = d.Perform(ctx, s.step)
	}
	if err != nil {
		return o, err
	}
	if err := d.awaitSteady(ctx, s.master, s.servers); err != nil {
		return o, err
	}

	o.downloads = downloads.Count(time.Now())
	if o.broken() > 0 && frozenFor > d.Spec.Lab.MaxPause {
		return o, fmt.Errorf("the downloads broke, because this machine was so busy that the freeze lasted %s, "+
			"which is longer than max_pause", formatOutage(frozenFor))
	}
	if o.status, err = d.Node(s.master).verdict(ctx, !s.leavesNoBackup); err != nil {
		return o, err
	}
	streams, err := d.client.EndPhase(ctx)
	if err != nil {
		return o, err
	}
	o.requests = streams[0] // UDP over IPv4
	return o, nil
}

// verdictTimeout is how long the status may take to follow a step.
const verdictTimeout = 5 * time.Second

// verdict returns the first line of haldir status. It first gives the node time to find the pair redundant, or not.
func (n *Node) verdict(ctx context.Context, redundant bool) (string, error) {
	wait, cancel := context.WithTimeout(ctx, verdictTimeout)
	defer cancel()
	_ = Await(wait, "the verdict", func(ctx context.Context) error { // an unexpected one is shown too
		status, err := n.Status(ctx)
		if err == nil && status.Pair.Well() != redundant {
			err = errors.New(status.Pair.Text)
		}
		return err
	})
	text, err := n.Haldir(ctx, "status", "--run-dir", n.RunDir())
	const exitNotWell = 1
	if exit, ended := errors.AsType[*exec.ExitError](err); ended && exit.ExitCode() == exitNotWell {
		err = nil
	}
	line, _, _ := strings.Cut(text, "\n")
	return line, err
}

// awaitSteady waits until a node is master, and the given servers have answered all requests for some time.
func (d *demo) awaitSteady(ctx context.Context, master string, servers []string) error {
	if _, err := d.Node(master).AwaitState(ctx, "master"); err != nil {
		return err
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
	const enoughTicks = 10 // one second
	return p.ticks >= enoughTicks && len(p.missing) == 0
}

// explain adds the last lines of the directors' logs to an error, unless the user interrupted the demonstration.
func (d *demo) explain(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), context.Canceled) {
		return err
	}
	for _, n := range d.Nodes(KindDirector) {
		path := n.LogPath("haldir")
		text, readErr := os.ReadFile(path)
		if readErr != nil {
			continue
		}
		const tail = 12
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		if len(lines) > tail {
			lines = lines[len(lines)-tail:]
		}
		err = fmt.Errorf("%w\nLast lines of %s on %s:\n%s", err, filepath.Base(path), n.Name, strings.Join(lines, "\n"))
	}
	return err
}
