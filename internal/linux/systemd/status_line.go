package systemd

import (
	"cmp"
	"net"
	"syscall"

	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// maxStatus limits the text of a StatusLine, in bytes. systemd ignores a message of more than 4096.
const maxStatus = 1000

// StatusLine is the line that systemctl status shows for this service. It is not safe for concurrent use.
type StatusLine struct {
	Socket string // the value of NOTIFY_SOCKET; empty without systemd
	sent   string // the last message that the socket has accepted
}

// Show replaces the line, or removes it if the text is empty. It never waits. If systemd is not ready for the text, the
// next call tries again.
func (l *StatusLine) Show(text string) {
	message := "STATUS=" + safetext.Line(text, maxStatus)
	if l.Socket == "" || message == l.sent {
		return
	}
	if err := sendWithoutWaiting(l.Socket, message); err == nil {
		l.sent = message
	}
}

// sendWithoutWaiting fails if the queue of the socket is full, whereas SdNotify of go-systemd would block.
func sendWithoutWaiting(socket, message string) error {
	conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return err
	}
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var writeErr error
	err = raw.Control(func(fd uintptr) { _, writeErr = syscall.Write(int(fd), []byte(message)) })
	return cmp.Or(err, writeErr)
}
