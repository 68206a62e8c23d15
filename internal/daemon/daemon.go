// Package daemon starts the processes of a node: the supervisor, and its speaker, director and checker. It connects
// them to the real host, checks the program of an upgrade, and cleans up after a crash.
package daemon

import (
	"io"

	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// Daemon describes the daemon of this host. Its methods are the main functions of the processes.
type Daemon struct {
	Config           source.File
	RunDir, StateDir string
	// Release is the version of this program.
	Release string
	// Stdout and Stderr are for the children. This process uses Log.
	Stdout, Stderr io.Writer
	Log            Log
}

// RefusedError is the reason why a process did not start. Nothing was changed.
type RefusedError struct{ Err error }

func (e RefusedError) Error() string { return e.Err.Error() }
func (e RefusedError) Unwrap() error { return e.Err }

// RoleCommand returns the hidden command that runs a process of a role.
func RoleCommand(role supervisor.Role) string { return "internal-" + string(role) }

// SuccessorCommand is a hidden command. Before an upgrade, the running haldir starts the new program with this command,
// to check whether the new program can take over.
const SuccessorCommand = "internal-successor"

// RestoreCommand is the subcommand of haldir drill that ends a fault whose drill was killed.
const RestoreCommand = "restore"
