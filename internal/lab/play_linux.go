package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// PlayOptions configures Play.
type PlayOptions struct {
	Options
	Spec Spec
	Out  io.Writer
	// JSON prints only the client's reports, as JSON.
	JSON bool
	// HTML prints only a drill report, as one page.
	HTML bool
}

// readyTimeout limits how long a new cluster can take before it answers all requests.
const readyTimeout = time.Minute

// Play builds a lab, runs the steps of its Spec while the client sends requests, and prints the results
// of the requests for each step. The first result is for the time before the first step.
func Play(ctx context.Context, o PlayOptions) (err error) {
	say := func(format string, args ...any) {
		if !o.JSON && !o.HTML {
			fmt.Fprintf(o.Out, format+"\n", args...)
		}
	}

	cluster, err := New(o.Spec, o.Options)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	say("%s. The advert interval is %v.", o.Spec.title(), o.Spec.Lab.Interval)

	recorder, err := cluster.record(o.HTML)
	if err != nil {
		return err
	}
	defer recorder.stop()
	client, err := cluster.startWithClient(ctx, recorder.tick)
	if err != nil {
		return err
	}
	recorder.begin(ctx)
	master := cluster.Nodes(KindDirector)[0]
	say("%s is master. Each second, the client sends %d UDP requests and opens %d TCP connections to %s.",
		master.Name, o.Spec.Client.UDP, o.Spec.Client.TCP, o.Spec.VIP())

	const quiet = "before the first step"
	phases := []string{quiet}
	if err := client.Mark(ctx, quiet); err != nil {
		return err
	}
	if err := syncx.Sleep(ctx, defaultStepTime); err != nil {
		return err
	}
	for i, step := range o.Spec.Steps {
		phase := fmt.Sprintf("%d %s", i+1, step)
		phases = append(phases, phase)
		say("Step %d: %s, then watch for %v.", i+1, step, step.Span())
		if err := client.Mark(ctx, phase); err != nil {
			return err
		}
		outage, lost := o.Spec.allowed(step)
		recorder.step(step.String(), step, outage, outage, lost) // the outage includes a margin, so it is also the budget
		if err := cluster.Perform(ctx, step); err != nil {
			return fmt.Errorf("step %s: %w", phase, err)
		}
		if err := syncx.Sleep(ctx, step.Span()); err != nil {
			return err
		}
	}

	reports, err := client.Stop(ctx)
	if err != nil {
		return err
	}
	if o.HTML {
		report, err := recorder.finish(ctx, reports)
		if err != nil {
			return err
		}
		return report.HTML(o.Out)
	}
	if o.JSON {
		encoder := json.NewEncoder(o.Out)
		encoder.SetIndent("", "  ")
		return encoder.Encode(reports)
	}
	_, err = io.WriteString(o.Out, "\n"+reportTable(reports, phases))
	return err
}

// startWithClient starts everything. It waits until the first director is master, all real servers are in its pool
// and the client gets answers.
func (c *Cluster) startWithClient(ctx context.Context, watch func(traffic.Tick)) (*ClientRun, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, readyTimeout, fmt.Errorf("not ready within %v", readyTimeout))
	defer cancel()
	if err := c.Start(ctx); err != nil {
		return nil, err
	}
	master := c.Nodes(KindDirector)[0]
	if err := master.AwaitServing(ctx); err != nil {
		return nil, err
	}
	client, err := c.StartClient(ctx, watch)
	if err != nil {
		return nil, err
	}
	for _, stream := range c.Spec.Streams() {
		allAnswered := func(t traffic.Tick) bool {
			return t.Sent > 0 && t.Good() == t.Sent
		}
		if err := client.Until(ctx, stream, "answers to all requests", allAnswered); err != nil {
			return nil, err
		}
	}
	return client, nil
}

// Perform runs a step.
func (c *Cluster) Perform(ctx context.Context, s Step) error {
	switch s.Do {
	case "wait":
		return nil
	case "partition":
		return c.Partition()
	case "heal":
		return c.Heal()
	}
	n := c.Node(s.Node)
	role := supervisor.Role(s.Process)
	var err error
	switch s.Do {
	case "kill":
		_, err = n.Kill(role)
	case "pause":
		_, err = n.Pause(role)
	case "resume":
		_, err = n.Resume(role)
	case "stop":
		err = n.StopDirector(ctx)
	case "start":
		err = n.StartDirector()
	case "crash":
		err = n.Crash()
	case "reboot":
		err = n.Reboot(ctx)
	case "cut":
		err = n.Cut()
	case "silence":
		err = n.Silence()
	case "restore":
		err = n.Restore()
	case "close":
		err = n.StopResponder(ctx)
	case "open":
		err = n.StartResponder(ctx)
	case "failover", "failback", "reload", "upgrade", "maintenance on", "maintenance off":
		args := append(strings.Fields(s.Do), "--run-dir", n.RunDir())
		_, err = n.Haldir(ctx, args...)
	default:
		err = fmt.Errorf("%q is unknown", s.Do)
	}
	return err
}

// reportTable formats the results of the requests.
func reportTable(reports []traffic.Report, phases []string) string {
	rows := [][]string{{"step", "stream", "sent", "answered", "lost", "refused", "reset", "outage (at most)", "answered by"}}
	for _, phase := range phases {
		for _, stream := range []string{"udp", "tcp"} {
			r, ok := Find(reports, stream, phase)
			if !ok || r.Sent == 0 {
				continue
			}
			rows = append(rows, []string{
				phase, stream, fmt.Sprint(r.Sent), fmt.Sprint(r.Answered), fmt.Sprint(r.Lost), fmt.Sprint(r.Refused),
				fmt.Sprint(r.Reset), formatOutage(r.Gap.Duration), formatServers(r),
			})
		}
	}
	return table(rows)
}

// formatOutage formats the duration of an outage.
func formatOutage(d time.Duration) string {
	if d == 0 {
		return "none"
	}
	milliseconds := float64(d) / float64(time.Millisecond)
	return fmt.Sprintf("%.0f ms", milliseconds)
}

// formatServers lists how many requests each server has answered.
func formatServers(r traffic.Report) string {
	describe := func(s traffic.Server) string { return fmt.Sprintf("%s %d", s.Name, s.Answered) }
	return strings.Join(slicesx.Map(r.Servers, describe), ", ")
}
