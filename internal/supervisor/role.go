package supervisor

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"syscall"
)

// Role names a process of a node.
type Role string

// The processes of a node. Supervisor is the parent of the others.
const (
	Supervisor Role = "supervisor"
	Speaker    Role = "speaker"
	Director   Role = "director"
	Checker    Role = "checker"
)

// childRoles are the roles that the supervisor starts.
var childRoles = []Role{Speaker, Director, Checker}

// firstDescriptor is the first descriptor that a child inherits: the lifeline, a pipe that reaches EOF when the
// supervisor dies. The child's links follow, in the order that the variable peers defines.
const firstDescriptor = 3

// peers lists the roles that each role has a link to.
var peers = map[Role][]Role{
	Speaker:  {Director},
	Director: {Supervisor, Speaker, Checker},
	Checker:  {Director},
}

// roleVariable holds the role of a child. A child checks it, so that it never mistakes unrelated descriptors for links.
const roleVariable = "HALDIR_ROLE"

// pulseVariable holds the descriptor of the Pulse, if there is one.
const pulseVariable = "HALDIR_PULSE"

// memoryVariable holds the descriptor of Inherited.Memory.
const memoryVariable = "HALDIR_MEMORY"

// ErrNotInherited is returned by Inherit in a process that no supervisor started in that role.
var ErrNotInherited = errors.New("this command is started by haldir run, not by hand")

// Inherited is what a child gets from its supervisor.
type Inherited struct {
	// Orphaned is closed when the supervisor is gone.
	Orphaned <-chan struct{}
	// Links maps each peer of the role to the link to that peer.
	Links map[Role]*Conn
	// Pulse records the heartbeats of the process; nil if the supervisor does not check them.
	Pulse *Pulse
	// Memory is an unnamed file in memory that the next director inherits as well. It is nil for the other roles, and
	// if the supervisor has no such file.
	Memory *os.File

	deposit int // the socket to which Deposit sends descriptors; 0 if there is none
}

// Inherit opens the descriptors that a child of role was started with.
func Inherit(role Role, log *slog.Logger) (*Inherited, error) {
	if os.Getenv(roleVariable) != string(role) {
		return nil, fmt.Errorf("inheriting the links of the %s process: %w", role, ErrNotInherited)
	}
	orphaned := make(chan struct{})
	in := &Inherited{
		Orphaned: orphaned,
		Links:    make(map[Role]*Conn),
		deposit:  inheritedFile(depositVariable),
	}
	const firstLink = firstDescriptor + 1 // after the lifeline
	for i, peer := range peers[role] {
		fd := uintptr(firstLink + i)
		name := fmt.Sprintf("%d (%s)", fd, peer)
		conn, err := NewConn(os.NewFile(fd, name), log)
		if err != nil {
			in.Close()
			return nil, fmt.Errorf("inheriting the link to the %s: %w", peer, err)
		}
		in.Links[peer] = conn
	}
	if fd := inheritedFile(pulseVariable); fd != 0 {
		var err error
		in.Pulse, err = mapPulse(fd)
		if err != nil {
			log.Warn("no heartbeats: a hang of this process will not be detected", "error", err)
		}
		_ = syscall.Close(fd)
	}
	if fd := inheritedFile(memoryVariable); fd != 0 {
		in.Memory = os.NewFile(uintptr(fd), "memory")
	}
	lifeline := os.NewFile(firstDescriptor, "lifeline")
	go func() {
		// Nothing is ever written to the lifeline, so the read returns when the supervisor is gone.
		_, _ = lifeline.Read(make([]byte, 1))
		close(orphaned)
	}()
	return in, nil
}

// inheritedFile returns the descriptor that an environment variable names, or 0 if there is none. The
// programs that this process starts do not inherit it.
func inheritedFile(variable string) int {
	fd, err := strconv.Atoi(os.Getenv(variable))
	if err != nil {
		return 0
	}
	syscall.CloseOnExec(fd)
	return fd
}

// Close closes the links.
func (in *Inherited) Close() {
	for _, l := range in.Links {
		_ = l.Close()
	}
}
