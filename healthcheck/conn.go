package healthcheck

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"time"
)

// readLimit is the maximum number of bytes that a check reads from a server.
const readLimit = 64 << 10

// overTCP returns a checker that connects to the target and then calls talk. All reading and writing on
// the connection ends with ctx.
func overTCP(talk func(ctx context.Context, now time.Time, t Target, conn *session) Result) Checker {
	return func(ctx context.Context, now time.Time, t Target) Result {
		conn, err := dial(ctx, t)
		if err != nil {
			return dialResult(err)
		}
		closeConn := closeWith(ctx, conn)
		defer closeConn()
		return talk(ctx, now, t, conn)
	}
}

// dial connects to the target.
func dial(ctx context.Context, t Target) (*session, error) {
	conn, err := connect(ctx, "tcp", t, closeOption(t, nil))
	if err != nil {
		return nil, err
	}
	return &session{TCPConn: conn.(*net.TCPConn), reset: t.Reset}, nil
}

// closeOption returns the function that prepares a TCP socket for the end of its connection. That is resetOnClose if
// t.Reset is set, and otherwise the parameter usual, which may be nil.
func closeOption(t Target, usual func(socket uintptr) error) func(socket uintptr) error {
	if t.Reset {
		return resetOnClose
	}
	return usual
}

// longAgo is a deadline that ends all reading and writing at once.
var longAgo = time.Unix(1, 0)

// closeWith ends all reading and writing on conn when ctx ends. The function that it returns closes conn.
func closeWith(ctx context.Context, conn net.Conn) (end func()) {
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(longAgo) })
	return func() {
		stop()
		_ = conn.Close()
	}
}

// exchangeResult returns the result for an error on an open connection. The parameter awaited names what the check
// waited for, such as "the banner".
func exchangeResult(err error, awaited string) Result {
	if alert := tlsAlert(err); alert != "" {
		return failure(ReasonTLS, alert)
	}
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return failure(ReasonClosed, "waiting for "+awaited)
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return failure(ReasonReset, "waiting for "+awaited)
	case timedOut(err), errors.Is(err, context.Canceled):
		return failure(ReasonTimeout, "connected, waiting for "+awaited)
	case errors.Is(err, errTooLong):
		return failure(ReasonTooLong, awaited+" is longer than a check reads")
	default:
		return failure(ReasonError, shorten(awaited+": "+err.Error()))
	}
}

// errTooLong is the error if a server sends more than readLimit bytes.
var errTooLong = errors.New("reply too long")

// readUntil reads until the callback enough accepts the data read so far, and returns that data. It fails
// with errTooLong after readLimit bytes.
func readUntil(r io.Reader, enough func([]byte) bool) ([]byte, error) {
	var got []byte
	buffer := make([]byte, 2048)
	for {
		n, err := r.Read(buffer)
		got = append(got, buffer[:n]...)
		switch {
		case n > 0 && enough(got):
			return got, nil
		case err != nil:
			return got, err
		case len(got) >= readLimit:
			return got, errTooLong
		}
	}
}

// contains returns a function for readUntil that reports whether the data contains the byte sequence part. It searches
// only the new data each time.
func contains(part []byte) func([]byte) bool {
	searched := 0
	return func(got []byte) bool {
		from := max(0, searched-len(part)) // a match may begin in the old data
		searched = len(got)
		return bytes.Contains(got[from:], part)
	}
}

// timedOut reports whether a network error is a timeout.
func timedOut(err error) bool {
	if netErr, ok := errors.AsType[net.Error](err); ok && netErr.Timeout() {
		return true
	}
	return errors.Is(err, context.DeadlineExceeded)
}
