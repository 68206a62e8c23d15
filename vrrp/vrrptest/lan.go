// Package vrrptest is an in-memory network segment for VRRP: hosts whose ports
// exchange datagrams with delay, loss, duplication and partition.
//
// It works inside a testing/synctest bubble. Like a network card it never blocks, and drops
// datagrams when a queue is full.
package vrrptest

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// Frame is one datagram as it was sent.
type Frame struct {
	From        string // host
	At          time.Time
	Source      netip.Addr
	Destination netip.Addr
	Via         string // see vrrp.RouterConfig
	Message     []byte
}

// LAN is a network segment. Its methods may be called at any time, from any goroutine.
type LAN struct {
	mu         sync.Mutex // guards the following fields and the hosts
	hosts      []*Host
	delay      time.Duration
	lose       func(from, to string) bool
	loseFamily func(from, to string, family vrrp.Family) bool
	copies     int
	loopback   bool
	partition  [][]string
	tap        func(Frame)
}

// NewLAN returns a segment without hosts. It delivers every datagram at once.
func NewLAN() *LAN { return &LAN{copies: 1} }

// Host adds a host with one interface, which is up and has the given addresses.
func (l *LAN) Host(name, ifname string, addresses ...netip.Addr) *Host {
	h := &Host{
		lan:       l,
		name:      name,
		ifname:    ifname,
		up:        true,
		addresses: addresses,
		failTo:    map[netip.Addr]error{},
	}
	l.locked(func() { l.hosts = append(l.hosts, h) })
	return h
}

// locked calls change while holding the lock.
func (l *LAN) locked(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
}

// SetDelay delays all later datagrams.
func (l *LAN) SetDelay(d time.Duration) {
	l.locked(func() { l.delay = d })
}

// SetLoss drops later datagrams for which the function lose returns true. The function is called for each datagram
// and receiver. If it is nil, no datagrams are dropped.
func (l *LAN) SetLoss(lose func(from, to string) bool) {
	l.locked(func() { l.lose = lose })
}

// SetFamilyLoss is like SetLoss, with the family as an argument. Both loss functions can be set at the same time.
func (l *LAN) SetFamilyLoss(lose func(from, to string, family vrrp.Family) bool) {
	l.locked(func() { l.loseFamily = lose })
}

// SetCopies delivers each later datagram n times.
func (l *LAN) SetCopies(n int) {
	l.locked(func() { l.copies = n })
}

// SetLoopback makes hosts receive their own datagrams.
func (l *LAN) SetLoopback(on bool) {
	l.locked(func() { l.loopback = on })
}

// Partition splits the segment into groups of hosts. A host without a group reaches no other.
func (l *LAN) Partition(groups ...[]string) {
	l.locked(func() { l.partition = groups })
}

// Heal ends a partition.
func (l *LAN) Heal() { l.Partition() }

// Tap calls fn for every datagram sent, even if it is not delivered. fn must not call methods of
// the LAN or its hosts.
func (l *LAN) Tap(fn func(Frame)) {
	l.locked(func() { l.tap = fn })
}

// Inject delivers a datagram with any content to all hosts at once.
func (l *LAN) Inject(d vrrp.Datagram) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range l.hosts {
		h.deliver(&d)
	}
}

// send delivers a message to its receivers; the caller holds the lock.
func (l *LAN) send(from *Host, source netip.Addr, o vrrp.Outgoing) {
	destination := o.To
	message := o.Message
	if l.tap != nil {
		l.tap(Frame{
			From:        from.name,
			At:          time.Now(),
			Source:      source,
			Destination: destination,
			Via:         o.Via,
			Message:     slices.Clone(message),
		})
	}
	d := vrrp.Datagram{Source: source, Destination: destination, TTL: 255, Payload: message}
	for _, to := range l.hosts {
		if to == from && !l.loopback {
			continue
		}
		addressed := destination.IsMulticast() || slices.Contains(to.addresses, destination)
		if !addressed || !l.connected(from.name, to.name) {
			continue
		}
		if l.lose != nil && l.lose(from.name, to.name) {
			continue
		}
		if l.loseFamily != nil && l.loseFamily(from.name, to.name, vrrp.FamilyOf(source)) {
			continue
		}
		for range l.copies {
			l.transmit(to, d)
		}
	}
}

// transmit delivers a datagram now or after the delay; the caller holds the lock.
func (l *LAN) transmit(to *Host, d vrrp.Datagram) {
	if l.delay == 0 {
		to.deliver(&d)
		return
	}
	later := d
	later.Payload = slices.Clone(d.Payload)
	time.AfterFunc(l.delay, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		to.deliver(&later)
	})
}

// connected reports whether no partition separates the two hosts.
func (l *LAN) connected(a, b string) bool {
	if len(l.partition) == 0 || a == b {
		return true
	}
	return slices.ContainsFunc(l.partition, func(group []string) bool {
		return slices.Contains(group, a) && slices.Contains(group, b)
	})
}
