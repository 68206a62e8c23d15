// Command haldir turns two Linux machines into one highly available load balancer. On the directors it manages VRRP,
// virtual addresses, IPVS and health checks. On the real servers it manages loopback addresses and ARP settings.
//
// This package parses flags and connects the other packages. Only this package exits the process.
//
// Health checks accept certificates with a negative serial number, which old servers have. That setting is here and not
// in go.mod, where go install would ignore it.
//
//go:debug x509negativeserial=1
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/lab/guest"
)

// Exit statuses of every command.
const (
	exitDone    = 0
	exitProblem = 1 // the command found a problem, or failed
	exitUsage   = 2 // wrong usage or configuration; nothing was changed

	exitUnmeasured = 3 // a drill could not be measured
)

func main() {
	if status, handled := guest.Dispatch(); handled { // the init process of a lab's guest kernel
		os.Exit(status)
	}
	os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
}

// run executes one command line and returns its exit status.
func run(args []string, stdout, stderr io.Writer) int {
	root := newRoot(stdout, stderr)
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(context.Background())
	var status *statusError
	switch {
	case err == nil:
		return exitDone
	case errors.As(err, &status):
		if status.err != nil {
			fmt.Fprintln(stderr, status.err)
		}
		return status.code
	}
	fmt.Fprintf(stderr, "haldir: %v (see %s --help)\n", err, cmd.CommandPath())
	return exitUsage
}

// statusError ends a command with an exit status. Its error is printed, if there is one.
type statusError struct {
	code int
	err  error
}

func (e *statusError) Error() string {
	if e.err == nil {
		return fmt.Sprintf("exit status %d", e.code)
	}
	return e.err.Error()
}

func (e *statusError) Unwrap() error { return e.err }

// problem ends a command with status 1, unless err is nil or has a status already. It is applied to the result of every
// command. A missing permission is a usage error, because it reveals nothing about the host.
func problem(err error) error {
	switch _, decided := errors.AsType[*statusError](err); {
	case err == nil, decided:
		return err
	case errors.Is(err, fs.ErrPermission):
		return usage(err)
	}
	return &statusError{exitProblem, prefixed(err)}
}

// usage ends a command with status 2, or successfully if err is nil.
func usage(err error) error {
	if err == nil {
		return nil
	}
	return &statusError{exitUsage, prefixed(err)}
}

func usagef(format string, args ...any) error { return usage(fmt.Errorf(format, args...)) }

// outcome ends a command that has printed its result, with status 1 unless all is well.
func outcome(well bool) error {
	if well {
		return nil
	}
	return &statusError{code: exitProblem}
}

// interruptible returns a context that also ends when this process is interrupted or terminated.
func interruptible(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
}

// prefixed adds the name of the program to an error. For errors in a configuration, their count comes first and the
// errors last, because a log is read from its end.
func prefixed(err error) error {
	if wrong, ok := errors.AsType[config.Diagnostics](err); ok {
		return fmt.Errorf("haldir: %s in the configuration:\n%w", count(len(wrong), "error"), err)
	}
	return fmt.Errorf("haldir: %w", err)
}

// settings are the flags that several commands share.
type settings struct {
	config    string
	node      string
	runDir    string
	stateDir  string
	socket    string
	json      bool
	as        string // with --as: the part of the configuration that the candidate file will become; else empty
	candidate string
	director  bool // check the configuration as a director would
	stdout    io.Writer
	stderr    io.Writer
}

const (
	defaultConfig = "/etc/haldir/haldir.toml"
	defaultKey    = "/etc/haldir/" + secret.PairKey
	defaultRunDir = "/run/haldir"
)

func newRoot(stdout, stderr io.Writer) *cobra.Command {
	s := &settings{stdout: stdout, stderr: stderr}
	root := &cobra.Command{
		Use:           "haldir",
		Short:         "Highly available load balancing with VRRP, IPVS and health checks",
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       release(),
	}
	root.SetVersionTemplate("haldir {{.Version}}\n")
	root.SetOut(stdout)
	root.SetErr(stderr)
	root.AddCommand(
		newRun(s), newCheck(s), newReload(s), newRollback(s), newConfirm(s), newUpgrade(s), newStatus(s), newFailover(s), newFailback(s), newMaintenance(s), newPairing(s), newEvents(s), newDrill(s),
		newRealserver(s), newDoctor(s), newARP(s), newTrace(s), newCleanup(s), newImport(s), newLab(s), newVersion(s),
		newConnections(s), newZero(s), newSpeaker(s), newDirector(s), newChecker(s), newSuccessor(s),
	)
	root.AddCommand(newOrders(s)...)
	explain(root)
	root.SetFlagErrorFunc(explainFlag)
	return root
}

func (s *settings) addConfig(cmd *cobra.Command) {
	cmd.Flags().StringVarP(&s.config, "config", "c", defaultConfig, "configuration file; haldir.toml includes the files conf.d/*.toml next to it")
	if !strings.Contains(cmd.Use, " ") {
		s.takesFile(cmd)
	}
	cmd.Flags().StringVar(&s.node, "node", "", "name of this node (default: [node] name, or the short host name)")
}

func (s *settings) addRunDir(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.runDir, "run-dir", defaultRunDir, "directory for the API socket and runtime state")
}

func (s *settings) addStateDir(cmd *cobra.Command) {
	cmd.Flags().StringVar(&s.stateDir, "state-dir", statefile.DefaultDir, "directory for state that survives a reboot")
}

func (s *settings) addJSON(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&s.json, "json", false, "print JSON")
}
