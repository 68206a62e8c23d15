// Package daemon contains the main functions of a node's four processes, and wires them to the real host. The logic
// itself is in the subpackages and in package supervisor, which get the kernel, the network and the config passed in so
// that tests can replace them.
//
// "haldir run" calls [Daemon.Supervise]. The supervisor starts the same binary three more times, with the hidden
// commands from [RoleCommand], and restarts any child that dies or hangs:
//
//   - [Daemon.RunSpeaker] sends and receives VRRP adverts.
//   - [Daemon.RunChecker] runs the health checks.
//   - [Daemon.RunDirector] does everything else, including loading the config and adding and removing the VIPs.
//
// A role in this package is one of those processes, not a VRRP state.
//
// The package also handles both ends of an upgrade, in which the running haldir asks the newly installed binary whether
// it can take over ([Daemon.CanTakeOver]) and [JudgeUpgrade] reports the result. [Daemon.Cleanup] restores the host
// after a crash.
//
// docs/decisions/supervisor.md explains the design.
package daemon

import (
	"io"

	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// Daemon holds the paths and the log that a haldir process is started with. Its methods are the main functions of the
// supervisor and its children.
type Daemon struct {
	Config           source.File
	RunDir, StateDir string
	// Release is the version of this binary.
	Release string
	// Stdout and Stderr are passed on to the child processes. This process writes to Log instead.
	Stdout, Stderr io.Writer
	Log            Log
}

// RefusedError wraps the reason why haldir refused to start, such as a mistake in the config. It means that nothing on
// the host was changed.
type RefusedError struct{ Err error }

func (e RefusedError) Error() string { return e.Err.Error() }
func (e RefusedError) Unwrap() error { return e.Err }

// RoleCommand returns the hidden haldir subcommand that runs the speaker, the director or the checker.
func RoleCommand(role supervisor.Role) string { return "internal-" + string(role) }

// SuccessorCommand is the hidden subcommand that calls Daemon.CanTakeOver. Before an upgrade, the running haldir starts
// the new binary with it to check that the new version can take over.
const SuccessorCommand = "internal-successor"

// RestoreCommand is the subcommand of "haldir drill" that undoes a fault left behind by a drill that was killed.
const RestoreCommand = "restore"
