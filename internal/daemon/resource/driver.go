// Package resource makes things outside the kernel follow the master role of a [[vrrp]] block. These "resources" come
// in two modes:
//
//   - A pulled resource, such as a cloud address, can only be in one place. The new master pulls it over, and the old
//     master has nothing to release.
//   - An exclusive resource, such as a systemd unit, could run on both nodes but must not. It has to stop on the old
//     master before it starts on the new one.
//
// A [Set] decides what to do. It's a state machine with no goroutines, clock or files of its own. The director's loop
// calls [Set.Advance], runs each returned [Job] in the background, and reports the result with [Set.Done]. A [Driver]
// does the actual work for one kind of resource; see the subpackages cloud and units. The nodes learn about each
// other's resources from their status messages, which [Set.Hear] reads.
//
// # Giving up the master role
//
// A master moves its resources before it resigns, in a phase called a "leave" (see [Leave]). In a handover or when
// haldir stops, the successor first takes the pulled resources, and then the exclusive ones stop on this node. A master
// that has become ineligible stops its exclusive resources right away.
package resource

import (
	"context"
	"errors"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
)

// Driver does the work for one kind of resource, such as systemd units or cloud addresses.
type Driver interface {
	// Describe returns the resource of this kind that a [[vrrp]] block configures, or false if there is none. It must
	// be a pure function.
	Describe(block *config.VRRP) (Spec, bool)
	// Leftover finds the exclusive resources of the block old that the config next no longer has, so that they can be
	// stopped. It returns a copy of old with only those resources, or false if there are none. It must be a pure
	// function.
	Leftover(old config.VRRP, next *config.Config) (config.VRRP, bool)
	// Run carries out a job. It may block until ctx is done.
	Run(ctx context.Context, j Job) error
	// Report logs the outcome of a finished job and returns any events for the journal. It must not block.
	Report(j Job, o Outcome) []journal.Event
}

// Mode says how a resource gets from one master to the next.
type Mode uint8

// The ways in which a resource can move between nodes.
const (
	// Pulled is for a resource that can only be in one place, such as a cloud address. The successor takes it before
	// the master resigns, and the master has nothing to release.
	Pulled Mode = iota
	// Exclusive is for a resource that must not run on two nodes, such as a systemd unit. It stops on the old master
	// while that node still holds the VIPs, and only then starts on the new one.
	Exclusive
)

// Spec is a Driver's description of one resource: what identifies it, how it moves and how it's monitored.
type Spec struct {
	Mode Mode
	// Name is how logs and error messages refer to the resource.
	Name string
	// Settings holds anything besides Name that identifies the resource. If a reload changes Name or Settings, the
	// result counts as a different resource and is acquired from scratch.
	Settings string
	// Checks is true if the driver supports the Check action, which is then repeated every Interval. An Interval of
	// zero means one minute.
	Checks   bool
	Interval time.Duration
	// Probation is how long this node must keep the resource after acquiring it for the attempt to count as a success.
	// If it's lost sooner, as when a unit exits right after starting, the attempt has failed.
	Probation time.Duration
}

// Job tells a Driver to acquire, release or check one resource.
type Job struct {
	// ID identifies the job in Work.Interrupt and Set.Done.
	ID     uint64
	Driver Driver
	Spec   Spec
	Block  config.VRRP
	Node   string // the name of this node
	Action Action // Apply or Check
	Goal   Goal
	// Fresh is true if this node acquired the resource less than Spec.Probation ago.
	Fresh bool
}

// Lost is the error that a Check returns when the resource is definitely not in the state that its Goal asks for, for
// example because a unit has failed. Any other error from a Check means that the state is unknown.
type Lost string

func (l Lost) Error() string { return string(l) }

// Fault wraps a job's error to say which part of the resource it's about.
type Fault struct {
	Err     error
	Part    string // such as the name of a unit
	Stopped bool   // the part hasn't failed; an operator stopped it
}

func (f Fault) Error() string { return f.Err.Error() }
func (f Fault) Unwrap() error { return f.Err }

// isLost reports whether err is or wraps a Lost error.
func isLost(err error) bool {
	_, lost := errors.AsType[Lost](err)
	return lost
}

// Outcome describes how a finished job changed a resource's state, for Driver.Report.
type Outcome struct {
	// Had is true if this node had the resource before the job, and Has if it has it afterward.
	Had, Has bool
	Lost     error // the job's error if it's a Lost error, otherwise nil
	// Problem is why the job failed, or empty if it didn't. Repeated is true if the previous job left the same Problem.
	Problem  string
	Repeated bool
}
