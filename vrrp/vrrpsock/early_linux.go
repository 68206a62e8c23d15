package vrrpsock

import (
	"errors"
	"fmt"
	"os"
	"syscall"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/vrrp"
)

// earlySocket is a packet socket that receives adverts as they arrive at the interface, before the firewall. It can't
// receive fragmented or encrypted adverts, so it complements the raw socket instead of replacing it.
//
// While it's bound, it slows down other traffic: the kernel only passes each IP packet to it after the IP layer has
// handled the packet, so the IP layer has to work on a copy.
type earlySocket struct {
	file     *os.File
	raw      syscall.RawConn
	receiver receiver
}

// ListenEarly implements vrrp.EarlyPort.
func (p *port) ListenEarly(vrids vrrp.VRIDs) error {
	early := p.early.Load()
	wantsNothing := vrids == vrrp.VRIDs{}
	if early == nil && wantsNothing {
		return nil
	}
	program := earlyFilter(vrids, p.family, p.index)
	if early != nil {
		return early.listen(p.family, p.index, program)
	}
	early, err := openEarly(p.family, p.index, program)
	if err != nil {
		return fmt.Errorf("opening a packet socket on %s: %w", p.ifname, err)
	}
	if err := p.socket.watch(early.raw); err != nil {
		return errors.Join(err, early.file.Close())
	}
	_ = early.raw.Control(func(fd uintptr) { p.deposit(int(fd)) })
	p.early.Store(early)
	return nil
}

// PauseEarly implements vrrp.PausablePort.
func (p *port) PauseEarly() error {
	early := p.early.Load()
	if early == nil {
		return nil
	}
	return early.pause()
}

// openEarly opens an earlySocket on the interface with the given index, with program as its BPF filter.
func openEarly(family vrrp.Family, index int, program []bpf.Instruction) (*earlySocket, error) {
	// Protocol 0: the socket receives nothing before it has its filter.
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	file := os.NewFile(uintptr(fd), "early VRRP socket")
	s := &earlySocket{file: file, receiver: receiver{early: true}}
	s.receiver.init(family)

	fail := func(err error) (*earlySocket, error) {
		return nil, errors.Join(err, s.file.Close())
	}
	s.raw, err = s.file.SyscallConn()
	if err != nil {
		return fail(err)
	}
	if err := setBuffers(fd); err != nil {
		return fail(err)
	}
	if err := s.listen(family, index, program); err != nil {
		return fail(err)
	}
	return s, nil
}

// listen sets the socket's BPF filter to program, and binds the socket to the family's packets on the interface with
// the given index.
func (s *earlySocket) listen(family vrrp.Family, index int, program []bpf.Instruction) error {
	if err := setFilter(s.raw, program); err != nil {
		return err
	}
	return s.bind(etherType(family), index)
}

// pause stops the socket from receiving, so that it no longer slows down other traffic. Linux can't unbind a socket, so
// pause binds it to a protocol that the loopback interface never receives.
func (s *earlySocket) pause() error {
	const loopbackIndex = 1
	return s.bind(unix.ETH_P_LOOPBACK, loopbackIndex)
}

// close closes the socket. It pauses the socket first, because another process may hold a duplicate.
func (s *earlySocket) close() {
	_ = s.pause()
	_ = s.file.Close()
}

// bind binds the socket to an Ethernet protocol and an interface index. Changing an earlier binding is slow, because
// the kernel waits for an RCU grace period.
func (s *earlySocket) bind(protocol uint16, index int) error {
	address := &unix.SockaddrLinklayer{Protocol: networkOrder(protocol), Ifindex: index}
	err := control(s.raw, func(fd int) error { return unix.Bind(fd, address) })
	return os.NewSyscallError("bind", err)
}

// earlyFilter returns a BPF program for a packet socket that accepts VRRP packets with these VRIDs on the interface
// with this index. It rejects fragments and, like the IP layer, frames addressed to other hosts.
func earlyFilter(vrids vrrp.VRIDs, family vrrp.Family, index int) []bpf.Instruction {
	// The most frequent packets are rejected first. All offsets are relative to the IP header.
	reject := bpf.RetConstant{Val: 0}
	protocolAt := uint32(9)                                   // the field Protocol of IPv4
	var loadOffset bpf.Instruction = bpf.LoadMemShift{Off: 0} // X = length of the IPv4 header
	if family == vrrp.IPv6 {
		protocolAt = 6 // the field Next Header
		loadOffset = bpf.LoadConstant{Dst: bpf.RegX, Val: rawip.Header6}
	}
	program := []bpf.Instruction{
		bpf.LoadAbsolute{Off: protocolAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: vrrp.Protocol, SkipTrue: 1},
		reject,
		// Packets to other hosts arrive in promiscuous mode.
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpLessOrEqual, Val: unix.PACKET_MULTICAST, SkipTrue: 1},
		reject,
		// A socket on eth0 also receives the packets of eth0.100.
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(index), SkipTrue: 1},
		reject,
	}
	if family == vrrp.IPv4 {
		const (
			fragmentAt = 6
			fragment   = 0x3fff // the offset, and the flag for more fragments
		)
		program = append(program,
			bpf.LoadAbsolute{Off: fragmentAt, Size: 2},
			bpf.JumpIf{Cond: bpf.JumpBitsNotSet, Val: fragment, SkipTrue: 1},
			reject,
		)
	}
	return append(program, acceptVRIDs(vrids, loadOffset)...)
}
