// Package resource makes things outside the kernel follow the role of a virtual router, such as the addresses of a
// cloud and systemd units. It also decides what has to happen before this node gives up a role.
//
// The Set is a state machine: it has no goroutine, clock or file. A Driver knows one kind of resource, and does the
// work.
package resource

import (
	"context"
	"errors"
	"time"

	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
)

// Driver handles one kind of resource.
type Driver interface {
	// Describe returns the resource of this kind that a block has, if any. It must be a pure function.
	Describe(block *config.VRRP) (Spec, bool)
	// Leftover returns a block with only those exclusive resources of an old block that the next configuration does
	// not have, if there are any. They are then stopped. It must be a pure function.
	Leftover(old config.VRRP, next *config.Config) (config.VRRP, bool)
	// Run does a job. It may block until ctx ends.
	Run(ctx context.Context, j Job) error
	// Report logs the outcome of a job, and returns the events for the journal. It must not block.
	Report(j Job, o Outcome) []journal.Event
}

// Mode is how a resource gets from one master to the next.
type Mode uint8

// The modes.
const (
	// Pulled is for a resource that is in one place by its nature, like the address of a cloud. The successor takes
	// it before the master resigns, and the master has nothing to release.
	Pulled Mode = iota
	// Exclusive is for a resource that must not be on two nodes, like a unit. It starts only after it has stopped on
	// the old master. It stops while that master still has the addresses.
	Exclusive
)

// Spec describes a resource.
type Spec struct {
	Mode Mode
	// Name is what messages call the resource.
	Name string
	// Settings is anything else that identifies it. If Name or Settings change, it is another resource, which is
	// acquired anew.
	Settings string
	// Checks is true if the driver can do the action Check. It is repeated every Interval; zero means a minute.
	Checks   bool
	Interval time.Duration
	// Probation is how long the resource must stay after it was acquired. If it is lost earlier, that attempt counts
	// as failed.
	Probation time.Duration
}

// Job is an action that a driver has to do.
type Job struct {
	ID     uint64
	Driver Driver
	Spec   Spec
	Block  config.VRRP
	Node   string // the name of this node
	Action Action // Apply or Check
	Goal   Goal
	// Fresh is true if the resource was acquired less than Spec.Probation ago.
	Fresh bool
}

// Lost is the error of a Check that finds that its goal is no longer reached. Any other error means that this is
// unknown.
type Lost string

func (l Lost) Error() string { return string(l) }

// Fault adds to the error of a job which part of the resource it concerns.
type Fault struct {
	Err     error
	Part    string // such as the name of a unit
	Stopped bool   // an operator has stopped the part, which has not failed
}

func (f Fault) Error() string { return f.Err.Error() }
func (f Fault) Unwrap() error { return f.Err }

func isLost(err error) bool {
	_, lost := errors.AsType[Lost](err)
	return lost
}

// Outcome is what a job has changed.
type Outcome struct {
	// Had and Has are true if this node had the resource before the job, and has it now.
	Had, Has bool
	Lost     error // why the goal is no longer reached, or nil
	// Problem is why the job failed, or empty. Repeated is true if the job before it failed in the same way.
	Problem  string
	Repeated bool
}
