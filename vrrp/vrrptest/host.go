package vrrptest

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/vrrp"
)

// queueLen is how many received datagrams a port can hold.
const queueLen = 512

// vridStart is the offset of the VRID in a message.
const vridStart = 1

// Host is a simulated machine with one interface on a [LAN]. It implements [vrrp.Network], so you can pass it to
// [vrrp.NewSpeaker]. Its other methods inject faults and inspect its ports.
type Host struct {
	lan       *LAN
	name      string
	ifname    string
	up        bool                 // the cable is connected, see SetCable
	gone      bool                 // the interface was removed, see SetExists
	sendError error                // see FailSends
	failTo    map[netip.Addr]error // by destination: the error of sending there
	recvError error                // see FailReceives
	starved   bool                 // Wait does not return, see Starve
	slept     time.Duration        // the sum of all suspensions, see Sleep
	addresses []netip.Addr
	pending   []netip.Addr // the addresses that cannot be sent from yet, see SetPending
	ports     []*port
}

// SetAddresses replaces the addresses of the interface.
func (h *Host) SetAddresses(addresses ...netip.Addr) {
	h.lan.locked(func() { h.addresses = addresses })
}

// SetPending replaces the addresses that the interface can't send from yet, as if the kernel were still checking them
// for duplicates; see [vrrp.ErrSourcePending].
func (h *Host) SetPending(addresses ...netip.Addr) {
	h.lan.locked(func() { h.pending = addresses })
}

// SetExists removes the interface or creates it again. As on Linux, ports that were open when it was removed stay
// unusable.
func (h *Host) SetExists(exists bool) {
	h.lan.mu.Lock()
	defer h.lan.mu.Unlock()
	h.gone = !exists
	if !exists {
		for _, p := range h.ports {
			p.stale = true
		}
		h.ports = nil
	}
}

// SetCable plugs the host's cable in or pulls it out. While it's out, nothing is sent or received, but no call fails.
func (h *Host) SetCable(in bool) {
	h.lan.locked(func() { h.up = in })
}

// FailSends makes every Send and SendTo on the host's ports fail with err, until it's called again with nil.
func (h *Host) FailSends(err error) {
	h.lan.locked(func() { h.sendError = err })
}

// FailSendsTo makes every message to one destination fail with err, until it is called with nil.
func (h *Host) FailSendsTo(destination netip.Addr, err error) {
	h.lan.locked(func() { h.failTo[destination] = err })
}

// FailReceives makes Wait return and every Receive fail with err on the host's ports, until it's called again with nil.
func (h *Host) FailReceives(err error) {
	h.changeWait(func() { h.recvError = err })
}

// Starve, while on, keeps Wait on the host's ports from returning for received datagrams, as if the waiting goroutine
// got no CPU time.
func (h *Host) Starve(on bool) {
	h.changeWait(func() { h.starved = on })
}

// changeWait calls change while holding the lock, and then wakes all calls of Wait.
func (h *Host) changeWait(change func()) {
	h.lan.mu.Lock()
	defer h.lan.mu.Unlock()
	change()
	for _, p := range h.ports {
		syncx.Wake(p.ready)
	}
}

// OpenPorts returns the number of open ports.
func (h *Host) OpenPorts() (n int) {
	h.lan.locked(func() { n = len(h.ports) })
	return n
}

// Listening returns the number of open ports whose filter lets the given VRID through.
func (h *Host) Listening(vrid uint8) int {
	h.lan.mu.Lock()
	defer h.lan.mu.Unlock()
	listening := slicesx.Filter(h.ports, func(p *port) bool { return p.vrids.Has(vrid) })
	return len(listening)
}

// Open implements vrrp.Network.
func (h *Host) Open(ifname string) (vrrp.Port, error) { return h.open(ifname, vrrp.IPv4) }

// Open6 implements vrrp.Network.
func (h *Host) Open6(ifname string) (vrrp.Port, error) { return h.open(ifname, vrrp.IPv6) }

// Timer implements vrrp.Network.
func (h *Host) Timer() vrrp.Timer { return timer{Timer: vrrp.NewTimer(), host: h} }

// timer is a Go runtime timer that reports the suspensions simulated with Host.Sleep.
type timer struct {
	vrrp.Timer
	host *Host
}

func (t timer) Slept() time.Duration {
	t.host.lan.mu.Lock()
	defer t.host.lan.mu.Unlock()
	return t.host.slept
}

// Sleep makes the host's timer report a suspension of length d that has just ended. No time
// passes.
func (h *Host) Sleep(d time.Duration) {
	h.lan.locked(func() { h.slept += d })
}

func (h *Host) open(ifname string, family vrrp.Family) (vrrp.Port, error) {
	h.lan.mu.Lock()
	defer h.lan.mu.Unlock()
	if h.gone || ifname != h.ifname {
		return nil, fmt.Errorf("opening %s: no such interface", ifname)
	}
	p := &port{
		host:   h,
		family: family,
		ready:  make(chan struct{}, 1),
		closed: make(chan struct{}),
		slots:  make([]vrrp.Datagram, queueLen),
	}
	for i := range p.vrids {
		p.vrids[i] = math.MaxUint32 // all VRIDs
	}
	h.ports = append(h.ports, p)
	return p, nil
}

