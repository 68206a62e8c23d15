package ipvsnl

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

// simKernel answers netlink requests from a fake table like the kernel. It executes the requests of one send in order,
// sends a verdict for each failure and for each request that asks for one, and splits dumps into parts. It cannot
// prove that the real kernel understands the encoding. The tests on a kernel do that.
type simKernel struct {
	table *ipvstest.Fake

	mu      sync.Mutex
	family  uint16 // zero if ip_vs is not loaded
	dials   int
	sends   []int // requests in each send
	answers func(queue [][]byte) ([][]byte, error)

	module    uint16 // the family after modprobe; zero if the module does not exist
	modprobes int

	onlyIPIP bool // ignores the attributes of tunnels
}

func newSimKernel() *simKernel {
	return &simKernel{table: ipvstest.NewFake(), family: 32}
}

func (k *simKernel) dial() (wire, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.dials++
	s := &simSocket{kernel: k, wake: make(chan struct{}, 1)}
	const portID = 4711
	return wire{conn: netlink.NewConn(s, portID), write: s.write}, nil
}

func (k *simKernel) unload() { k.load(0) }

// load loads ip_vs, whose netlink family gets this number.
func (k *simKernel) load(family uint16) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.family = family
}

func (k *simKernel) modprobe(context.Context) {
	k.modprobes++
	k.load(k.module)
}

// tamper makes fn modify the replies to each send.
func (k *simKernel) tamper(fn func([][]byte) ([][]byte, error)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.answers = fn
}

// simSocket implements netlink.Socket with deadlines.
type simSocket struct {
	kernel *simKernel

	mu       sync.Mutex
	queue    [][]byte
	err      error // returned when the queue is empty
	closed   bool
	deadline time.Time
	wake     chan struct{}
}

// write receives the messages of one datagram.
func (s *simSocket) write(datagram []byte) error {
	var batch []netlink.Message
	for len(datagram) > 0 {
		declared := binary.NativeEndian.Uint32(datagram)
		length := min(declared, uint32(len(datagram)))
		var m netlink.Message
		if err := m.UnmarshalBinary(datagram[:length]); err != nil {
			return err
		}
		batch = append(batch, m)
		datagram = datagram[length:]
	}
	return s.SendMessages(batch)
}

func (s *simSocket) Send(m netlink.Message) error { return s.SendMessages([]netlink.Message{m}) }

func (s *simSocket) SendMessages(batch []netlink.Message) error {
	k := s.kernel
	k.mu.Lock()
	defer k.mu.Unlock()
	var answers [][]byte
	for _, m := range batch {
		answers = append(answers, k.handle(m)...)
	}
	var err error
	forIPVS := len(batch) > 0 && batch[0].Header.Type != unix.GENL_ID_CTRL
	if forIPVS {
		k.sends = append(k.sends, len(batch))
		if k.answers != nil {
			answers, err = k.answers(answers)
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.queue = append(s.queue, answers...)
	s.err = err
	s.signal()
	return nil
}

func (s *simSocket) signal() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *simSocket) ReceiveIter() iter.Seq2[netlink.Message, error] {
	return func(yield func(netlink.Message, error) bool) {
		datagram, err := s.receive()
		if err != nil {
			yield(netlink.Message{}, err)
			return
		}
		for len(datagram) > 0 {
			length := binary.NativeEndian.Uint32(datagram)
			var m netlink.Message
			err := m.UnmarshalBinary(datagram[:length])
			wantsMore := yield(m, err)
			if !wantsMore || err != nil {
				return
			}
			datagram = datagram[length:]
		}
	}
}

// receive waits for a reply, an error or the deadline.
func (s *simSocket) receive() ([]byte, error) {
	for {
		s.mu.Lock()
		switch {
		case s.closed:
			s.mu.Unlock()
			return nil, os.ErrClosed
		case len(s.queue) > 0:
			datagram := s.queue[0]
			s.queue = s.queue[1:]
			s.mu.Unlock()
			return datagram, nil
		case s.err != nil:
			err := s.err
			s.mu.Unlock()
			return nil, err
		}
		wait := time.Until(s.deadline)
		s.mu.Unlock()
		if wait <= 0 {
			return nil, os.ErrDeadlineExceeded
		}
		select {
		case <-s.wake:
		case <-time.After(wait):
		}
	}
}

func (s *simSocket) Receive() ([]netlink.Message, error) {
	var all []netlink.Message
	for m, err := range s.ReceiveIter() {
		if err != nil {
			return nil, err
		}
		all = append(all, m)
	}
	return all, nil
}

func (s *simSocket) SetDeadline(t time.Time) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = t
	s.signal()
	return nil
}

func (s *simSocket) SetReadDeadline(t time.Time) error  { return s.SetDeadline(t) }
func (s *simSocket) SetWriteDeadline(t time.Time) error { return nil }

func (s *simSocket) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.signal()
	return nil
}

// handle returns the replies to one request.
func (k *simKernel) handle(m netlink.Message) [][]byte {
	if m.Header.Type == unix.GENL_ID_CTRL {
		return k.controller(m)
	}
	if uint16(m.Header.Type) != k.family {
		return [][]byte{verdictTo(m, unix.ENOENT)}
	}
	switch cmd := m.Data[0]; cmd {
	case cmdGetService, cmdGetDest:
		return k.get(m, cmd)
	default:
		errno := k.change(m, cmd)
		wantsAck := m.Header.Flags&netlink.Acknowledge != 0
		if errno == 0 && !wantsAck {
			return nil
		}
		return [][]byte{verdictTo(m, errno)}
	}
}

