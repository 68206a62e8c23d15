package script

import (
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// outputTimeout is how long Run waits for background processes that keep the output open.
const outputTimeout = 100 * time.Millisecond

// output is the pipe into which a program writes.
type output struct {
	reader, writer *os.File
	head           head       // the beginning of the output
	copied         chan error // receives the result of the goroutine that reads the pipe; nil means EOF
}

// newOutput creates the pipe, and begins to read from it.
func newOutput() (*output, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	o := &output{reader: reader, writer: writer, copied: make(chan error, 1)}
	go func() {
		_, err := io.Copy(&o.head, reader)
		o.copied <- err
	}()
	return o, nil
}

// finish returns the beginning of the output after the program has ended. It also reports whether another process
// still has the pipe open.
func (o *output) finish() (text []byte, stillOpen bool) {
	_ = o.writer.Close()
	_ = o.reader.SetReadDeadline(time.Now().Add(outputTimeout))
	err := <-o.copied
	stillOpen = err != nil // the deadline has ended the reading, not EOF
	return o.head.kept, stillOpen
}

// discardRest passes the pipe to cat, which ends with the last writer. Without a reader, SIGPIPE would end a background
// process at its next output. A goroutine could not read for long enough, because an upgrade replaces this process.
func (o *output) discardRest() {
	cat := &exec.Cmd{
		Path:        "/bin/cat",
		Stdin:       o.reader,
		Dir:         "/",
		Env:         []string{pathVariable},
		SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	if err := cat.Start(); err == nil {
		go func() { _ = cat.Wait() }()
	}
}

func (o *output) close() {
	_ = o.writer.Close()
	_ = o.reader.Close()
}