// deliver queues a datagram on each of the host's ports of the same family, unless the cable is out. The caller must
// hold the LAN's lock.
func (h *Host) deliver(d *vrrp.Datagram) {
	if !h.up {
		return
	}
	for _, p := range h.ports {
		if p.family == vrrp.FamilyOf(d.Destination) {
			p.enqueue(d)
		}
	}
}

// port implements vrrp.Port. The LAN's lock guards its fields.
type port struct {
	host   *Host
	family vrrp.Family
	ready  chan struct{} // capacity 1: wakes Wait
	closed chan struct{}
	stale  bool       // the interface was removed
	ended  bool       // Close was called
	vrids  vrrp.VRIDs // the VRIDs to receive

	// slots is a ring buffer of queued datagrams, each with its bytes in its own Buffer. first is the index of the
	// oldest one, and used is how many there are.
	slots       []vrrp.Datagram
	first, used int
}

func (p *port) Source(rule vrrp.SourceRule) (netip.Addr, error) {
	l := p.host.lan
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.stale {
		return netip.Addr{}, fmt.Errorf("interface %s is gone", p.host.ifname)
	}
	usable := p.prefixes(p.host.addresses)
	source, err := rule.Choose(usable)
	if err != nil {
		pending := p.prefixes(p.host.pending)
		if _, pendingErr := rule.Choose(pending); pendingErr == nil {
			err = vrrp.ErrSourcePending
		}
		return source, fmt.Errorf("interface %s: %w", p.host.ifname, err)
	}
	return source, nil
}

// prefixes returns those of the addresses that belong to the port's family, as /32 or /128 prefixes.
func (p *port) prefixes(addresses []netip.Addr) (own []netip.Prefix) {
	for _, a := range addresses {
		if vrrp.FamilyOf(a) == p.family {
			own = append(own, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	return own
}

func (p *port) Send(source netip.Addr, messages [][]byte) (int, error) {
	return p.send(source, len(messages), func(i int) vrrp.Outgoing {
		return vrrp.Outgoing{Message: messages[i]}
	})
}

func (p *port) SendTo(source netip.Addr, messages []vrrp.Outgoing) (int, error) {
	return p.send(source, len(messages), func(i int) vrrp.Outgoing { return messages[i] })
}

// send implements Send and SendTo for n messages, which it gets by calling message with each index.
func (p *port) send(source netip.Addr, n int, message func(i int) vrrp.Outgoing) (int, error) {
	l := p.host.lan
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case p.ended:
		return 0, net.ErrClosed
	case p.stale:
		return 0, fmt.Errorf("sending on %s: no such interface", p.host.ifname)
	case p.host.sendError != nil:
		return 0, p.host.sendError
	}
	if !p.host.up {
		return n, nil
	}
	for i := range n {
		o := message(i)
		o.To = cmp.Or(o.To, p.family.Group())
		if err := p.host.failTo[o.To]; err != nil {
			return i, err
		}
		l.send(p.host, source, o)
	}
	return n, nil
}

func (p *port) Wait() error {
	for !p.readable() {
		select {
		case <-p.ready:
		case <-p.closed:
			return net.ErrClosed
		}
	}
	return nil
}

// readable reports whether Receive has datagrams or an error to return.
func (p *port) readable() bool {
	p.host.lan.mu.Lock()
	defer p.host.lan.mu.Unlock()
	if p.host.starved {
		return false
	}
	return p.used > 0 || p.host.recvError != nil
}

func (p *port) Listen(vrids vrrp.VRIDs) error {
	p.host.lan.locked(func() { p.vrids = vrids })
	return nil
}

func (p *port) Close() error {
	l := p.host.lan
	l.mu.Lock()
	defer l.mu.Unlock()
	if !p.ended {
		p.ended = true
		close(p.closed)
		p.host.ports = slices.DeleteFunc(p.host.ports, func(q *port) bool { return q == p })
	}
	return nil
}

// enqueue copies a datagram into the port's queue and wakes Wait. It drops the datagram if the queue is full or its
// VRID is filtered out.
func (p *port) enqueue(d *vrrp.Datagram) {
	vrid := uint8(0) // if the message is too short to have one
	if len(d.Payload) > vridStart {
		vrid = d.Payload[vridStart]
	}
	full := p.used == len(p.slots)
	if full || !p.vrids.Has(vrid) {
		return
	}
	next := (p.first + p.used) % len(p.slots)
	slot := &p.slots[next]
	buffer := append(slot.Buffer[:0], d.Payload...)
	*slot = *d
	slot.Buffer = buffer
	slot.Payload = buffer
	p.used++
	syncx.Wake(p.ready)
}

// Receive copies the queued datagrams into the given ones, as many as fit.
func (p *port) Receive(into []vrrp.Datagram) (int, error) {
	l := p.host.lan
	l.mu.Lock()
	defer l.mu.Unlock()
	if p.ended {
		return 0, net.ErrClosed
	}
	if p.host.recvError != nil {
		return 0, p.host.recvError
	}
	n := min(p.used, len(into))
	for i := range n {
		slot := &p.slots[p.first]
		buffer := into[i].Buffer
		length := copy(buffer, slot.Payload)
		into[i] = *slot
		into[i].Buffer = buffer
		into[i].Payload = buffer[:length]
		p.first = (p.first + 1) % len(p.slots)
		p.used--
	}
	return n, nil
}
