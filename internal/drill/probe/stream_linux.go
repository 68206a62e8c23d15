package probe

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/drill/ledger"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
)

const (
	// defaultMaxDelay is how long a thread may be delayed before the probe counts as blind.
	defaultMaxDelay = 50 * time.Millisecond
	// longestWait limits each wait, so that the thread notices the end of the probe.
	longestWait = 20 * time.Millisecond
	// highRate is a request rate. At this rate or above, answers are read only when the next request is due.
	highRate = 400
	// maxYoung is how many of the latest requests are polled one by one. That is cheaper than epoll for a request that
	// is answered soon, but too slow for the thousands that wait during an outage.
	maxYoung = 4
	// maxEnded is how many UDP requests keep their socket after their end, so that a ledger learns of duplicate and late
	// answers.
	maxEnded = 1000
	// troubleShare is the fraction of the timeout after which a missing answer counts as a failure in Progress.
	troubleShare = 4
	// firstPort is the first source port of UDP requests. Each uses a new port, because a director forwards all
	// packets from the same port to the same server.
	firstPort = 16384
	// portCount is the number of ports from firstPort on.
	portCount = 1<<16 - firstPort
	// bindAttempts is how many ports a UDP request tries.
	bindAttempts = 100
)

// stream sends requests to one target and reads the answers. All of that happens on one thread, so there is nothing to
// lock, and the stream notices any delay of the thread.
type stream struct {
	requestLog
	target  Target
	timeout time.Duration
	begin   time.Time
	sources []netip.Addr // used in turn
	to      unix.Sockaddr
	request []byte
	// standby is set if this machine may take over the target's VIP. The stream then keeps its own source address.
	standby bool
	ledger  *ledger.Ledger // for live results; may be nil

	open     []*attempt // one for each record since the oldest pending request; nil if the request has ended
	epollFD  int        // an epoll instance with the pending requests that are older than the latest maxYoung
	ended    []*attempt // UDP requests that have ended and keep their socket, oldest first
	events   [1024]unix.EpollEvent
	maxDelay time.Duration // how long the thread may be delayed before the stream counts as blind
	delays   []blindPeriod // the periods in which the thread was delayed for longer than that
	port     uint16        // the source port of the latest UDP request
	buffer   [4096]byte
	control  [64]byte
	counted  counters
}

// attempt is a pending request.
type attempt struct {
	index  int // of its record
	fd     int
	sent   bool   // its data was written
	old    bool   // epoll watches it
	answer []byte // the part that has arrived
}

// counters can be read by other goroutines.
type counters struct {
	sent, answered, failed atomic.Uint64
	// lastFailed is when the latest failed request was sent, in nanoseconds since stream.begin. The field why holds the
	// reason for the latest failure, or nil if there was none.
	lastFailed atomic.Int64
	why        atomic.Pointer[string]
	// pendingSince is when the oldest pending request was sent, in the same unit. If none is pending, it is the time of
	// the last check.
	pendingSince atomic.Int64
}

func newStream(t Target, timeout time.Duration, begin time.Time) (*stream, error) {
	source, err := sourceFor(t.Address)
	if err != nil {
		return nil, err
	}
	holdsTarget := source == t.Address.Addr()
	if holdsTarget && !source.IsLoopback() {
		return nil, fmt.Errorf("this machine has %s itself: run the probe on a client, or on the backup", source)
	}
	return newStreamFrom([]netip.Addr{source}, t, timeout, begin)
}

func newStreamFrom(sources []netip.Addr, t Target, timeout time.Duration, begin time.Time) (*stream, error) {
	epollFD, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, os.NewSyscallError("epoll_create1", err)
	}
	portOffset := begin.UnixMicro() % portCount // differs from run to run
	return &stream{
		requestLog: requestLog{records: make([]record, 0, 1<<16)},
		target:     t,
		timeout:    timeout,
		begin:      begin,
		sources:    sources,
		to:         socketAddress(t.Address),
		request:    t.request(),
		epollFD:    epollFD,
		port:       uint16(firstPort + portOffset),
	}, nil
}

