package lab

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/ledger"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/drill/wire"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// recorder collects the data for a drill report about a lab.
type recorder struct {
	cluster    *Cluster
	report     report.Report
	steps      []Step                    // the steps so far
	ticks      map[string][]traffic.Tick // by stream
	onlyStream string                    // the one stream that the report is about; empty means all
	// stopListening ends the capture and returns the events on the segment. It is nil if no report was requested.
	stopListening func() ([]report.Moment, error)
	// connections has the states of the open connections after each step, if there were any.
	connections []report.Step
}

// record starts to listen on the segment of the directors, if a report is requested. It listens on the
// switch, which receives only broadcasts and multicasts: capturing the requests would slow down the machine.
func (c *Cluster) record(wanted bool) (*recorder, error) {
	r := &recorder{cluster: c, ticks: make(map[string][]traffic.Tick)}
	if !wanted {
		return r, nil
	}
	segment := wire.Segment{
		Interface: BridgeName,
		Nodes:     make(map[netip.Addr]string),
		Addresses: make(map[netip.Addr]bool),
		Routers: map[wire.Router]string{
			{VRID: RouterID}:             RouterName,
			{VRID: RouterID, IPv6: true}: RouterName + "/ipv6",
		},
	}
	for _, vip := range c.Spec.VIPs() {
		segment.Addresses[vip] = true
	}
	for _, n := range c.Nodes(KindDirector) {
		own, err := n.Addresses("") // IPv6 adverts come from the link-local address
		if err != nil {
			return nil, err
		}
		for _, address := range own {
			segment.Nodes[address] = n.Name
		}
	}
	err := c.Node(Switch).Do(func() (err error) {
		r.stopListening, err = wire.ListenAll([]wire.Segment{segment})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("capturing the nodes' packets: %w", err)
	}
	return r, nil
}

// begin records the start of the drill.
func (r *recorder) begin(ctx context.Context) {
	now := time.Now()
	r.report = report.Report{
		ID:       "lab-" + now.UTC().Format("20060102T150405Z"),
		Title:    r.cluster.Spec.title(),
		By:       "haldir lab",
		Node:     "the lab",
		From:     now,
		Fault:    report.Fault{Name: "lab"},
		Before:   r.cluster.states(ctx),
		Untested: []string{"Real networks, hosts and clients. The whole lab runs on one machine."},
	}
}

// stop stops listening.
func (r *recorder) stop() {
	if r.stopListening != nil {
		_, _ = r.stopListening()
	}
}

// states returns the pair status of each director.
func (c *Cluster) states(ctx context.Context) []report.State {
	var all []report.State
	for _, n := range c.Nodes(KindDirector) {
		if !n.Running() {
			all = append(all, report.State{Node: n.Name, Verdict: "haldir isn't running."})
		} else if s, err := n.Status(ctx); err != nil {
			all = append(all, report.State{Node: n.Name, Verdict: err.Error()})
		} else {
			all = append(all, report.StateOf(s))
		}
	}
	return all
}

// tick records the requests of a tenth of a second.
func (r *recorder) tick(t traffic.Tick) { r.ticks[t.Stream] = append(r.ticks[t.Stream], t) }

// picture counts the good and bad requests of each tick. A tick is reported before the timeout of its requests, so one
// that had no answer yet only counts as bad if it was sent during one of the troubles.
func picture(ticks []traffic.Tick, troubles []report.Trouble) report.Picture {
	p := report.Picture{Step: api.MillisecondsOf(ledger.TickLength)}
	for _, t := range ticks {
		bad := t.Failed
		overlaps := func(trouble report.Trouble) bool {
			return t.At.Add(ledger.TickLength).After(trouble.From) && !t.At.After(trouble.From.Add(trouble.For.Duration()))
		}
		if slices.ContainsFunc(troubles, overlaps) {
			bad = t.Sent - t.Good()
		}
		p.From = cmp.Or(p.From, t.At)
		p.Good = append(p.Good, t.Sent-bad)
		p.Bad = append(p.Bad, bad)
	}
	return p
}

// step records the next step. The argument timers is the outage that the timers cause. The step passes if it exceeds
// neither maxOutage nor maxLost requests.
func (r *recorder) step(name string, s Step, timers, maxOutage time.Duration, maxLost uint64) {
	now := time.Now()
	r.report.Fault.At = cmp.Or(r.report.Fault.At, now)
	r.steps = append(r.steps, s)
	r.report.Timeline = append(r.report.Timeline, report.Moment{
		At:      now,
		Node:    cmp.Or(s.Node, "the lab"),
		Kind:    report.Injected,
		Subject: name,
		Text:    "Step: " + name + ".",
	})
	r.report.Announced.Outage = max(r.report.Announced.Outage, api.MillisecondsOf(timers))
	r.report.Budget.MaxOutage = max(r.report.Budget.MaxOutage, api.MillisecondsOf(maxOutage))
	r.report.Budget.MaxLost += maxLost
}

// recoveryTimeout limits the wait for a healthy pair at the end.
const recoveryTimeout = 10 * time.Second

// finish compares the client's outages with the timers. It repairs what the steps have left broken, because
// the report also says whether the pair has recovered.
func (r *recorder) finish(ctx context.Context, reports []traffic.Report) (report.Report, error) {
	left := unrepaired(r.steps)
	if len(left) > 0 {
		r.report.Unrepaired = r.cluster.states(ctx)
	}
	for _, s := range left {
		r.report.Timeline = append(r.report.Timeline, report.Moment{
			At:   time.Now(),
			Node: cmp.Or(s.Node, "the lab"),
			Kind: report.Restored,
			Text: fmt.Sprintf("The steps are over, so the lab repairs the pair: %s.", s),
		})
		if err := r.cluster.Perform(ctx, s); err != nil {
			return r.report, fmt.Errorf("%s at the end: %w", s, err)
		}
	}
	wait, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	_ = r.cluster.AwaitWell(wait) // if the wait fails, the report shows the problem
	captured, err := r.stopListening()
	if err != nil {
		return r.report, err
	}

	spec := r.cluster.Spec
	steps := slicesx.Map(r.steps, Step.String)
	r.report.Fault.Text = "These steps, in order: " + strings.Join(steps, ", ") + "."
	r.report.Announced.Text = fmt.Sprintf("An outage of up to %s, according to the timers.",
		report.Duration(r.report.Announced.Outage))
	r.report.To = time.Now()
	r.report.After = r.cluster.states(ctx)

	r.report.Clients = &report.Clients{Node: "the client", Steps: r.connections}
	busy := ""
	for _, cfg := range spec.clientConfig().Streams {
		if r.onlyStream != "" && cfg.Name() != r.onlyStream {
			continue
		}
		stream := r.stream(cfg, reports)
		r.report.Clients.Streams = append(r.report.Clients.Streams, stream)
		if stream.Late > api.MillisecondsOf(spec.Lab.Interval) {
			busy = fmt.Sprintf("This machine was too busy: the client itself ran %s late.", report.Duration(stream.Late))
		}
	}

	r.report.Timeline = slices.Concat(r.report.Timeline, r.directorEvents(ctx), captured, r.report.Clients.Moments())
	slices.SortStableFunc(r.report.Timeline, func(a, b report.Moment) int {
		return a.At.Compare(b.At)
	})

	r.report.Result, r.report.Reason = r.report.Judge()
	if r.report.Result == report.Failed && busy != "" {
		// On such a slow machine, adverts are late too.
		r.report.Interrupted = busy
		r.report.Result, r.report.Reason = r.report.Judge()
	}
	return r.report, nil
}

// directorEvents returns the directors' events about IPVS and notifications. Role changes are left out, because the
// recorded adverts show them.
func (r *recorder) directorEvents(ctx context.Context) (all []report.Moment) {
	for _, n := range r.cluster.Nodes(KindDirector) {
		client := api.NewSoleClient(filepath.Join(n.RunDir(), api.SocketName))
		result, err := client.Events(ctx, api.EventsRequest{Since: r.report.From})
		if err != nil {
			continue // the last step might have stopped this director
		}
		for _, e := range result.Events {
			m, ok := report.MomentOf(n.Name, e)
			wanted := m.Kind == report.IPVS || m.Kind == report.Notification
			if ok && wanted {
				all = append(all, m)
			}
		}
	}
	return all
}

// allowed returns how long an outage a step may cause, and how many requests may be lost, according to the timers. It
// adds a tenth for a busy machine.
func (s Spec) allowed(step Step) (outage time.Duration, lost uint64) {
	slowest := s.Client.lowestRate()
	if slowest == 0 {
		return 0, 0
	}
	requestInterval := time.Second / time.Duration(slowest)
	withMargin := func(d time.Duration) time.Duration { return d * 11 / 10 }

	isDirector := slices.Contains(s.NodeNames(KindDirector), step.Node)
	directorLost := isDirector && slices.Contains([]string{"crash", "cut", "silence", "pause"}, step.Do)
	serverLost := !isDirector && slices.Contains([]string{"crash", "cut", "silence", "close"}, step.Do)
	switch {
	case directorLost, step.Do == "partition", step.Do == "heal":
		outage = withMargin(s.MasterDown()) + 2*requestInterval
		return outage, s.requests(outage) + 1
	case serverLost:
		// The other real servers still answer, so only a few consecutive requests can fail.
		untilRemoval := withMargin(s.RemovalFloor())
		sent := s.requests(untilRemoval) + 1
		servers := max(s.PoolSize(), 1)
		lost = sent / uint64(servers)
		return 5 * requestInterval, lost
	}
	return 0, 0
}

// lowestRate returns the lowest rate that is not zero, or zero if the client sends nothing.
func (r Requests) lowestRate() int {
	switch {
	case r.UDP == 0:
		return r.TCP
	case r.TCP == 0:
		return r.UDP
	}
	return min(r.UDP, r.TCP)
}

// requests returns the number of requests that the client sends during d.
func (s Spec) requests(d time.Duration) uint64 {
	perSecond := (s.Client.UDP + s.Client.TCP) * len(s.Families())
	total := float64(perSecond) * d.Seconds()
	return uint64(total)
}

// stream combines one stream's reports from all steps.
func (r *recorder) stream(cfg traffic.StreamConfig, reports []traffic.Report) report.Stream {
	out := report.Stream{
		Address:  cfg.Target.String(),
		Protocol: cfg.Protocol,
		Rate:     cfg.Rate,
	}
	for _, phase := range reports {
		if phase.Stream != cfg.Name() || phase.Sent == 0 {
			continue
		}
		duringDrill := !phase.From.Before(r.report.From)
		if duringDrill {
			out.From = cmp.Or(out.From, phase.From)
			out.To = phase.To
			out.Add(phase)
		}
	}
	out.Picture = picture(r.ticks[cfg.Name()], out.Troubles)
	return out
}
