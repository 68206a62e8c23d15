package acceptance

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

const (
	// flows is the number of UDP clients, so that each real server gets one.
	flows = 2
	// datagramTimeout is how long a UDP client waits for an answer.
	datagramTimeout = 2 * time.Second
)

// runFlow is a UDP client. It keeps its port to the end, also after a failure, and each datagram must be answered.
func (s *site) runFlow(ctx context.Context, id string, to netip.AddrPort) {
	conn, err := s.outside.Dial(net.Dialer{}, "udp", to.String())
	if err != nil {
		s.Error(err)
		return
	}
	defer conn.Close()
	server := ""
	answered := false
	for ctx.Err() == nil {
		began := s.recorder.now()
		// Each datagram counts as a connection, or one failure would excuse the flow for ever.
		e := judge.Exchange{Client: id, InFlow: answered, Opened: began, Since: began, Began: began}
		if answer, err := ask(conn); err == nil {
			server = answer
		} else {
			e.Err = essence(err)
		}
		answered = e.Err == ""
		e.Server = server
		e.Ended = s.recorder.now()
		s.recorder.with(func(record *judge.Record) { record.Exchanges = append(record.Exchanges, e) })
		_ = syncx.Sleep(ctx, s.pace())
	}
}

// ask sends a datagram, and waits for the answer.
func ask(conn net.Conn) (answer string, err error) {
	if err := conn.SetDeadline(time.Now().Add(datagramTimeout)); err != nil {
		return "", err
	}
	if _, err := conn.Write([]byte("?")); err != nil {
		return "", err
	}
	buffer := make([]byte, 100)
	n, err := conn.Read(buffer)
	return string(buffer[:n]), err
}
