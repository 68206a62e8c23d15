package healthcheck

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// directCheckTimeout is the timeout for the second check, which runs if a server does not answer at the VIP. It is less
// than abandonAfter.
const directCheckTimeout = 200 * time.Millisecond

// throughVIP wraps a Checker for targets with a Mark. If a server fails at the VIP, its own address is checked too. A
// server that answers only there lacks the VIP, or can't be reached through it.
func throughVIP(check Checker) Checker {
	return func(ctx context.Context, now time.Time, t Target) Result {
		r := check(ctx, now, t)
		switch r.Reason {
		case ReasonTimeout, ReasonRefused, ReasonUnreachable, ReasonReset, ReasonClosed:
			// The server has not answered, so its own address is worth a check.
		default:
			return r
		}
		if context.Cause(ctx) == context.Canceled {
			return r
		}

		direct := t
		direct.Address = t.Real
		direct.Real = t.Address
		direct.Mark = 0
		// The first check may have used up the time of ctx.
		directCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), directCheckTimeout)
		defer cancel()
		second := check(directCtx, now, direct)
		if second.Outcome != Pass {
			return r
		}

		r.Detail = fmt.Sprintf("%s for %s, but %s answers%s", r.Reason, t.Address, t.Real,
			phrase.Remedy("run haldir realserver verify there, "+
				"which checks the virtual address and the route of replies"))
		r.Reason = ReasonVIP
		return r
	}
}

// connect connects a "tcp" or "udp" socket to the target. If prepare is not nil, connect first calls it
// with the socket.
//
// With a Mark, connect marks the packets and sends them from the address that this host uses toward the real server.
// Otherwise the source would be the VIP, if this host has it. With a Source, connect sends the packets from that
// address or interface.
func connect(ctx context.Context, network string, t Target, prepare func(socket uintptr) error) (net.Conn, error) {
	d := &net.Dialer{KeepAlive: -1} // no keep-alive probes
	iface := ""
	source, err := netip.ParseAddr(t.Source)
	if err != nil { // the source is the name of an interface, or empty
		iface = t.Source
	}
	if t.Mark != 0 && !source.IsValid() {
		if source, err = sourceTo(t.Real); err != nil {
			return nil, err
		}
	}
	if source.IsValid() {
		d.LocalAddr = &net.TCPAddr{IP: source.AsSlice()}
		if network == "udp" {
			d.LocalAddr = &net.UDPAddr{IP: source.AsSlice()}
		}
	}

	d.Control = func(_, _ string, raw syscall.RawConn) error {
		var markErr, bindErr, prepareErr error
		controlErr := raw.Control(func(socket uintptr) {
			if t.Mark != 0 {
				markErr = markSocket(socket, t.Mark)
			}
			if t.Source != "" {
				bindErr = bindSocket(socket, iface)
			}
			if prepare != nil {
				prepareErr = prepare(socket)
			}
		})
		return cmp.Or(controlErr, markErr, bindErr, prepareErr)
	}
	// Dialer.DialTCP would bind the socket before it connects. Then a local port could not be used
	// for several servers at the same time.
	return d.DialContext(ctx, network, t.Address.String())
}

// sourceTo returns the source address that this host uses for packets to the given destination. It sends nothing.
func sourceTo(to netip.AddrPort) (netip.Addr, error) {
	conn, err := net.Dial("udp", to.String())
	if err != nil {
		return netip.Addr{}, err
	}
	defer conn.Close()
	local := conn.LocalAddr().(*net.UDPAddr).AddrPort()
	return local.Addr().Unmap(), nil
}