// Record sends requests to a target from the given addresses in turn, until ctx ends and each request has an outcome.
// It adds each request and outcome to the ledger at once. It uses the calling thread and its network namespace.
func Record(
	ctx context.Context, t Target, sources []netip.Addr, timeout time.Duration, begin time.Time, live *ledger.Ledger,
) error {
	s, err := newStreamFrom(sources, t, timeout, begin)
	if err != nil {
		return err
	}
	s.ledger = live
	s.pace(ctx)
	return nil
}

// close releases a stream that is not running.
func (s *stream) close() {
	s.releaseEnded(0)
	_ = unix.Close(s.epollFD)
}

func (s *stream) elapsed() time.Duration { return time.Since(s.begin) }

// run sends requests until ctx ends, and returns when every request has an outcome.
func (s *stream) run(ctx context.Context) {
	osthread.Do(func() {
		// Without the privilege the thread is delayed more often, and the report shows that.
		realTime := unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: 1}
		_ = unix.SchedSetAttr(0, &realTime, 0)
		s.pace(ctx)
	})
}

// pace sends each request when it is due, and reads answers in between. It closes the stream at the end.
func (s *stream) pace(ctx context.Context) {
	defer s.close()
	pacer := ledger.NewPacer(s.elapsed(), s.target.Rate)
	before := s.elapsed()
	sending := func() bool { return ctx.Err() == nil }
	for sending() || len(s.open) > 0 {
		untilDue := max(pacer.Next()-before, 0)
		expected := before + min(untilDue, longestWait)
		remaining := max(expected-s.elapsed(), 0) // the previous request took some time too
		events := s.wait(remaining)
		now := s.elapsed()
		if delay := now - expected; delay > s.maxDelay {
			s.delays = append(s.delays, blindPeriod{from: expected, to: now, why: report.HeldUp})
		}
		before = now
		s.handle(events)
		due := now >= pacer.Next()
		if sending() && due {
			late, skipped := pacer.Sent(now)
			if s.ledger != nil {
				s.ledger.Sent(now, late, skipped)
			}
			s.send(now, late)
		}
	}
}

// handle reads the answers that have arrived, and only then lets requests expire.
func (s *stream) handle(events []unix.EpollEvent) {
	for _, e := range events {
		index := int(e.Fd)
		a := s.open[s.slot(index)]
		s.handleEvent(a, e.Events)
	}
	s.expire()
}

// slot returns the position in s.open of the request with the given index.
func (s *stream) slot(index int) int {
	firstOpen := len(s.records) - len(s.open)
	return index - firstOpen
}

// recordsUDP reports whether the stream sends UDP requests and has a ledger.
func (s *stream) recordsUDP() bool { return s.ledger != nil && s.target.Protocol == "udp" }

// wait waits for d, or until there is an event, and returns the events. Their field Fd is the index of the request.
//
// At a high rate it always waits for d, because waking up for each answer would cost more than everything else. With a
// ledger, a UDP stream waits for d at any rate, because a lab might run on an emulated processor.
func (s *stream) wait(d time.Duration) []unix.EpollEvent {
	ts := unix.NsecToTimespec(int64(d))
	polled := make([]unix.PollFd, 0, maxYoung+1)
	young := make([]*attempt, 0, maxYoung)
	firstYoung := max(len(s.open)-maxYoung, 0)
	for _, a := range s.open[firstYoung:] {
		if a != nil {
			polled = append(polled, unix.PollFd{Fd: int32(a.fd), Events: int16(a.awaited())})
			young = append(young, a)
		}
	}
	hasOld := len(s.open) > maxYoung
	if hasOld {
		polled = append(polled, unix.PollFd{Fd: int32(s.epollFD), Events: unix.POLLIN})
	}

	if s.target.Rate >= highRate || s.recordsUDP() {
		_ = unix.Nanosleep(&ts, nil)
		ts = unix.Timespec{} // Ppoll must not wait again
	}
	_, _ = unix.Ppoll(polled, &ts, nil)

	events := s.events[:0]
	epollIndex := len(young)
	epollReady := hasOld && polled[epollIndex].Revents != 0
	if epollReady {
		n, _ := unix.EpollWait(s.epollFD, s.events[:], 0)
		events = s.events[:max(n, 0)] // n is -1 after an error
	}
	for i, a := range young {
		if ready := uint32(polled[i].Revents); ready != 0 {
			events = append(events, unix.EpollEvent{Fd: int32(a.index), Events: ready})
		}
	}
	return events
}

