package healthcheck

import (
	"bytes"
	"context"
	"errors"
	"net"
	"time"
)

// UDP sends one datagram and passes if the server replies.
type UDP struct {
	// Send is the datagram; it may be empty.
	Send Hex `json:"send_hex,omitempty"`
	// Expect must occur in the first 4 KiB of the first reply. If it is empty, any reply passes.
	Expect Hex `json:"expect_hex,omitempty"`
	// SilencePasses makes the check pass if no reply comes within the timeout. Then it fails only on
	// an ICMP error, such as that of a closed port.
	SilencePasses bool `json:"silence_passes,omitempty"`
}

// datagramLimit limits how many bytes of a UDP reply are read.
const datagramLimit = 4 << 10

func (s UDP) checker() (Checker, error) {
	const longestPayload = 65507 // 65535 bytes, less the headers of IPv4 and UDP
	if len(s.Send) > longestPayload {
		return nil, errors.New("send_hex is longer than a datagram can be")
	}
	return func(ctx context.Context, _ time.Time, t Target) Result {
		receive := func(conn net.Conn) Result { return s.receive(ctx, conn) }
		return overUDP(ctx, t, s.Send, receive)
	}, nil
}

func (s UDP) receive(ctx context.Context, conn net.Conn) Result {
	reply := make([]byte, datagramLimit)
	n, err := conn.Read(reply)
	switch {
	case err == nil && bytes.Contains(reply[:n], s.Expect):
		return Result{Outcome: Pass, Reason: ReasonAnswered}
	case err == nil:
		return failure(ReasonUnexpected, "got "+quoted(reply[:n]))
	}
	r := datagramResult(err)
	// Silence counts only after the whole timeout, and not if the check was canceled.
	silent := r.Reason == ReasonTimeout && errors.Is(ctx.Err(), context.DeadlineExceeded)
	if silent && s.SilencePasses {
		return Result{Outcome: Pass, Reason: ReasonNotRefused}
	}
	return r
}

// overUDP sends a datagram to the target and then calls receive. The socket receives only datagrams from the target,
// and ICMP errors about the sent datagram. All reading and writing stops when ctx ends.
func overUDP(ctx context.Context, t Target, datagram []byte, receive func(net.Conn) Result) Result {
	conn, err := connect(ctx, "udp", t, nil)
	if err != nil {
		return connectResult(err)
	}
	closeConn := closeWith(ctx, conn)
	defer closeConn()
	if _, err := conn.Write(datagram); err != nil {
		return datagramResult(err)
	}
	return receive(conn)
}

// datagramResult returns the result for an error while sending or receiving a datagram.
func datagramResult(err error) Result {
	r := connectResult(err)
	if r.Reason == ReasonTimeout {
		return failure(ReasonTimeout, "no reply") // a slow server looks the same as a silent machine
	}
	return r
}
