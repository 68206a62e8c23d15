package peermsg

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"

	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// UDP is a Link with a UDP socket for each interface and address family.
type UDP struct {
	log  *slog.Logger
	wake chan struct{}            // signals Run that Send was called
	last atomic.Pointer[outgoing] // the arguments of the last Send; nil before the first one
	// beacons holds the beacons that wait to be sent.
	beacons chan pendingBeacon
	taken   atomic.Bool // see PortTaken
}

// outgoing is a message that waits to be sent on all paths.
type outgoing struct {
	paths     []Path
	datagrams [][]byte
}

// NewUDP returns a link that opens its sockets when it sends.
func NewUDP(log *slog.Logger) *UDP {
	return &UDP{log: log, wake: make(chan struct{}, 1), beacons: make(chan pendingBeacon, maxPeers)}
}

// Send implements Link.
func (u *UDP) Send(paths []Path, datagrams [][]byte) {
	u.last.Store(&outgoing{paths: paths, datagrams: datagrams})
	syncx.Wake(u.wake)
}

// SendBeacon implements Link.
func (u *UDP) SendBeacon(b Beacon, ifname string, to netip.Addr) {
	syncx.Offer(u.beacons, pendingBeacon{Beacon: b, ifname: ifname, to: to})
}

// PortTaken implements Link.
func (u *UDP) PortTaken() bool { return u.taken.Load() }

// Run implements Link. If a socket cannot be opened, Run tries again with the next message.
func (u *UDP) Run(ctx context.Context, sink func(Datagram)) error {
	socks := sockets{
		open:    map[link]*socket{},
		receive: func(s *socket) { u.receive(s, sink) },
	}
	defer socks.receivers.Wait()
	defer socks.port.release()
	defer socks.closeStale(nil) // closes all sockets
	var lastErr retry.LastError
	var out *outgoing
	for {
		select {
		case <-ctx.Done():
			return nil
		case beacon := <-u.beacons:
			if err := beacon.send(); err != nil {
				u.log.Debug("cannot send to other nodes through the gateway", "to", beacon.to, "error", err)
			}
		case <-u.wake:
		}
		previous := out
		out = u.last.Load()
		if out == previous { // nothing new to send
			continue
		}
		socks.closeStale(out.paths)
		err := socks.reserve(ctx, out.paths)
		u.taken.Store(errors.Is(err, syscall.EADDRINUSE))
		errs := []error{err}
		for _, p := range out.paths {
			s, err := socks.of(ctx, p)
			if err == nil {
				err = s.send(p, out.datagrams)
			}
			if !p.Watched { // the verdict reports the loss of such a link
				errs = append(errs, err)
			}
		}
		err = errors.Join(errs...)
		isNew := lastErr.Record(err)
		if isNew {
			u.log.Warn("sending to the other nodes failed; retrying", "error", err)
		}
	}
}

// receive reads until the socket is closed.
func (u *UDP) receive(s *socket, sink func(Datagram)) {
	buffer := make([]byte, pageSize+maxSignature+1) // a datagram that fills the extra byte is too long
	for {
		n, ttl, from, err := s.read(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		tooLong := n >= len(buffer)
		if err != nil || tooLong {
			continue
		}
		d := Datagram{From: from.Addr().Unmap(), Interface: s.ifi.Name, Payload: buffer[:n]}
		paths := u.last.Load().paths
		if accepts(paths, arrival{Datagram: d, port: from.Port(), ttl: ttl}, onLink) {
			d.Watched = slices.ContainsFunc(paths, func(p Path) bool {
				return p.Watched && p.Interface == d.Interface
			})
			d.Payload = slices.Clone(d.Payload)
			sink(d)
		}
	}
}

// addrOf returns the address of a UDP sender.
func addrOf(a net.Addr) netip.AddrPort {
	if u, ok := a.(*net.UDPAddr); ok {
		return u.AddrPort()
	}
	return netip.AddrPort{}
}

// Port is the UDP port of the messages.
const Port = 9513

// Datagram is a received datagram.
type Datagram struct {
	From      netip.Addr
	Interface string
	Payload   []byte
	Watched   bool  // it arrived on an interface whose Path is Watched
	Proof     Proof // what Signer.Verify made of it
}

// Path is a way to the other nodes: the multicast group of VRRP on an interface, or the addresses of unicast peers.
type Path struct {
	Interface string
	IPv6      bool
	Peers     []netip.Addr // empty for multicast
	MinTTL    uint8        // the lowest TTL that is accepted from Peers
	// Watched is true for an interface that has VIPs but no adverts. Its datagrams only show that the nodes hear each
	// other there. They are sent only if the interface has an address other than those in Virtual.
	Watched bool
	Virtual []netip.Addr
}

// Equal reports whether two paths lead to the same receivers.
func (p Path) Equal(q Path) bool {
	return p.link() == q.link() && p.Watched == q.Watched && slices.Equal(p.Peers, q.Peers)
}

// Link carries datagrams between nodes.
type Link interface {
	// Send sends datagrams on all paths. It does not block: it replaces datagrams that are not sent yet.
	// Datagrams may be lost.
	Send(paths []Path, datagrams [][]byte)
	// SendBeacon sends a beacon to an IPv4 address, through the default gateway of an interface. It does not block.
	SendBeacon(b Beacon, ifname string, to netip.Addr)
	// PortTaken reports whether another program had the port of the messages at the last attempt to send.
	PortTaken() bool
	// Run sends and receives until ctx ends. It receives on the paths of the last Send call. The sink must not block.
	Run(ctx context.Context, sink func(Datagram)) error
}
