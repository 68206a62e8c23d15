package vrrptest

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// Frame is a sent datagram, as passed to the [LAN.Tap] callback.
type Frame struct {
	From        string // the name of the sending host
	At          time.Time
	Source      netip.Addr
	Destination netip.Addr
	Via         string // see vrrp.RouterConfig
	Message     []byte
}

// LAN is a simulated network segment. Its methods may be called at any time, from any goroutine.
type LAN struct {
	mu         sync.Mutex // guards the following fields and the hosts
	hosts      []*Host
	delay      time.Duration
	underway   []func() // each delivers a delayed datagram, oldest first
	lose       func(from, to string) bool
	loseFamily func(from, to string, family vrrp.Family) bool
	copies     int
	loopback   bool
	partition  [][]string
	tap        func(Frame)
}

// NewLAN returns a segment without hosts. By default it delivers every datagram immediately and exactly once.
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

// SetDelay delays the delivery of every datagram sent from now on by d.
func (l *LAN) SetDelay(d time.Duration) {
	l.locked(func() { l.delay = d })
}

// SetLoss drops datagrams for which lose returns true. lose is called for each datagram and receiver, with the names of
// the sending and receiving hosts. If it's nil, it drops nothing.
func (l *LAN) SetLoss(lose func(from, to string) bool) {
	l.locked(func() { l.lose = lose })
}

// SetFamilyLoss is like SetLoss, with the family as an argument. Both loss functions can be set at the same time.
func (l *LAN) SetFamilyLoss(lose func(from, to string, family vrrp.Family) bool) {
	l.locked(func() { l.loseFamily = lose })
}

// SetCopies makes the LAN deliver each datagram n times from now on.
func (l *LAN) SetCopies(n int) {
	l.locked(func() { l.copies = n })
}

// SetLoopback sets whether hosts receive their own datagrams. By default they don't.
func (l *LAN) SetLoopback(on bool) {
	l.locked(func() { l.loopback = on })
}

// Partition splits the segment into groups, each given as a list of host names. Hosts only reach others in the same
// group, and a host that's in no group reaches no other host.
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

// Inject immediately delivers an arbitrary datagram to all hosts, regardless of any delay, loss or partition.
func (l *LAN) Inject(d vrrp.Datagram) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range l.hosts {
		h.deliver(&d)
	}
}

// send passes a message to the tap and then to each host it's addressed to, applying the LAN's partition, loss,
// duplication and delay. The caller must hold the lock.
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
	// Timers that expire together fire in any order, but a switch doesn't reorder datagrams.
	l.underway = append(l.underway, func() { to.deliver(&later) })
	time.AfterFunc(l.delay, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.underway[0]()
		l.underway = l.underway[1:]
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
