package supervisor

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
)

// Detached is a program that keeps running when its parent exits, the terminal closes, or the user presses Ctrl-C.
type Detached struct {
	// Hold is the write end of the program's standard input. The program reads EOF when this process dies.
	Hold io.Closer
	// Output reads what the program writes to the file that Attach returned.
	Output io.ReadCloser
}

// detachedOutput is the descriptor to which the detached program writes its output. The inherited files follow it.
const detachedOutput = 3

// Attach is called by the program that Detach started, with the number of files that it was given.
// It returns the file whose content the other process reads as Detached.Output. The programs that
// the caller starts do not inherit any of these files.
func Attach(files int) *os.File {
	lastFile := detachedOutput + files
	for fd := detachedOutput; fd <= lastFile; fd++ {
		syscall.CloseOnExec(fd)
	}
	return os.NewFile(detachedOutput, "output")
}

// Detach starts a program that inherits the files.
func Detach(path string, args []string, files ...*os.File) (*Detached, error) {
	input, hold, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("starting %s: %w", path, err)
	}
	output, write, err := os.Pipe()
	if err != nil {
		err = fmt.Errorf("starting %s: %w", path, err)
		return nil, errors.Join(err, input.Close(), hold.Close())
	}
	cmd := exec.Command(path, args...)
	cmd.Dir = "/"
	cmd.Stdin = input
	cmd.ExtraFiles = append([]*os.File{write}, files...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err = cmd.Start()
	_ = input.Close()
	_ = write.Close()
	if err != nil {
		err = fmt.Errorf("starting %s: %w", path, err)
		return nil, errors.Join(err, hold.Close(), output.Close())
	}
	go func() { _ = cmd.Wait() }() // the caller sees the end of the output
	return &Detached{Hold: hold, Output: output}, nil
}
