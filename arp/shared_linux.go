package arp

import (
	"context"
	"fmt"
	"maps"
	"math"
	"net"
	"os"
	"slices"
	"sync"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// sharedBuffer is the receive buffer of a sharedSocket. It has room for a few thousand frames, because a takeover is
// announced on all interfaces at the same time.
const sharedBuffer = 2 << 20

// claimProtocol describes the frames that carry the claims of one IP family.
type claimProtocol struct {
	etherType int
	filter    []bpf.Instruction
	parse     parser
}

var (
	arpClaims = claimProtocol{etherTypeARP, filterARPWithSender(), parseARP}
	ndpClaims = claimProtocol{etherTypeIPv6, filterICMPv6From(typeSolicitation), parseDiscovery}
)

// sharedListener receives the claims of one protocol on any number of interfaces, through one packet socket. The
// socket is only open while it has subscribers.
type sharedListener struct {
	protocol claimProtocol

	mu     sync.Mutex
	socket *sharedSocket // nil without subscribers
}

// sharedSocket is a packet socket that isn't bound to an interface.
type sharedSocket struct {
	conn  *packet.Conn
	sinks map[int][]*func(Claim) // by interface index; guarded by sharedListener.mu, and the slices never change
	ended chan struct{}          // closed when reading has failed
	err   error                  // why; only valid after that
}

// subscribe passes the claims that arrive on an interface to sink, until the result has returned.
func (l *sharedListener) subscribe(index int, sink func(Claim)) (claimListener, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.socket == nil {
		conn, err := listenAnywhere(l.protocol.etherType, onInterfaces(l.protocol.filter, []int{index}))
		if err != nil {
			return nil, err
		}
		rawip.SetReadBuffer(conn, sharedBuffer)
		l.socket = &sharedSocket{conn: conn, sinks: map[int][]*func(Claim){}, ended: make(chan struct{})}
		go l.read(l.socket)
	} else {
		indexes := append(slices.Collect(maps.Keys(l.socket.sinks)), index)
		attach := func(fd int) error { return rawip.Filter(fd, onInterfaces(l.protocol.filter, indexes)) }
		if err := control(l.socket.conn, attach); err != nil {
			return nil, err
		}
	}

	s := l.socket
	s.sinks[index] = append(slices.Clone(s.sinks[index]), &sink)
	return func(ctx context.Context) error {
		defer l.unsubscribe(s, index, &sink)
		select {
		case <-ctx.Done():
			return nil
		case <-s.ended:
			return s.err
		}
	}, nil
}

func (l *sharedListener) unsubscribe(s *sharedSocket, index int, sink *func(Claim)) {
	l.mu.Lock()
	isOurs := func(other *func(Claim)) bool { return other == sink }
	s.sinks[index] = slices.DeleteFunc(slices.Clone(s.sinks[index]), isOurs)
	if len(s.sinks[index]) == 0 {
		delete(s.sinks, index)
	}
	unused := len(s.sinks) == 0
	if unused {
		l.socket = nil
	}
	l.mu.Unlock()

	if unused {
		_ = s.conn.Close() // slow, so not while holding the lock
	}
}

// read passes each claim to the subscribers of its interface, until the socket is closed or fails.
func (l *sharedListener) read(s *sharedSocket) {
	defer close(s.ended)
	for {
		var buf [maxPacket6]byte
		n, from, err := receiveFrom(s.conn, buf[:])
		if err != nil {
			s.err = err
			return
		}
		claim, _ := l.protocol.parse(buf[:n], net.HardwareAddr(from.Addr[:macLen]))
		l.mu.Lock()
		sinks := s.sinks[from.Ifindex]
		l.mu.Unlock()
		for _, sink := range sinks {
			(*sink)(claim)
		}
	}
}

// receiveFrom waits for a frame. Unlike packet.Conn.ReadFrom, it says which interface the frame arrived on.
func receiveFrom(conn *packet.Conn, buf []byte) (int, *unix.SockaddrLinklayer, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, nil, err
	}
	var n int
	var from unix.Sockaddr
	var receiveErr error
	err = raw.Read(func(fd uintptr) (done bool) {
		n, from, receiveErr = unix.Recvfrom(int(fd), buf, 0)
		return receiveErr != unix.EAGAIN
	})
	if err != nil {
		return 0, nil, err
	}
	if receiveErr != nil {
		return 0, nil, os.NewSyscallError("recvfrom", receiveErr)
	}
	link, isLink := from.(*unix.SockaddrLinklayer)
	if !isLink {
		return 0, nil, fmt.Errorf("a packet socket has returned an address of type %T", from)
	}
	return n, link, nil
}

// onInterfaces narrows a filter to the frames of some interfaces, and drops frames of unknown VLANs like
// dropVLANFrames. The filter runs first, so that other traffic doesn't pay for the list of interfaces. If that list is
// too long for a BPF jump, the frames of all interfaces pass.
func onInterfaces(filter []bpf.Instruction, indexes []int) []bpf.Instruction {
	drop, accept := bpf.RetConstant{Val: 0}, bpf.RetConstant{Val: maxPacket6}
	program := slices.Clone(filter)
	for i, instruction := range filter {
		if result, returns := instruction.(bpf.RetConstant); returns && result != drop {
			program[i] = bpf.Jump{Skip: uint32(len(filter) - i - 1)}
		}
	}
	program = append(program,
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OTHERHOST, SkipFalse: 1},
		drop,
	)
	if len(indexes) > math.MaxUint8 {
		return append(program, accept)
	}
	program = append(program, bpf.LoadExtension{Num: bpf.ExtInterfaceIndex})
	for i, index := range indexes {
		program = append(program, bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(index), SkipTrue: uint8(len(indexes) - i)})
	}
	return append(program, drop, accept)
}