func (k *simKernel) controller(m netlink.Message) [][]byte {
	if k.family == 0 {
		return [][]byte{verdictTo(m, unix.ENOENT)}
	}
	b := buffer{unix.CTRL_CMD_NEWFAMILY, 2, 0, 0} // the command, its version, and two reserved bytes
	b.u16(unix.CTRL_ATTR_FAMILY_ID, k.family)
	b.text(unix.CTRL_ATTR_FAMILY_NAME, familyName)
	return [][]byte{answerTo(m, 0, m.Header.Type, b)}
}

// get returns the requested services or destinations, each in a separate part.
func (k *simKernel) get(m netlink.Message, cmd uint8) [][]byte {
	dump := m.Header.Flags&netlink.Dump == netlink.Dump
	var live ipvsctl.LiveTable
	if asked, err := decodeService(m.Data); err == nil {
		live, _ = k.table.ReadServices(context.Background(), []ipvsctl.ServiceKey{asked.Key})
	} else if dump && cmd == cmdGetService {
		live, _ = k.table.Read(context.Background())
	}
	var parts [][]byte
	for _, s := range live {
		if cmd == cmdGetService {
			parts = append(parts, liveServiceBytes(s))
			continue
		}
		for _, d := range s.Dests {
			parts = append(parts, liveDestBytes(d))
		}
	}
	if !dump {
		if len(parts) == 0 {
			return [][]byte{verdictTo(m, unix.ESRCH)}
		}
		return [][]byte{answerTo(m, 0, m.Header.Type, parts[0])}
	}
	var datagrams [][]byte
	for _, p := range parts {
		datagrams = append(datagrams, answerTo(m, netlink.Multi, m.Header.Type, p))
	}
	done := answerTo(m, netlink.Multi, netlink.Done, make([]byte, 4))
	return append(datagrams, done)
}

func liveServiceBytes(s ipvsctl.LiveService) []byte {
	var b buffer
	b.header(cmdNewService)
	b.service(&s.Service, withSettings)
	return b
}

func liveDestBytes(d ipvsctl.LiveDest) []byte {
	var b buffer
	b.header(cmdNewDest)
	b.dest(&d.Dest, withSettings)
	return b
}

func (k *simKernel) change(m netlink.Message, cmd uint8) unix.Errno {
	op := ipvsctl.Op{}
	for kind, c := range commands {
		if c == cmd {
			op.Kind = ipvsctl.OpKind(kind)
		}
	}
	s, err := decodeService(m.Data)
	if err != nil {
		return unix.EINVAL
	}
	op.Service = s.Service
	if op.Kind.OnDest() {
		d, err := decodeDest(m.Data, s.Key.AddressFamily())
		if err != nil {
			return unix.EINVAL
		}
		op.Dest = d.Dest
		if k.onlyIPIP {
			op.Dest.Tunnel = ipvsctl.Tunnel{}
		}
	}
	errs := k.table.Apply(context.Background(), []ipvsctl.Op{op})
	if errs == nil {
		return 0
	}
	errnos := map[error]unix.Errno{
		ipvsctl.ErrExist:     unix.EEXIST,
		ipvsctl.ErrNoService: unix.ESRCH,
		ipvsctl.ErrNoDest:    unix.ENOENT,
		ipvsctl.ErrNoModule:  unix.ENOENT,
		ipvsctl.ErrRange:     unix.ERANGE,
		ipvsctl.ErrInvalid:   unix.EINVAL,
	}
	for meaning, errno := range errnos {
		if errors.Is(errs[0], meaning) {
			return errno
		}
	}
	return unix.EIO
}

// errorCode returns an error number as the kernel sends it, that is, negated.
func errorCode(errno unix.Errno) uint32 { return uint32(-int32(errno)) }

func verdictTo(m netlink.Message, errno unix.Errno) []byte {
	data := binary.NativeEndian.AppendUint32(nil, errorCode(errno))
	header := m
	header.Data = nil
	header.Header.Length = syscall.NLMSG_HDRLEN
	request, _ := header.MarshalBinary()
	return answerTo(m, 0, netlink.Error, append(data, request...))
}

// turnIntoVerdict replaces a reply by an error with the given number.
func turnIntoVerdict(datagram []byte, errno unix.Errno) {
	const typeAt, flagsAt = 4, 6 // in struct nlmsghdr
	binary.NativeEndian.PutUint16(datagram[typeAt:], uint16(netlink.Error))
	binary.NativeEndian.PutUint16(datagram[flagsAt:], 0)
	binary.NativeEndian.PutUint32(datagram[syscall.NLMSG_HDRLEN:], errorCode(errno))
}

func answerTo(m netlink.Message, flags netlink.HeaderFlags, typ netlink.HeaderType, data []byte) []byte {
	for len(data)%4 != 0 {
		data = append(data, 0)
	}
	answer := netlink.Message{
		Header: netlink.Header{
			Length:   uint32(syscall.NLMSG_HDRLEN + len(data)),
			Type:     typ,
			Flags:    flags,
			Sequence: m.Header.Sequence,
			PID:      m.Header.PID,
		},
		Data: data,
	}
	b, err := answer.MarshalBinary()
	if err != nil {
		panic(err)
	}
	return b
}
