// Package cloud is the resource.Driver for VIPs that have to be moved through a cloud provider's API.
//
// It doesn't talk to any cloud itself. Instead, it runs the operator's two scripts from [vrrp.move]: "take" makes the
// cloud send a [[vrrp]] block's VIPs to this node, and the optional "here" checks whether it still does. Package
// resource decides when to run them.
package cloud

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// exitNotHere is the exit status with which the "here" script reports that the cloud sends the VIPs somewhere else.
const exitNotHere = 1

// Driver is the resource.Driver that runs the scripts in [vrrp.move].
type Driver struct {
	// RunProgram runs a script. It's script.RunSafe except in tests.
	RunProgram func(context.Context, script.Command) (script.Result, error)
	Log        *slog.Logger
}

// Describe implements resource.Driver. It describes all the VIPs that block moves through the cloud as a single
// resource, or returns false if block has no [vrrp.move]. The mode is resource.Pulled, which means that the new master
// takes the VIPs and the old master has nothing to release.
func (*Driver) Describe(block *config.VRRP) (resource.Spec, bool) {
	if block.Move == nil {
		return resource.Spec{}, false
	}
	return resource.Spec{
		Mode:     resource.Pulled,
		Name:     join(block.Moved(), ", "),
		Settings: strings.Join(block.Move.Take, "\x00"),
		Checks:   len(block.Move.Here) > 0,
	}, true
}

// Leftover implements resource.Driver. It never finds anything, because a cloud address that's removed from the config
// just stays where it is.
func (*Driver) Leftover(config.VRRP, *config.Config) (config.VRRP, bool) { return config.VRRP{}, false }

// Run implements resource.Driver. It runs the "take" script for an Apply and the "here" script for a Check, and kills
// the script if it exceeds the configured timeout.
func (d *Driver) Run(ctx context.Context, j resource.Job) error {
	v := &j.Block
	ctx, cancel := context.WithTimeout(ctx, v.Move.Timeout)
	defer cancel()
	command := script.Command{
		Args:       v.Move.Take,
		User:       v.Move.User,
		OnlyErrors: true,
		Env: []string{
			"HALDIR_NAME=" + v.Name,
			"HALDIR_NODE=" + j.Node,
			"HALDIR_INTERFACE=" + v.Interface,
			"HALDIR_ADDRESSES=" + join(v.Moved(), " "),
		},
	}
	if j.Action == resource.Check {
		command.Args = v.Move.Here
	}
	got, err := d.RunProgram(ctx, command)
	reason := script.FirstLine(got.Output)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		text := fmt.Sprintf("killed after %v: %s", v.Move.Timeout, reason)
		return errors.New(strings.TrimSuffix(text, ": ")) // the reason may be empty
	case err != nil:
		return err
	case got.Signal != "":
		status := "ended by a signal: " + got.Signal
		return errors.New(cmp.Or(reason, status))
	case got.Exit == exitNotHere && j.Action == resource.Check:
		return resource.Lost("the cloud does not send it here any more")
	case got.Exit != 0:
		status := fmt.Sprintf("exit status %d", got.Exit)
		return errors.New(cmp.Or(reason, status))
	}
	return nil
}

// Report implements resource.Driver. It logs and returns an event when the VIPs are taken or lost, and when a script
// fails in a new way.
func (d *Driver) Report(j resource.Job, o resource.Outcome) []journal.Event {
	e := journal.Event{Kind: journal.KindAddress, Subject: j.Spec.Name, Reason: o.Problem}
	switch {
	case o.Lost != nil:
		e.To = "gone"
		e.Reason = o.Lost.Error()
	case o.Has && !o.Had:
		e.To = "taken"
	case o.Problem == "" || o.Repeated:
		return nil
	case o.Has:
		e.To = "unknown whether it is here"
	default:
		e.To = "not taken"
	}
	if e.Reason == "" {
		d.Log.Info("address of a cloud", "address", e.Subject, "now", e.To)
	} else {
		d.Log.Warn("address of a cloud", "address", e.Subject, "now", e.To, "cause", e.Reason)
	}
	return []journal.Event{e}
}

func join(all []netip.Addr, separator string) string {
	return strings.Join(slicesx.Map(all, netip.Addr.String), separator)
}
