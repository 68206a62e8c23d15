package supervisor

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// Conn is a Link over an inherited SOCK_SEQPACKET socket.
type Conn struct {
	socket    net.Conn
	out       *outbox
	in        chan Message
	closed    chan struct{} // closed when Close is called
	closeOnce sync.Once
	done      sync.WaitGroup // waits for the goroutines that read and write
	log       *slog.Logger
}

// readAhead is the number of messages that are read before the receiver takes them. When a master dies, a thousand can
// arrive at once. If the receiver takes them all together, it needs to update the host only once.
const readAhead = 1024

// NewConn starts a link over file, a connected SOCK_SEQPACKET socket, and closes the file. Close
// ends the link.
func NewConn(file *os.File, log *slog.Logger) (*Conn, error) {
	defer func() { _ = file.Close() }() // FileConn works on a duplicate
	socket, err := net.FileConn(file)
	if err != nil {
		return nil, fmt.Errorf("using descriptor %s as a link: %w", file.Name(), err)
	}
	return newConn(socket, make(chan Message, readAhead), log), nil
}

func newConn(socket net.Conn, in chan Message, log *slog.Logger) *Conn {
	c := &Conn{socket: socket, out: newOutbox(), in: in, closed: make(chan struct{}), log: log}
	c.done.Go(c.write)
	c.done.Go(c.read)
	return c
}

// Send queues a message; see Link.
func (c *Conn) Send(kind, key string, body any) error { return c.out.put(kind, key, body) }

// Receive returns the channel of messages; see Link.
func (c *Conn) Receive() <-chan Message { return c.in }

// Close ends the link and waits for its goroutines.
func (c *Conn) Close() error {
	var err error
	c.closeOnce.Do(func() {
		close(c.closed)
		c.out.close()
		err = c.socket.Close()
		c.done.Wait()
	})
	return err
}

// descriptor returns the descriptor of the socket, which is valid while the link is open.
func (c *Conn) descriptor() (fd descriptor, err error) {
	raw, err := c.socket.(syscall.Conn).SyscallConn() // a net.UnixConn
	if err != nil {
		return 0, err
	}
	err = raw.Control(func(open uintptr) { fd = descriptor(open) })
	return fd, err
}

func (c *Conn) write() {
	for number := uint32(1); ; number++ {
		data, ok := c.out.take()
		if !ok {
			return
		}
		err := fragments(number, data, func(record []byte) error {
			_, err := c.socket.Write(record)
			return err
		})
		if err != nil {
			c.logEnd("writing", err)
			return
		}
	}
}

func (c *Conn) read() {
	defer close(c.in)
	record := make([]byte, recordSize)
	var parts assembler
	for {
		n, err := c.socket.Read(record)
		if err != nil {
			c.logEnd("reading", err)
			return
		}
		data, ok := parts.add(record[:n])
		if !ok {
			continue
		}
		m, err := parseMessage(data)
		if err != nil {
			c.log.Warn("dropping a message that is not JSON", "error", err)
			continue
		}
		select {
		case c.in <- m:
		case <-c.closed:
			return
		}
	}
}

// logEnd logs why a link ended, unless this side ended it.
func (c *Conn) logEnd(what string, err error) {
	select {
	case <-c.closed: // the error is expected
	default:
		c.log.Warn("link to another process ended", "while", what, "error", err)
	}
}

// Pipe returns the two ends of a link inside one process, so that a test can run several roles. Messages are encoded as
// on a real link, but they are not read ahead. A real process loses the messages that it has read ahead when it dies.
// In a test these messages would reach its successor, which uses the same end.
func Pipe() (Link, Link) {
	a, b := net.Pipe() // keeps records separate, like a SOCK_SEQPACKET socket
	log := slog.New(slog.DiscardHandler)
	return newConn(a, make(chan Message), log), newConn(b, make(chan Message), log)
}

// descriptor is a file that the supervisor holds for its children, such as one end of a link. Zero means none. It is
// not an os.File, because the Go runtime polls such files, so each message between other processes would wake the
// supervisor.
type descriptor int

// file returns a duplicate for a process that is about to start.
func (d descriptor) file() (*os.File, error) {
	fd, err := unix.FcntlInt(uintptr(d), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("duplicating the end of a link: %w", os.NewSyscallError("dup", err))
	}
	return os.NewFile(uintptr(fd), "link"), nil
}

func (d descriptor) close() {
	if d != 0 {
		_ = syscall.Close(int(d))
	}
}