// awaited returns the events for which a request waits. They have the same numbers for poll and epoll.
func (a *attempt) awaited() uint32 {
	if a.sent {
		return unix.EPOLLIN | unix.EPOLLRDHUP
	}
	return unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLOUT
}

// moveToEpoll passes a request that is no longer among the latest maxYoung to epoll.
func (s *stream) moveToEpoll(a *attempt) {
	a.old = true
	event := unix.EpollEvent{Events: a.awaited() | unix.EPOLLET, Fd: int32(a.index)}
	if err := unix.EpollCtl(s.epollFD, unix.EPOLL_CTL_ADD, a.fd, &event); err != nil {
		err = os.NewSyscallError("epoll_ctl", err)
		s.end(a, ledger.Unsent, err.Error())
	}
}

// send starts the next request.
func (s *stream) send(now, late time.Duration) {
	index := len(s.records)
	s.records = append(s.records, record{sent: now, late: late})
	s.open = append(s.open, nil)
	s.counted.sent.Add(1)
	newestOld := len(s.open) - 1 - maxYoung
	if newestOld >= 0 && s.open[newestOld] != nil {
		s.moveToEpoll(s.open[newestOld])
	}
	fd, err := s.connect(index)
	if err != nil {
		s.finish(index, outcomeOf(err), err.Error())
		return
	}
	a := &attempt{index: index, fd: fd}
	s.open[s.slot(index)] = a
	if s.target.Protocol == "udp" {
		s.write(a)
	}
}

// write sends the data of a request, if there is any. It returns false if the write fails, which ends the request.
func (s *stream) write(a *attempt) bool {
	a.sent = true
	if len(s.request) == 0 {
		return true
	}
	_, err := unix.Write(a.fd, s.request)
	if err != nil {
		s.end(a, outcomeOf(err), err.Error())
	}
	return err == nil
}

