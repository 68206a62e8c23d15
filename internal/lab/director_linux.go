package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// ErrRunning and ErrNotRunning mean that a node's program already runs, or does not run.
var (
	ErrRunning    = errors.New("already running")
	ErrNotRunning = errors.New("not running")
)

// StartDirector starts "haldir run" on the node.
func (n *Node) StartDirector() error {
	if n.Director.Running() {
		return fmt.Errorf("starting the director of %s: %w", n.Name, ErrRunning)
	}
	argv := []string{
		n.program(), "run",
		"--uptime", "1h", // the test VM's kernel may have just booted
		"-c", cmp.Or(n.ConfigPath, n.cluster.ConfigPath),
		"--run-dir", n.RunDir(),
		"--state-dir", n.StateDir(),
	}
	p, err := n.NS.Start("haldir run on "+n.Name, n.LogPath("haldir"), argv, nil)
	if err != nil {
		return err
	}
	n.Director = p
	return nil
}

// Running reports whether the node's supervisor is running.
func (n *Node) Running() bool { return n.Director.Running() }

// StopDirector stops haldir on the node as an operator would, and waits until it has exited.
func (n *Node) StopDirector(ctx context.Context) error {
	if !n.Director.Running() {
		return fmt.Errorf("stopping the director of %s: %w", n.Name, ErrNotRunning)
	}
	if err := n.Director.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return n.Director.Wait(ctx)
}

// Status returns the status of the node.
func (n *Node) Status(ctx context.Context) (api.Status, error) {
	socket := filepath.Join(n.RunDir(), api.SocketName)
	status, err := api.NewClient(socket).Status(ctx)
	if err != nil {
		return status, fmt.Errorf("%s: %w", n.Name, err)
	}
	return status, nil
}

// Processes returns the PIDs of the node's running processes by role, from /proc.
func (n *Node) Processes() (map[supervisor.Role]int, error) {
	found := map[supervisor.Role]int{}
	if !n.Director.Running() {
		return found, nil
	}
	supervisorPID := n.Director.Cmd.Process.Pid
	found[supervisor.Supervisor] = supervisorPID
	children, err := childrenOf(supervisorPID)
	if err != nil {
		return nil, err
	}
	for _, pid := range children {
		// The command line of a child shows its role: "haldir internal-speaker".
		cmdline, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
		args := strings.Split(string(cmdline), "\x00")
		for _, role := range EveryRole {
			if slices.Contains(args, "internal-"+string(role)) {
				found[role] = pid
			}
		}
	}
	return found, nil
}
