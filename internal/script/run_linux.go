package script

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/capability"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
)

// start starts a program with the environment and the user of c.
func start(args []string, c Command, runAs account, output *os.File) (*exec.Cmd, error) {
	cmd := &exec.Cmd{
		Path:        args[0],
		Args:        args,
		Env:         append(runAs.env, c.Env...),
		Dir:         "/",
		Stdout:      output,
		Stderr:      output,
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	if c.OnlyErrors {
		cmd.Stdout = nil
	}
	isRoot := os.Geteuid() == 0
	otherUser := int(runAs.uid) != os.Geteuid()
	if isRoot || otherUser {
		cmd.SysProcAttr.Credential = &syscall.Credential{
			Uid:    runAs.uid,
			Gid:    runAs.gid,
			Groups: runAs.groups,
		}
	}
	startProgram := (*exec.Cmd).Start
	if otherUser {
		startProgram = startWithoutCapabilities
	}
	inheritsProtection := protection.suspend() != nil
	defer protection.resume()
	if err := startProgram(cmd); err != nil {
		userRefused := errors.Is(err, unix.EPERM) && cmd.SysProcAttr.Credential != nil
		if userRefused && !canChangeUser() {
			// The capability names come first, because a status shows only the beginning of an error.
			err = fmt.Errorf("requires CAP_SETUID and CAP_SETGID: %w", err)
		}
		return nil, err
	}
	if inheritsProtection { // the next best thing; if it fails too, the script runs anyway
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", cmd.Process.Pid), []byte("0"), 0)
	}
	return cmd, nil
}

// startWithoutCapabilities starts a program that inherits no capability. The kernel ensures that by itself only if
// the user changes from root to another one.
func startWithoutCapabilities(cmd *exec.Cmd) error {
	own, err := capability.Read()
	if err != nil {
		return err
	}
	if own.Inheritable == 0 {
		return cmd.Start()
	}
	own.Inheritable = 0
	osthread.Do(func() {
		err = capability.Write(own)
		if err == nil {
			err = cmd.Start()
		}
	})
	return err
}

// canChangeUser reports whether this process may start a program as another user. Even root needs
// the capabilities for that. If they cannot be read, it returns true.
func canChangeUser() bool {
	own, err := capability.Read()
	return err != nil || own.Effective.Has(unix.CAP_SETUID, unix.CAP_SETGID)
}

// Run runs a program until it ends. If ctx ends first, Run kills the program and returns the error of
// ctx. It also kills the rest of the process group, except as Command.KeepBackground describes. A process that has
// started its own session is not killed.
func Run(ctx context.Context, c Command) (Result, error) {
	if err := ctx.Err(); err != nil {
		return Result{}, err
	}
	if len(c.Args) == 0 {
		return Result{}, fmt.Errorf("%w: there is no command", ErrNotStarted)
	}
	runAs, err := lookUp(c.User)
	if err != nil {
		return Result{}, fmt.Errorf("%w: %w", ErrNotStarted, err)
	}

	output, err := newOutput()
	if err != nil {
		return Result{}, fmt.Errorf("%w: %w", ErrNotStarted, err)
	}
	defer output.close()
	cmd, err := start(c.Args, c, runAs, output.writer)
	if errors.Is(err, unix.ENOEXEC) {
		// The file does not begin with "#!". Shells run such a file as a script, too.
		withShell := append([]string{plainShell}, c.Args...)
		cmd, err = start(withShell, c, runAs, output.writer)
	}
	if err != nil {
		return Result{}, fmt.Errorf("%w: %w", ErrNotStarted, err)
	}

	group := cmd.Process.Pid // the program leads its own process group, which Kill addresses as -group
	killed := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(killed)
		_ = unix.Kill(-group, unix.SIGKILL)
	})
	// Wait for the program without reaping it, so that its process ID is not reused before the rest
	// of the group is killed.
	for {
		err := unix.Waitid(unix.P_PID, group, nil, unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			break
		}
	}
	killPrevented := stop()
	if !killPrevented { // ctx has ended
		<-killed
	}
	if !c.KeepBackground {
		_ = unix.Kill(-group, unix.SIGKILL)
	}
	// ProcessState holds the exit status. An error from Wait would only repeat it.
	_ = cmd.Wait()

	text, stillOpen := output.finish()
	if stillOpen && c.KeepBackground {
		output.discardRest()
	}
	result := Result{Exit: cmd.ProcessState.ExitCode(), Output: text}
	status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus)
	if ok && status.Signaled() {
		result.Signal = status.Signal().String()
	}
	return result, ctx.Err()
}