// connect opens a new socket for a request, so that a director schedules it like the request of a new client.
func (s *stream) connect(index int) (fd int, err error) {
	kind := unix.SOCK_DGRAM
	if s.target.Protocol != "udp" {
		kind = unix.SOCK_STREAM
	}
	kind |= unix.SOCK_NONBLOCK | unix.SOCK_CLOEXEC
	fd, err = unix.Socket(family(s.sources[0]), kind, 0)
	if err != nil {
		return -1, os.NewSyscallError("socket", err)
	}
	err = s.bind(fd, index)
	if err == nil {
		err = unix.Connect(fd, s.to)
	}
	if err != nil && !errors.Is(err, unix.EINPROGRESS) {
		_ = unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// bind sets the options of a request's socket, and its source address and port where the kernel must not choose them.
func (s *stream) bind(fd, index int) error {
	turn := index % len(s.sources)
	if s.target.Protocol == "udp" {
		return s.bindUDP(fd, turn)
	}
	return s.bindTCP(fd, turn)
}

// bindTCP is bind for a TCP socket. The parameter turn is the index of the source address.
func (s *stream) bindTCP(fd, turn int) error {
	// Close resets the connection, so that no side keeps it in TIME_WAIT.
	if err := unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	kernelChoosesSource := !s.standby && len(s.sources) == 1
	if kernelChoosesSource {
		return nil
	}
	// connect chooses the port, so that connections to different targets can share it.
	if err := unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	anyPort := netip.AddrPortFrom(s.sources[turn], 0)
	err := unix.Bind(fd, socketAddress(anyPort))
	return os.NewSyscallError("bind", err)
}

// bindUDP is bind for a UDP socket. The parameter turn is the index of the source address.
func (s *stream) bindUDP(fd, turn int) error {
	source := s.sources[turn]

	if s.ledger != nil {
		level := unix.SOL_IP
		option := unix.IP_RECVTTL
		if source.Is6() {
			level = unix.SOL_IPV6
			option = unix.IPV6_RECVHOPLIMIT
		}
		if err := unix.SetsockoptInt(fd, level, option, 1); err != nil {
			return os.NewSyscallError("setsockopt", err)
		}
	}
	if turn == 0 { // each source has used the current port
		s.nextPort()
	}
	for range bindAttempts {
		local := netip.AddrPortFrom(source, s.port)
		err := unix.Bind(fd, socketAddress(local))
		portUnavailable := errors.Is(err, unix.EADDRINUSE) || errors.Is(err, unix.EACCES)
		if !portUnavailable {
			return os.NewSyscallError("bind", err) // nil after success
		}
		s.nextPort()
	}
	return errors.New("no free port")
}

// nextPort advances the source port. After the highest port it starts again at firstPort.
func (s *stream) nextPort() {
	s.port++ // wraps around to 0
	if s.port < firstPort {
		s.port = firstPort
	}
}

// read reads from the socket of a request. If there is a ledger, it also records the TTL of a UDP answer.
func (s *stream) read(a *attempt) (n int, err error) {
	if !s.recordsUDP() {
		return unix.Read(a.fd, s.buffer[:])
	}
	n, length, _, _, err := unix.Recvmsg(a.fd, s.buffer[:], s.control[:], 0)
	if err != nil {
		return n, err
	}
	messages, err := unix.ParseSocketControlMessage(s.control[:length])
	if err != nil {
		return n, err
	}
	for _, m := range messages {
		isTTL := m.Header.Type == unix.IP_TTL || m.Header.Type == unix.IPV6_HOPLIMIT
		if isTTL && len(m.Data) >= 4 {
			ttl := binary.NativeEndian.Uint32(m.Data)
			s.records[a.index].ttl = uint8(ttl)
		}
	}
	return n, nil
}

// handleEvent handles the poll events of a request: it sends the data once connected, and reads the answer.
func (s *stream) handleEvent(a *attempt, events uint32) {
	writable := events&unix.EPOLLOUT != 0
	failed := events&(unix.EPOLLERR|unix.EPOLLHUP) != 0
	connected := writable && !failed
	if connected && !a.sent {
		if s.target.connectsOnly() {
			s.end(a, ledger.Answered, "")
			return
		}
		if !s.write(a) {
			return
		}
	}
	readEvents := events &^ unix.EPOLLOUT
	if readEvents != 0 {
		s.readAnswer(a)
	}
}

// readAnswer reads the data that has arrived for a request. It ends the request once the outcome is known.
func (s *stream) readAnswer(a *attempt) {
	for {
		n, err := s.read(a)
		switch {
		case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
			return
		case err != nil:
			s.end(a, outcomeOf(err), err.Error())
			return
		}
		a.answer = append(a.answer, s.buffer[:n]...)
		udp := s.target.Protocol == "udp"
		closed := !udp && n == 0
		last := closed || udp
		if closed && len(a.answer) == 0 {
			s.end(a, ledger.Reset, "closed without an answer")
			return
		}
		j := s.target.judge(a.answer, last)
		if !j.final {
			continue
		}
		s.records[a.index].server = s.server(j.who)
		if j.wrong != "" {
			s.end(a, ledger.Wrong, j.wrong)
			return
		}
		if s.target.Protocol == "http" && s.target.Status == 0 {
			s.target.Status = statusOf(a.answer) // later answers must have the same status
		}
		s.end(a, ledger.Answered, "")
		return
	}
}

// end stops waiting for the answer to a request, and records the outcome.
func (s *stream) end(a *attempt, outcome ledger.Outcome, why string) {
	if a.old {
		// A program that this process is starting may still have the socket, which would then report events.
		_ = unix.EpollCtl(s.epollFD, unix.EPOLL_CTL_DEL, a.fd, nil)
	}
	s.open[s.slot(a.index)] = nil
	s.finish(a.index, outcome, why)
	if !s.recordsUDP() {
		_ = unix.Close(a.fd)
		return
	}
	s.ended = append(s.ended, a)
	s.releaseEnded(maxEnded)
}

// releaseEnded closes the sockets of ended requests, oldest first, until at most keep sockets remain. It counts the
// unread answers in the sockets that it closes.
func (s *stream) releaseEnded(keep int) {
	for len(s.ended) > keep {
		a := s.ended[0]
		s.ended = s.ended[1:]
		for {
			if _, err := unix.Read(a.fd, s.buffer[:]); err != nil {
				break
			}
			s.ledger.Surplus(uint64(a.index), s.records[a.index].outcome)
		}
		_ = unix.Close(a.fd)
	}
}

// finish records the outcome of a request.
func (s *stream) finish(index int, outcome ledger.Outcome, why string) {
	r := &s.records[index]
	r.outcome = outcome
	r.done = s.elapsed()
	if s.ledger != nil {
		// An answer that arrived in time counts, even if this thread read it late.
		deadline := r.sent + s.timeout
		done := min(r.done, deadline)
		s.ledger.Done(uint64(index), done, outcome, s.serverOf(*r), r.ttl)
	}
	if outcome == ledger.Answered {
		s.counted.answered.Add(1)
		return
	}
	s.addError(why)
	s.counted.why.Store(new(why))
	lastFailed := max(s.counted.lastFailed.Load(), int64(r.sent))
	s.counted.lastFailed.Store(lastFailed)
	s.counted.failed.Add(1)
}

// expire gives up requests without an answer after the timeout, and shortens s.open to start at a pending request.
func (s *stream) expire() {
	now := s.elapsed()
	pendingSince := now
	over := 0 // how many of the oldest requests have ended
	for _, a := range s.open {
		if a != nil {
			sent := s.records[a.index].sent
			if waited := now - sent; waited <= s.timeout {
				pendingSince = sent
				break
			}
			s.end(a, ledger.Pending, fmt.Sprintf("no answer within %v", s.timeout))
		}
		over++
	}
	s.open = slices.Delete(s.open, 0, over)
	s.counted.pendingSince.Store(int64(pendingSince))
}

// steadyFor returns how long all requests have succeeded. It is 0 while a request waits unusually long for its answer.
func (s *stream) steadyFor() time.Duration {
	pendingSince := time.Duration(s.counted.pendingSince.Load())
	waited := s.elapsed() - pendingSince
	if waited > s.timeout/troubleShare {
		return 0
	}
	lastFailed := time.Duration(s.counted.lastFailed.Load())
	return max(0, pendingSince-lastFailed)
}

// outcomeOf returns the outcome of a request for an error of its socket.
func outcomeOf(err error) ledger.Outcome {
	switch {
	case errors.Is(err, unix.ECONNREFUSED):
		return ledger.Refused
	case errors.Is(err, unix.ECONNRESET), errors.Is(err, unix.EPIPE):
		return ledger.Reset
	case errors.Is(err, unix.ETIMEDOUT), errors.Is(err, unix.EHOSTUNREACH):
		return ledger.Pending // no answer
	}
	return ledger.Unsent
}

var errNoRoute = errors.New("this machine has no route")

// sourceFor returns the source address of this machine for packets to a target.
func sourceFor(target netip.AddrPort) (netip.Addr, error) {
	conn, err := net.Dial("udp", target.String())
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%w to %s: %w", errNoRoute, target.Addr(), err)
	}
	defer conn.Close()
	local := conn.LocalAddr().(*net.UDPAddr)
	return local.AddrPort().Addr().Unmap(), nil
}

func family(a netip.Addr) int {
	if a.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

func socketAddress(a netip.AddrPort) unix.Sockaddr {
	if a.Addr().Is4() {
		return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	return &unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
}
