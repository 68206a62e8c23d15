// Package wire defines the messages between the host and the VM's init, which they exchange over the virtio-serial port
// with encoding/gob. The host sends one step at a time, and init answers with frames.
package wire

import (
	"fmt"
	"syscall"
	"time"
)

// MarkVariable is the environment variable with the release of the VM's kernel. It is set for every program in the VM.
// Init gets it from the kernel's command line.
const MarkVariable = "HALDIR_GUEST"

// ModulesVariable is the variable on the kernel's command line that lists further modules for init to load, separated
// by commas.
const ModulesVariable = "HALDIR_MODULES"

// Step is one of several programs in the same VM. It starts when the previous one has ended.
type Step struct {
	Name    string
	Args    []string      // Args[0] is a path in the VM, or a name in its PATH
	Env     []string      // KEY=value
	Dir     string        // working directory in the VM; default /
	Timeout time.Duration // 0 means no limit
	// Terminal, if not nil, makes both output streams one terminal. All output then arrives as standard output.
	Terminal *Terminal
}

// Terminal is the size of a terminal, in characters.
type Terminal struct{ Columns, Rows uint16 }

// Frame is a message from init. Besides the frames with output, init sends one frame when it has booted and loaded its
// modules, and one at the end of each step.
type Frame struct {
	Stdout, Stderr []byte        // of the running step
	Result         Result        // at the end of a step
	Clock          time.Duration // the VM's monotonic clock; not set in frames with output
}

// Result is the result of a step.
type Result struct {
	Name     string
	Status   int            // exit status, unless one of the next three fields is set
	Signal   syscall.Signal // the signal that ended it, or 0
	TimedOut bool           // ended after its Timeout, by SIGQUIT and then SIGKILL
	Problem  string         // the reason if it could not start
	Took     time.Duration
}

// ExitStatus returns the exit status that a shell or timeout(1) would return: that of the
// program, 128 + the signal, 124 after a timeout, or 127 if the program could not start.
func (r Result) ExitStatus() int {
	switch {
	case r.Problem != "":
		return 127
	case r.TimedOut:
		return 124
	case r.Signal != 0:
		return 128 + int(r.Signal)
	}
	return r.Status
}

// String describes how the step ended, such as "exit status 3".
func (r Result) String() string {
	switch {
	case r.Problem != "":
		return r.Problem
	case r.TimedOut:
		return fmt.Sprintf("timed out after %v", r.Took.Round(time.Millisecond))
	case r.Signal != 0:
		return fmt.Sprintf("ended by signal %d (%v)", int(r.Signal), r.Signal)
	}
	return fmt.Sprintf("exit status %d", r.Status)
}
