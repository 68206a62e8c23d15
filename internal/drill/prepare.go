package drill

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/vrrp"
)

// Request is the drill that an operator asks for.
type Request struct {
	Fault Fault
	// Target holds the operator's arguments, such as an interface.
	Target []string
	// Lasts is the duration of the fault. If it is 0, the duration depends on the timers.
	Lasts time.Duration
	// By is the operator, and Reason is the reason that the operator gave.
	By, Reason string
	// Ask lists the URLs to send requests to. If it is empty, they go to the configured services.
	Ask []string
	// Rate is the total number of requests per second. Lasting is the number of open connections to each TCP service.
	Rate, Lasting int
	// NoProbe is set if nothing is measured.
	NoProbe bool
	// MaxOutage and MaxLost replace the limits that follow from the timers, unless they are nil.
	MaxOutage *time.Duration
	MaxLost   *uint64
	// Release is the version of the installed program.
	Release string
	// Routers returns the virtual routers of a configuration, for the simulated elections.
	Routers func(*config.Config) []vrrp.RouterConfig
}

// Prepared is a drill that may start, with the status that it is based on.
type Prepared struct {
	Drill
	Status api.Status
}

// Prepare checks whether a drill may start, and derives its timers and requests from the configuration.
func (n *Node) Prepare(ctx context.Context, r Request) (Prepared, error) {
	p := Prepared{Node: n, Fault: r.Fault, By: r.By, Reason: r.Reason}
	status, err := n.Client.Status(ctx)
	p.Status = status
	if err != nil {
		// Another drill may be the reason why the node does not answer.
		u, _ := history.Underway(n.RunDir)
		if u != nil && !u.Abandoned {
			err = fmt.Errorf("%w: %s", ErrBusy, u.Fault)
		}
		return p, err
	}
	past, err := history.Load(n.StateDir)
	if err != nil {
		return p, err
	}
	if failed := past.Failed(); failed != nil {
		return p, fmt.Errorf("the %s drill from %s failed: "+
			"see haldir drill report, fix the problem, then run haldir drill accept",
			failed.Fault, failed.At.Local().Format(time.DateTime))
	}
	if err := n.checkRestart(ctx, status, r.Release); err != nil {
		return p, err
	}
	cfg, err := source.File{Path: status.Config.Path, Node: status.Node}.Load()
	if err != nil {
		return p, err
	}
	elections, _, _ := simulate.Check(cfg, r.Routers)
	p.Timers = timersOf(cfg, elections)
	if servicesMayNotLinger(cfg, status) {
		p.Timers.Linger = 0
	}
	p.Plan, err = NewPlan(r.Fault, r.Target, r.Lasts, p.Timers, status)
	if err != nil {
		return p, err
	}
	p.Options, p.Untested, err = probeOptions(cfg, r)
	if err != nil {
		return p, err
	}
	p.Budget = BudgetOf(p.Plan, p.Options)
	if r.MaxOutage != nil {
		p.Budget = BudgetFor(api.MillisecondsOf(*r.MaxOutage), p.Options)
	}
	if r.MaxLost != nil {
		p.Budget.MaxLost = *r.MaxLost
	}
	return p, nil
}

// checkRestart returns an error if a restarted process would differ from the running one, because the
// program or the configuration has changed.
func (n *Node) checkRestart(ctx context.Context, status api.Status, installed string) error {
	if status.Release != installed {
		return fmt.Errorf("haldir %s is running but %s is installed, and a restarted process would use that: "+
			"run haldir upgrade first", status.Release, installed)
	}
	changed, err := n.Client.Reconfigure(ctx, api.ReconfigureRequest{DryRun: true})
	if err != nil {
		return err
	}
	if len(changed.Errors) > 0 || len(changed.Changes) > 0 {
		return errors.New("the config files differ from the running config, " +
			"and a restarted process would read them: " +
			"see haldir reload --dry-run, then run haldir reload or revert the files")
	}
	return nil
}

// relayAllowance is what the budget allows for installing the relay's rules with max_pause. It's deliberately much less
// than config.RelayTimeout, because a drill should point out a backup that needs that long.
const relayAllowance = 50 * time.Millisecond

// timersOf returns the failover times of this node from the simulated elections.
func timersOf(cfg *config.Config, elections []simulate.Outcome) Timers {
	timers := Timers{Stays: map[string]bool{}, Preempts: map[string]bool{}, Preferred: map[string]bool{}}
	for i, o := range elections {
		var untilRelay time.Duration
		if cfg.VRRP[i].PauseAfterTakeover() > 0 {
			untilRelay = relayAllowance
		}
		for _, n := range o.Nodes {
			if n.Node != "" && n.Node != cfg.Node {
				continue
			}
			timers.Crash = max(timers.Crash, simulate.RoundUp(n.Crash)+untilRelay)
			// Catching up only starts once a pool has recovered, which can take just as long.
			untilPreemption := n.MasterDown + o.CatchUp + max(o.CatchUp, cfg.VRRP[i].PreemptDelay)
			timers.Return = max(timers.Return, untilPreemption)
		}
		timers.Pause = max(timers.Pause, cfg.VRRP[i].PauseTimeout())
		timers.Preempts[o.VRRP] = !o.FirstStays
		timers.Stays[o.VRRP] = o.FirstStays || o.Winner != cfg.Node
		timers.Preferred[o.VRRP] = o.Winner == cfg.Node
	}
	// Without services, clients connect to a program on the node itself, and the other node can't continue those
	// connections.
	stateful := slices.ContainsFunc(cfg.Services, func(s config.Service) bool { return !s.Stateless })
	lacksSync := stateful && cfg.Sync == nil
	translatesToItself := len(cfg.OwnServers) > 0 && slices.ContainsFunc(cfg.Services, config.Service.SNAT)
	timers.Forgets = len(cfg.Services) == 0 || lacksSync || translatesToItself
	timers.Linger = lingerOf(cfg)
	timers.MayLinger = slices.ContainsFunc(cfg.VRRP, func(v config.VRRP) bool { return v.LingerDerived })
	return timers
}

// probeOptions returns the requests that the probe sends: to the targets of --ask, or else to the configured services.
// The result untested lists the services that the probe cannot test.
func probeOptions(cfg *config.Config, r Request) (o probe.Options, untested []string, err error) {
	for _, text := range r.Ask {
		rate := max(1, r.Rate/len(r.Ask))
		template := probe.Target{Rate: rate, Lasting: r.Lasting}
		target, err := template.At(text)
		if err != nil {
			return o, nil, fmt.Errorf("--ask: %w", err)
		}
		o.Targets = append(o.Targets, target)
	}
	if len(r.Ask) == 0 {
		o.Targets, untested = probe.Targets(cfg, r.Rate, r.Lasting)
	}
	if r.NoProbe {
		return o, untested, nil
	}
	if len(o.Targets) == 0 {
		return o, untested, fmt.Errorf("tell the probe what to request, for example with --ask %s", exampleURL(cfg))
	}
	o, err = o.Checked()
	return o, untested, err
}

// exampleURL returns the URL of a web server at the first VIP.
func exampleURL(cfg *config.Config) string {
	for _, v := range cfg.VRRP {
		for _, p := range v.Addresses {
			if !p.Addr().IsLinkLocalUnicast() {
				return fmt.Sprintf("http://%s/", netip.AddrPortFrom(p.Addr(), 80))
			}
		}
	}
	return "http://ADDRESS/"
}
