package director

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/follow"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/script"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/vrrp"
)

// mover runs the programs of [vrrp.move], which make a cloud send the addresses of one [[vrrp]] block to its master.
type mover struct {
	follower
	epoch time.Time // the Role.Epoch after which the addresses were last taken or checked
	// successor is the node that takes the addresses while this node hands over; empty if there is no handover.
	successor string
	// missing is the time since which this node has been master without the addresses; zero otherwise. See offerRouters.
	missing time.Time
}

// taken records when this node took the addresses of a block, and when it became master before that.
type taken struct {
	At     time.Time `json:"at"`
	Master time.Time `json:"master"`
}

func (d *Director) takenPath() string { return filepath.Join(d.RunDir, "taken.json") }

// configureMovers replaces the movers after a change of the configuration. If the addresses of a block have changed, its
// mover takes them again.
func (d *Director) configureMovers(now time.Time) {
	next := make(map[string]*mover)
	for _, v := range d.config.VRRP {
		if v.Move == nil || v.Priority == 0 {
			continue
		}
		m, checks := d.movers[v.Name], len(v.Move.Here) > 0
		if m == nil || !slices.Equal(m.block.Moved(), v.Moved()) || !slices.Equal(m.block.Move.Take, v.Move.Take) {
			m = &mover{}
		}
		if m.block = v; m.Checks != checks {
			m.Checks = checks
			if checks {
				m.Doubt(now)
			}
		}
		next[v.Name] = m
	}
	for name, m := range d.movers {
		if next[name] != m && m.Running != follow.None {
			m.stop()
		}
	}
	d.movers = next
}

// resumeMovers loads which addresses the previous director had taken before it died.
func (d *Director) resumeMovers(now time.Time) {
	d.setAsideDamaged("the programs that move the addresses of a cloud run again", statefile.Load(d.takenPath(), &d.taken))
	for name, before := range d.taken {
		if m := d.movers[name]; m != nil {
			if role := d.roleOf(&m.block); role.State == vrrp.Master && role.Since.Equal(before.Master) {
				m.Resume(before.At, now)
				m.epoch = role.Epoch
			}
		}
	}
}

// followWithAddresses starts the programs that are due, and interrupts those whose result is no longer wanted.
func (d *Director) followWithAddresses(now time.Time) {
	all := make(map[string]taken)
	for name, m := range d.movers {
		role := d.roleOf(&m.block)
		if !role.State.Holds() {
			m.successor = ""
		}
		goal := follow.Away
		switch {
		case role.State == vrrp.Master && m.successor != "":
			goal = follow.Kept
		case role.State == vrrp.Master, role.Arriving:
			goal = follow.Here
		}
		if m.Set(goal, now) {
			m.stop()
		}
		second := d.splitBrain.others[config.RouterName(name, m.block.Six())]
		contested := second != nil && !second.Since.IsZero()
		if role.State != vrrp.Master {
			m.epoch = time.Time{}
		} else if m.epoch.IsZero() {
			m.epoch = role.Epoch
		} else if !contested && role.Epoch.After(m.epoch) { // a second master has resigned, and may have taken the addresses
			m.epoch = role.Epoch
			m.Doubt(now)
		}
		if m.Reached() && role.State == vrrp.Master {
			all[name] = taken{m.Since, role.Since}
		}
		m.missing = since(m.missing, role.State == vrrp.Master && !m.Reached(), now)
		if contested && m.Reached() {
			continue // otherwise two masters would take the addresses from each other all the time
		}
		block := m.block
		d.act(&m.follower, now, func(ctx context.Context, action follow.Action) (string, bool) {
			return d.runMove(ctx, &block, action)
		}, func(before follow.Task, lost bool) {
			d.moverHappened(&m.Task, &before, addressList(block.Moved(), ", "), lost)
		})
	}
	d.saveTaken(all)
}

func (d *Director) saveTaken(all map[string]taken) {
	same := maps.EqualFunc(all, d.taken, func(a, b taken) bool { return a.At.Equal(b.At) && a.Master.Equal(b.Master) })
	if same || d.stopping { // only a director that follows a crash reads the file
		return
	}
	d.taken = all
	if err := saveOrRemove(d.takenPath(), len(all) > 0, all); err != nil {
		d.Log.Error("cannot save which addresses of a cloud are here", "error", err)
	}
}

// runMove runs one of the programs of [vrrp.move]. If the program fails, the result problem holds the reason. The result
// lost is true if a check finds that the addresses are no longer here.
func (d *Director) runMove(ctx context.Context, v *config.VRRP, action follow.Action) (problem string, lost bool) {
	ctx, cancel := context.WithTimeout(ctx, v.Move.Timeout)
	defer cancel()
	command := script.Command{Args: v.Move.Take, User: v.Move.User, OnlyErrors: true, Env: []string{
		"HALDIR_NAME=" + v.Name, "HALDIR_NODE=" + d.ownName(ctx), "HALDIR_INTERFACE=" + v.Interface, "HALDIR_ADDRESSES=" + addressList(v.Moved(), " "),
	}}
	if action == follow.Check {
		command.Args = v.Move.Here
	}
	got, err := d.RunProgram(ctx, command)
	reason := script.FirstLine(got.Output)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return strings.TrimSuffix(fmt.Sprintf("killed after %v: %s", v.Move.Timeout, reason), ": "), false
	case err != nil:
		return safetext.Line(err.Error(), peer.MaxReason), false
	case got.Signal != "":
		return cmp.Or(reason, "ended by a signal: "+got.Signal), false
	case got.Exit == 1 && action == follow.Check:
		return "", true
	case got.Exit != 0:
		return cmp.Or(reason, fmt.Sprintf("exit status %d", got.Exit)), false
	}
	return "", false
}

// addressList joins addresses.
func addressList(all []netip.Addr, separator string) string {
	return strings.Join(slicesx.Map(all, netip.Addr.String), separator)
}

// moverHappened reports the result of a program if that result is new.
func (d *Director) moverHappened(m, before *follow.Task, addresses string, lost bool) {
	e := journal.Event{Kind: journal.KindAddress, Subject: addresses, Reason: m.Problem}
	switch {
	case lost:
		e.To, e.Reason = "gone", "the cloud does not send it here any more"
	case m.Reached() && !before.Reached():
		e.To = "taken"
	case m.Problem == "" || m.Problem == before.Problem:
		return
	case m.Reached():
		e.To = "unknown whether it is here"
	default:
		e.To = "not taken"
	}
	d.Log.Info("address of a cloud", "addresses", addresses, "now", e.To, "reason", e.Reason)
	d.happened(e)
}

// movedNow returns the state of the addresses that clouds move, by the name of the block.
func (d *Director) movedNow() map[string]status.Moved {
	all := make(map[string]status.Moved, len(d.movers))
	for name, m := range d.movers {
		state := status.Moved{Here: m.Reached(), Since: m.Since, Problem: m.Problem, Asks: m.successor}
		if m.Running == follow.None {
			state.Again = m.Due
		}
		all[name] = state
	}
	return all
}

// arrived reports whether this node has the cloud addresses of each given block of which it is master.
func (d *Director) arrived(blocks ...string) bool {
	return !slices.ContainsFunc(blocks, func(name string) bool {
		m := d.movers[name]
		return m != nil && m.Goal() == follow.Here && !m.Reached()
	})
}
