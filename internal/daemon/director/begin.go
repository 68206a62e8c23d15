package director

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/systemd"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// helloBound is how long a starting director waits for the state of the speaker and the checker. If one
	// does not answer in time, it is also just starting and has no state.
	helloBound = 2 * time.Second
	// olderBound replaces helloBound for a speaker that was running before the director. Such a speaker might be
	// master, and might be slow on a busy machine. If it hangs, the supervisor replaces it much earlier.
	olderBound = time.Minute
)

// begin finds out whether this director replaces a crashed one or starts the node, and applies the
// first desired state. A replacement changes nothing. A start first removes the addresses that a
// crashed node left.
func (d *Director) begin(ctx context.Context) error {
	for _, link := range []supervisor.Link{d.Supervisor, d.Speaker, d.Checker} {
		d.send(link, supervisor.KindHello, "", supervisor.NewHello())
	}
	replacement, resume := d.awaitStates(ctx)
	if !replacement {
		stop := func(ctx context.Context, names []string) error {
			d.Pulse.Beat(supervisor.Director, apply.UnitsBound+endBound)
			return errors.Join(systemd.Systemd{Run: d.RunProgram}.Stop(ctx, names), d.DropRefusals(nil))
		}
		if err := apply.RemoveLeftovers(ctx, d.RunDir, d.Host, stop, d.Log); err != nil {
			return err
		}
	}
	d.loadHealth(!replacement)
	d.probes = desired.NewProbes(d.config)
	if len(d.config.Services) > 0 {
		live, err := d.Host.IPVS().Read(ctx)
		if err != nil {
			return err
		}
		now := time.Now()
		d.probes.AdoptPool(d.config.Services, live, d.health.verdicts, now)
		in := desired.Inputs{Config: d.config, Health: d.health.verdicts, Overrides: d.orders.overrides, Probes: d.probes, Now: now}
		d.health.risen = in.ResumeSlowStarts(live)
	}
	err := d.Host.SetSysctls(desired.Sysctls(d.config))
	if d.setAsideDamaged("the original values of kernel parameters will not be restored", err) {
		err = d.Host.SetSysctls(desired.Sysctls(d.config))
	}
	if err != nil {
		if !replacement {
			return err
		}
		// An interface may be missing. That must not stop a running node.
		d.Log.Error("cannot set kernel parameters", "error", err)
	}
	d.Log.Info("director started", "node", d.config.Node, "takes_over", replacement, "routers", len(d.config.VRRP), "services", len(d.config.Services))
	begun := "started"
	switch {
	case replacement && supervisor.NewHello().Replaced:
		begun = "taking over from the director that an upgrade has ended"
	case replacement:
		begun = "taking over from a director that died"
	}
	d.happened(journal.Event{Kind: journal.KindStart, Subject: d.config.Node, To: begun, Detail: "haldir " + d.Release})
	d.setUnsaved(d.save(lastConfig{d.config.Texts, d.config.HostValues, d.rollback}))
	d.dropOverrides()
	if replacement {
		d.setAsideDamaged("connections to removed real servers are cut instead of drained", statefile.Load(d.removedPath(), &d.drains.removed))
		d.loadLacks()
	} else if err := errors.Join(statefile.Remove(d.removedPath()), statefile.Remove(d.lacksPath()), statefile.Remove(d.takenPath())); err != nil {
		d.Log.Error("cannot remove the state of a previous run", "error", err)
	}
	d.listenForClaims()
	d.configureMovers(time.Now())
	d.configureUnits()
	d.pair.since = time.Now()
	d.roles.moves = d.readMoves(d.pair.since)
	if replacement {
		d.resumeMovers(time.Now())
	}
	d.update()
	d.loadAdvertKeys()
	d.configureSpeaker(resume)
	d.configureChecker()
	d.configureNotifier(d.config)
	return nil
}

// awaitStates waits for the states of the speaker and the checker. If the speaker is already configured,
// this director is the replacement of a previous one. If the speaker crashes during the wait, the result resume holds
// the roles that the next speaker must continue.
func (d *Director) awaitStates(ctx context.Context) (replacement bool, resume map[string]vrrp.Resume) {
	began, bound := time.Now(), time.NewTimer(helloBound)
	defer bound.Stop()
	fromSpeaker, fromChecker, fromSupervisor := d.Speaker.Receive(), d.Checker.Receive(), d.Supervisor.Receive()
	speakerKnown, checkerKnown := false, false
	for !speakerKnown || !checkerKnown {
		select {
		case <-ctx.Done():
			return replacement, resume
		case <-bound.C:
			if !speakerKnown && d.speakerIsOlder() && time.Since(began) < olderBound {
				d.Log.Warn("the speaker has not answered yet; keeping the host as it is, because it may be master")
				d.Pulse.Beat(supervisor.Director, 5*helloBound)
				bound.Reset(helloBound)
				continue
			}
			d.Log.Warn("not all processes have answered; starting without their state", "speaker", speakerKnown, "checker", checkerKnown)
			return replacement, resume
		// The loop handles closed links.
		case m, ok := <-fromSpeaker:
			var s speaker.State
			var t vrrp.Transition
			var hello supervisor.Hello
			switch {
			case !ok:
				return replacement, resume // the supervisor is gone too, so no speaker will answer
			case m.Kind == speaker.KindState && m.Decode(&s) == nil:
				speakerKnown, replacement = true, s.Configured
				d.adopt(s)
			// The state includes all earlier transitions.
			case speakerKnown && m.Kind == speaker.KindTransition && m.Decode(&t) == nil:
				d.recordTransition(t)
			case speakerKnown && m.Kind == supervisor.KindHello && m.Decode(&hello) == nil:
				resume = d.resume(hello)
			}
		case m, ok := <-fromChecker:
			var all checker.Verdicts
			var v healthcheck.Verdict
			switch {
			case !ok:
				fromChecker = nil
			case m.Kind == checker.KindVerdicts && m.Decode(&all) == nil:
				checkerKnown = true
				maps.Copy(d.health.verdicts, all.Verdicts)
			case m.Kind == checker.KindVerdict && m.Decode(&v) == nil:
				d.health.verdicts[v.ID] = v
			}
		case m, ok := <-fromSupervisor:
			if !ok {
				fromSupervisor = nil
				continue
			}
			d.logRefused("supervisor", m, d.handleSupervisorMessage(m))
		}
	}
	return replacement, resume
}

// speakerIsOlder reports whether the supervisor started the present speaker before this director.
func (d *Director) speakerIsOlder() bool {
	its, own := d.children.Of(supervisor.Speaker), d.children.Of(supervisor.Director)
	return its.PID != 0 && its.Since.Before(own.Since) && d.Restarted
}
