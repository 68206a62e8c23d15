package wire

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/vrrp"
)

// receiveTimeout is the longest wait for a packet, so that listen notices the end of its context.
const receiveTimeout = 50 * time.Millisecond

// captureSize is how many bytes of a packet are captured.
const captureSize = 256

// ListenAll captures packets on several segments. The returned function stops the capture and returns the results,
// which are incomplete if there is an error. That function may be called twice.
func ListenAll(segments []Segment) (stop func() ([]report.Moment, error), err error) {
	ctx, cancel := context.WithCancel(context.Background())
	var listening errgroup.Group
	heard := make([][]report.Moment, len(segments))
	stop = func() ([]report.Moment, error) {
		cancel()
		err := listening.Wait()
		return slices.Concat(heard...), err
	}
	for i, s := range segments {
		fd, err := open(s.Interface)
		if err != nil {
			_, _ = stop()
			return nil, fmt.Errorf("listening on %s: %w", s.Interface, err)
		}
		listening.Go(func() (err error) {
			heard[i], err = listen(ctx, fd, s)
			closeErr := unix.Close(fd)
			return errors.Join(err, os.NewSyscallError("close", closeErr))
		})
	}
	return stop, nil
}

// open returns a packet socket for adverts and announcements. It uses ETH_P_ALL, because other sockets do not receive
// the packets that this machine sends.
func open(name string) (int, error) {
	ifi, err := net.InterfaceByName(name)
	if err != nil {
		return -1, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, os.NewSyscallError("socket", err)
	}
	if err := configure(fd, ifi.Index); err != nil {
		_ = unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// configure sets the filter and the options of a packet socket, and binds it to an interface.
func configure(fd, ifindex int) error {
	if err := rawip.Filter(fd, filter); err != nil {
		return err
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	timeout := unix.NsecToTimeval(int64(receiveTimeout))
	if err := unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &timeout); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	address := unix.SockaddrLinklayer{Protocol: swapNetworkOrder(unix.ETH_P_ALL), Ifindex: ifindex}
	err := unix.Bind(fd, &address)
	return os.NewSyscallError("bind", err)
}

// swapNetworkOrder converts a number from the byte order of the host to that of the network, or back.
func swapNetworkOrder(n uint16) uint16 {
	var bytes [2]byte
	binary.BigEndian.PutUint16(bytes[:], n)
	return binary.NativeEndian.Uint16(bytes[:])
}

// filter accepts ARP, VRRP and ICMPv6.
var filter = []bpf.Instruction{
	bpf.LoadExtension{Num: bpf.ExtProto},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: rawip.EtherARP, SkipTrue: 9},              // to accept
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: rawip.EtherIPv4, SkipFalse: 2},            // to IPv6
	bpf.LoadAbsolute{Off: 9, Size: 1},                                              // the IPv4 protocol
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: vrrp.Protocol, SkipTrue: 6, SkipFalse: 5}, // to accept, or drop
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: rawip.EtherIPv6, SkipFalse: 4},            // to drop
	bpf.LoadAbsolute{Off: 6, Size: 1},                                              // the IPv6 next header
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: vrrp.Protocol, SkipTrue: 3},               // to accept
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: rawip.ICMPv6, SkipFalse: 1},               // to drop
	bpf.Jump{Skip: 1},                 // to accept
	bpf.RetConstant{Val: 0},           // drop
	bpf.RetConstant{Val: captureSize}, // accept
}

// listen captures the packets of a segment until ctx ends.
func listen(ctx context.Context, fd int, s Segment) ([]report.Moment, error) {
	r := newRecorder(s)
	packet := make([]byte, captureSize)
	control := make([]byte, 128)
	for {
		stopping := ctx.Err() != nil
		flags := 0
		if stopping {
			flags = unix.MSG_DONTWAIT // read the packets that have already arrived
		}
		n, controlLength, _, from, err := unix.Recvmsg(fd, packet, control, flags)
		switch {
		case errors.Is(err, unix.EAGAIN) && stopping:
			return r.moments, nil
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR), errors.Is(err, unix.ENETDOWN):
			continue
		case err != nil:
			return r.moments, fmt.Errorf("listening on %s: %w", s.Interface, os.NewSyscallError("recvmsg", err))
		}
		sender := from.(*unix.SockaddrLinklayer)
		protocol := swapNetworkOrder(sender.Protocol)
		outgoing := sender.Pkttype == unix.PACKET_OUTGOING
		at := arrival(control[:controlLength])
		mac := [6]byte(sender.Addr[:6])
		r.handlePacket(at, protocol, mac, outgoing, packet[:n])
	}
}

// arrival returns when the kernel received a packet.
func arrival(control []byte) time.Time {
	messages, _ := unix.ParseSocketControlMessage(control) // there are none after an error
	for _, m := range messages {
		isTimestamp := m.Header.Level == unix.SOL_SOCKET && m.Header.Type == unix.SCM_TIMESTAMPNS
		if !isTimestamp {
			continue
		}
		var ts unix.Timespec
		if _, err := binary.Decode(m.Data, binary.NativeEndian, &ts); err == nil {
			return time.Unix(ts.Unix())
		}
	}
	return time.Now()
}
