package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/drill"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/probe"
)

// plannedDrill is a drill that may start, with the status that it is based on.
type plannedDrill struct {
	drill.Drill
	Status api.Status
}

// planDrill checks whether a drill may start, and derives its timers and requests from the configuration.
func (s *settings) planDrill(ctx context.Context, f drill.Fault, target []string, flags drillFlags) (plannedDrill, error) {
	status, err := s.client().Status(ctx)
	p := plannedDrill{Status: status, Drill: drill.Drill{Node: s.drillNode(), Fault: f, By: operator(), Reason: flags.reason}}
	if err != nil {
		if u, _ := history.Underway(s.runDir); u != nil && !u.Abandoned {
			err = fmt.Errorf("%w: %s", drill.ErrBusy, u.Fault)
		}
		return p, err
	}
	past, err := history.Load(s.stateDir)
	if err != nil {
		return p, err
	}
	if failed := past.Failed(); failed != nil {
		return p, fmt.Errorf("the drill %s of %s failed: see haldir drill report, solve the problem, then run haldir drill accept", failed.Fault, failed.At.Local().Format(time.DateTime))
	}
	if err := s.checkRestart(ctx, status); err != nil {
		return p, err
	}
	s.config, s.node = status.Config.Path, status.Node
	cfg, err := s.load()
	if err != nil {
		return p, err
	}
	elections, _, _ := elect(cfg)
	p.Timers = drillTimers(cfg, elections)
	if p.Plan, err = drill.NewPlan(f, target, flags.lasts, p.Timers, status); err != nil {
		return p, err
	}
	if p.Options, p.Untested, err = probeOptions(cfg, flags); err != nil {
		return p, err
	}
	p.Budget = drill.BudgetOf(p.Plan, p.Options)
	if flags.given("max-outage") {
		p.Budget = drill.BudgetFor(api.Of(flags.maxOutage), p.Options)
	}
	if flags.given("max-lost") {
		p.Budget.MaxLost = flags.maxLost
	}
	return p, nil
}

// checkRestart returns an error if a restarted process would differ from the running one, because the
// program or the configuration has changed.
func (s *settings) checkRestart(ctx context.Context, status api.Status) error {
	if status.Release != release() {
		return fmt.Errorf("haldir %s is running but %s is installed, and a restarted process would use that: run haldir upgrade first", status.Release, release())
	}
	changed, err := s.client().Reconfigure(ctx, api.ReconfigureRequest{DryRun: true})
	if err == nil && len(changed.Errors)+len(changed.Changes) > 0 {
		err = errors.New("the configuration files differ from the running configuration, and a restarted process would read them: see haldir reload --dry-run, then run haldir reload or correct the files")
	}
	return err
}

// drillTimers returns the failover times of this node from the simulated elections.
func drillTimers(cfg *config.Config, elections []simulate.Outcome) drill.Timers {
	timers := drill.Timers{Stays: map[string]bool{}, Preempts: map[string]bool{}}
	for i, o := range elections {
		for _, n := range o.Nodes {
			if n.Node != "" && n.Node != cfg.Node {
				continue
			}
			timers.Crash = max(timers.Crash, milliseconds(n.Crash))
			timers.Return = max(timers.Return, n.MasterDown+cfg.VRRP[i].PreemptDelay)
		}
		timers.Preempts[o.VRRP] = !o.FirstStays
		timers.Stays[o.VRRP] = o.FirstStays || o.Winner != cfg.Node
	}
	// Without services, clients connect to a program on the directors, which do not share connections.
	stateful := slices.ContainsFunc(cfg.Services, func(s config.Service) bool { return !s.Stateless })
	timers.Forgets = len(cfg.Services) == 0 || cfg.Sync == nil && stateful
	return timers
}

// probeOptions returns the requests that the probe sends: to the targets of --ask, or else to the configured services.
// The result untested lists the services that the probe cannot test.
func probeOptions(cfg *config.Config, flags drillFlags) (o probe.Options, untested []string, err error) {
	for _, text := range flags.ask {
		target, err := probeFlags{target: probe.Target{Rate: max(1, flags.rate/len(flags.ask)), Lasting: flags.lasting}}.service(text)
		if err != nil {
			return o, nil, fmt.Errorf("--ask: %w", err)
		}
		o.Targets = append(o.Targets, target)
	}
	if len(flags.ask) == 0 {
		o.Targets, untested = probe.Targets(cfg, flags.rate, flags.lasting)
	}
	if flags.noProbe {
		return o, untested, nil
	}
	if len(o.Targets) == 0 {
		return o, untested, errors.New("the configuration has no service that a probe can test: name one, such as --ask http://192.0.2.100/up")
	}
	o, err = o.Checked()
	return o, untested, err
}
