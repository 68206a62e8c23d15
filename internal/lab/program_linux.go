package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// Program is a program in a namespace. It ends with the lab.
type Program struct {
	name  string
	Cmd   *exec.Cmd
	Ended chan struct{} // closed after err is set
	err   error
}

// Start starts argv in the namespace. The program's standard error is appended to the file at logPath. If the writer
// out is nil, standard output goes there too.
func (n *Namespace) Start(name, logPath string, argv []string, out io.Writer) (*Program, error) {
	file, err := os.OpenFile(logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, fmt.Errorf("opening the log of %s: %w", name, err)
	}
	defer func() { _ = file.Close() }()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout = out
	if out == nil {
		cmd.Stdout = file
	}
	cmd.Stderr = file
	// Use a separate process group, so that Ctrl-C reaches only the lab, which ends its programs
	// in order.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	p := &Program{name: name, Cmd: cmd, Ended: make(chan struct{})}
	if err := n.Do(cmd.Start); err != nil {
		return nil, fmt.Errorf("starting %s: %w", name, err)
	}
	go func() {
		p.err = cmd.Wait()
		close(p.Ended)
	}()
	return p, nil
}

// Running reports whether the program has started and not yet ended. p may be nil.
func (p *Program) Running() bool {
	if p == nil {
		return false
	}
	select {
	case <-p.Ended:
		return false
	default:
		return true
	}
}

// Signal sends sig. It returns no error if the process has ended.
func (p *Program) Signal(sig syscall.Signal) error {
	err := p.Cmd.Process.Signal(sig)
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("sending %s to %s: %w", sig, p.name, err)
	}
	return nil
}

// Wait waits for the end of the process and returns its error.
func (p *Program) Wait(ctx context.Context) error {
	select {
	case <-p.Ended:
		return p.err
	case <-ctx.Done():
		return fmt.Errorf("waiting for the end of %s: %w", p.name, context.Cause(ctx))
	}
}

// Run runs argv in ns until it ends. An error includes the program's output.
func Run(ctx context.Context, ns *Namespace, argv ...string) (string, error) {
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = &out, &out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	err := ns.Do(cmd.Start)
	if err == nil {
		err = cmd.Wait()
	}
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, bytes.TrimSpace(out.Bytes()))
	}
	return out.String(), err
}
