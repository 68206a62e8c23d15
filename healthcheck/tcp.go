package healthcheck

import (
	"context"
	"errors"
	"syscall"
	"time"
)

// TCP passes if the server's host accepts a connection. The server program does not see the connection. With Expect,
// the server must also send a certain text.
type TCP struct {
	// Send is sent after the connection is established.
	Send Hex `json:"send_hex,omitempty"`
	// Expect must occur in the first 64 KiB that the server sends. If it is empty, only the connection
	// counts.
	Expect Hex `json:"expect_hex,omitempty"`
}

func (s TCP) checker() (Checker, error) {
	switch {
	case len(s.Expect) == 0 && len(s.Send) == 0:
		return Handshake, nil
	case len(s.Expect) == 0:
		return nil, errors.New("send_hex without expect_hex: the reply would be ignored")
	}
	return overTCP(s.check), nil
}

// Handshake is the Checker for a TCP without options. It only tests whether the server's host accepts a connection,
// and the server program never sees it.
func Handshake(ctx context.Context, _ time.Time, t Target) Result {
	conn, err := connect(ctx, "tcp", t, closeOption(t, neverComplete))
	if err != nil {
		return connectResult(err)
	}
	_ = conn.Close()
	return Result{Outcome: Pass, Reason: ReasonConnected}
}

func (s TCP) check(_ context.Context, _ time.Time, t Target, conn *session) Result {
	const awaited = "the expected reply"
	if _, err := conn.Write(s.Send); err != nil {
		return exchangeResult(err, awaited)
	}
	got, err := readUntil(conn, contains(s.Expect))
	if err == nil {
		return Result{Outcome: Pass, Reason: ReasonAnswered}
	}
	r := exchangeResult(err, awaited)
	if len(got) > 0 {
		// A replica, such as that of Redis, sends a different reply and keeps the connection open.
		fromReplica := t.Leader && r.Reason == ReasonTimeout
		if r.Reason == ReasonClosed || fromReplica {
			r.Reason = ReasonUnexpected
		}
		r.Detail += ", got " + quoted(got)
	}
	return r
}

// dialResult is like connectResult, for checks that need more than a handshake.
func dialResult(err error) Result {
	if errors.Is(err, syscall.ECONNRESET) {
		return Result{Outcome: Fail, Reason: ReasonReset}
	}
	return connectResult(err)
}

// noPort begins the detail of a check that could not get a local port or address.
const noPort = "no free local port or address: "

// connectResult returns the result for a connection error.
func connectResult(err error) Result {
	switch {
	case errors.Is(err, errCannotCheck):
		return cannotCheck(err)
	case errors.Is(err, syscall.ECONNRESET):
		// The server accepted the connection and then reset it. (A reset without acceptance is ECONNREFUSED.) The check
		// misses such a reset if it has already closed the connection, so the reset must not change the outcome.
		return Result{Outcome: Pass, Reason: ReasonConnected, Detail: "then reset by the server"}
	case errors.Is(err, syscall.ECONNREFUSED):
		return Result{Outcome: Fail, Reason: ReasonRefused}
	case errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return silence(ReasonUnreachable, errnoText(err))
	case errors.Is(err, syscall.EACCES), errors.Is(err, syscall.EPERM):
		return failure(ReasonProhibited, errnoText(err))
	case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE), errors.Is(err, syscall.ENOBUFS),
		errors.Is(err, syscall.ENOMEM):
		return Result{Outcome: Inconclusive, Reason: ReasonResources, Detail: errnoText(err)}
	// Without a free port, TCP reports the first error, a socket with a source the second, and UDP the third.
	case errors.Is(err, syscall.EADDRNOTAVAIL), errors.Is(err, syscall.EADDRINUSE), errors.Is(err, syscall.EAGAIN):
		return Result{Outcome: Inconclusive, Reason: ReasonResources, Detail: noPort + errnoText(err)}
	case timedOut(err), errors.Is(err, syscall.ETIMEDOUT):
		return silence(ReasonTimeout, "")
	default:
		return failure(ReasonError, err.Error())
	}
}

// errnoText returns the error message of the system, without the addresses, which are known.
func errnoText(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	return err.Error()
}
