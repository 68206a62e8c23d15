package ipvsnl

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/mdlayher/netlink"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// Info describes the kernel's IPVS.
type Info struct {
	Version       string // e.g. "1.2.1"
	ConnTableSize uint32 // number of hash buckets of the connection table
}

// Info reads the version and the size of the connection table.
func (h *Handle) Info(ctx context.Context) (Info, error) {
	var info Info
	err := h.get(ctx, "reading the ipvs version", cmdGetInfo, func(typ uint16, v value) (err error) {
		switch typ {
		case infoVersion:
			var n uint32
			err = v.u32(&n)
			major := uint8(n >> 16)
			minor := uint8(n >> 8)
			patch := uint8(n)
			info.Version = fmt.Sprintf("%d.%d.%d", major, minor, patch)
		case infoConnTabSize:
			err = v.u32(&info.ConnTableSize)
		}
		return err
	})
	return info, err
}

// Timeouts implements ipvsctl.TimeoutHandle.
func (h *Handle) Timeouts(ctx context.Context) (ipvsctl.Timeouts, error) {
	var t ipvsctl.Timeouts
	err := h.get(ctx, "reading the ipvs timeouts", cmdGetConfig, func(typ uint16, v value) error {
		field := timeoutFields(&t)[typ]
		if field == nil {
			return nil
		}
		var seconds uint32
		err := v.u32(&seconds)
		*field = time.Duration(seconds) * time.Second
		return err
	})
	return t, err
}

// timeoutFields returns the fields of t by attribute.
func timeoutFields(t *ipvsctl.Timeouts) map[uint16]*time.Duration {
	return map[uint16]*time.Duration{
		attrTimeoutTCP:    &t.TCP,
		attrTimeoutTCPFin: &t.TCPFin,
		attrTimeoutUDP:    &t.UDP,
	}
}

// SetTimeouts implements ipvsctl.TimeoutHandle. The timeouts must be whole seconds from 1 s to 31 days. An open
// connection gets the new timeout with its next packet.
func (h *Handle) SetTimeouts(ctx context.Context, t ipvsctl.Timeouts) error {
	const maxTimeout = 31 * 24 * time.Hour
	b := newRequest(cmdSetConfig)
	fields := timeoutFields(&t)
	for typ := uint16(attrTimeoutTCP); typ <= attrTimeoutUDP; typ++ {
		d := *fields[typ]
		inRange := d >= 0 && d <= maxTimeout
		wholeSeconds := d%time.Second == 0
		if !inRange || !wholeSeconds {
			return fmt.Errorf("setting the ipvs timeouts: %v is not a number of whole seconds up to 31 days: %w",
				d, ipvsctl.ErrRange)
		}
		if d != 0 {
			b.u32(typ, uint32(d/time.Second))
		}
	}
	return h.transact(ctx, func(l *link) error {
		_, err := l.ask(ctx, netlink.Acknowledge, b)
		return explain("setting the ipvs timeouts", err)
	})
}

// Zero resets the counters of a service and its destinations, except for the numbers of open connections. It fails
// with ipvsctl.ErrNoService if the service does not exist.
func (h *Handle) Zero(ctx context.Context, key ipvsctl.ServiceKey) error {
	op := ipvsctl.Op{Service: ipvsctl.Service{Key: key}}
	if err := checkEncodable(&op, keyOnly); err != nil {
		return err
	}
	b := newRequest(cmdZero)
	b.service(&op.Service, keyOnly)
	return h.transact(ctx, func(l *link) error {
		_, err := l.ask(ctx, netlink.Acknowledge, b)
		if errnoOf(err) == syscall.ESRCH {
			return fmt.Errorf("zeroing service %v: %w", key, newKernelError(ipvsctl.ErrNoService, err, ""))
		}
		return explain(fmt.Sprintf("zeroing service %v", key), err)
	})
}

// get sends a request, and calls the function visit with each top-level attribute of the reply.
func (h *Handle) get(ctx context.Context, doing string, cmd uint8, visit func(uint16, value) error) error {
	return h.transact(ctx, func(l *link) error {
		answers, err := l.ask(ctx, 0, newRequest(cmd))
		if err != nil {
			return explain(doing, err)
		}
		if len(answers) != 1 || len(answers[0].Data) < genlHeaderLength {
			return fmt.Errorf("%s: %w", doing, errTruncated)
		}
		topLevel := attributes(answers[0].Data[genlHeaderLength:])
		return topLevel.each("message", visit)
	})
}
