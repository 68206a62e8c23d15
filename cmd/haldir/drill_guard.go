package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill"
	"github.com/haldir-lb/haldir/internal/drill/history"
	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
)

// guardCommand is the hidden command that causes a fault and ends it.
const guardCommand = "internal-guard"

func newDrillGuard(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use: guardCommand, Short: "The process that causes a fault and ends it, started by haldir drill", Hidden: true,
		RunE: func(*cobra.Command, []string) error {
			signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP)
			ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, os.Interrupt)
			defer stop()
			go func() { // standard input ends when haldir drill does
				_, _ = io.Copy(io.Discard, os.Stdin)
				stop()
			}()
			return s.drillNode().Guard(ctx.Done(), supervisor.Attach(1))
		},
	}, s.addSocket, s.addStateDir)
}

// restoreCommand ends a fault whose drill was killed.
const restoreCommand = "restore"

func newDrillRestore(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use: restoreCommand, Short: "End the fault of a drill whose processes were killed",
		Long: `End the fault of a drill whose processes were all killed, and record that in its report.
Nothing happens if there is no such fault. haldir does the same whenever it starts.`,
		Example: "  haldir drill restore",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := privileged(); err != nil {
				return usage(err)
			}
			left, err := s.drillNode().Recover(cmd.Context())
			switch {
			case err != nil:
				return err
			case left.Fault == "":
				fmt.Fprintln(s.stdout, "no fault of a drill is left")
			default:
				fmt.Fprintf(s.stdout, "ended the fault of the drill %s of %s\n", left.Fault, left.Began.Local().Format(time.DateTime))
			}
			return nil
		},
	}, s.addSocket, s.addStateDir)
}

// recoverDrill starts a process that ends the fault of a killed drill. The current process cannot end the fault itself,
// because that might require the director, which has not started yet.
func (s *settings) recoverDrill() error {
	left, err := history.Underway(s.runDir)
	if err != nil || left == nil || !left.Abandoned {
		return err
	}
	p, err := supervisor.Detach(running, []string{"drill", restoreCommand, "--run-dir", s.runDir, "--state-dir", s.stateDir})
	if err != nil {
		return err
	}
	return errors.Join(p.Hold.Close(), p.Output.Close())
}

// startGuard starts the process that causes the fault and ends it.
func (s *settings) startGuard(lock *os.File) (*supervisor.Detached, error) {
	args := []string{"drill", guardCommand, "--run-dir", s.runDir, "--state-dir", s.stateDir}
	if s.socket != "" {
		args = append(args, "--socket", s.socket)
	}
	return supervisor.Detach(running, args, lock)
}

func (s *settings) drillNode() *drill.Node {
	return &drill.Node{Client: s.client(), RunDir: s.runDir, StateDir: s.stateDir}
}

// arrivalBound is how long an unattended drill waits for its probe.
const arrivalBound = time.Minute

// awaitProbe waits until a probe on another machine connects.
func (s *settings) awaitProbe(ctx context.Context, status api.Status, bounded bool) (*probe.Door, error) {
	key, err := s.drillKey()
	if err != nil {
		return nil, err
	}
	listener, err := net.Listen("tcp", ":"+strconv.Itoa(probe.Port))
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("another drill is running on this node: wait until it ends (TCP port %d is in use)", probe.Port)
	}
	if err != nil {
		return nil, fmt.Errorf("waiting for a probe: %w", err)
	}
	door, err := probe.Open(listener, key)
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	sending, _ := slicesx.Find(status.Routers, func(r api.RouterStatus) bool { return r.Source != "" })
	runDir := "" // a probe on the other director needs this to ask its daemon which addresses that node might take over
	if s.runDir != defaultRunDir {
		runDir = " --run-dir " + s.runDir
	}
	fmt.Fprintf(s.stderr, "\nStart the probe on a client machine, or on the other director if you have none:\n\n    haldir drill probe %s --key %s%s\n\n", cmp.Or(sending.Source, "ADDRESS"), key, runDir)
	if bounded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, arrivalBound, fmt.Errorf("no probe connected within %v", arrivalBound))
		defer cancel()
	}
	node, err := door.Arrived(ctx)
	if err != nil {
		return nil, errors.Join(err, door.Close())
	}
	fmt.Fprintf(s.stderr, "The probe on %s has connected.\n", node)
	return door, nil
}

// drillKey returns the key of this node's drills. The first drill creates the key. It never changes, so
// that a probe can wait for unattended drills.
func (s *settings) drillKey() (probe.Key, error) {
	path := filepath.Join(s.stateDir, "drill.key")
	text, err := statefile.Read(path, statefile.ReadBound)
	if err == nil {
		return probe.ParseKey(string(text))
	}
	key := probe.NewKey()
	return key, statefile.Write(path, func(w io.Writer) error { _, err := fmt.Fprintln(w, key); return err })
}
