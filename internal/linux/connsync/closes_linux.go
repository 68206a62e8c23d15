package connsync

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// maxSegments limits the CPU time and memory of one watch, even in a SYN flood.
	maxSegments = 200_000
	// segmentBuffer is the size of each socket's receive buffer. It holds a few thousand segments.
	segmentBuffer = 4 << 20
	// snapLength covers the longest IPv4 header and the TCP flags.
	snapLength = 80
)

// The TCP flags, and their offset in the header.
const (
	tcpFIN  = 0x01
	tcpSYN  = 0x02
	tcpRST  = 0x04
	flagsAt = 13
)

// WatchCloses notes which TCP connections their clients close, from now until ctx is done. The kernel can't be asked,
// because any sync message overwrites an entry's state, even with an older one.
//
// A missed SYN could make a new connection look closed, so the result is always false once the watch has ended, has
// missed a segment, or has read maxSegments of them.
func WatchCloses(ctx context.Context) (Revived, error) {
	w, err := watchCloses(ctx, maxSegments)
	if err != nil {
		return nil, fmt.Errorf("watching for closed connections: %w", err)
	}
	return w.revived, nil
}

type flow struct{ client, virtual netip.AddrPort }

// closeWatch reads the SYN, FIN and RST segments that arrive on any interface.
type closeWatch struct {
	sockets []*packet.Conn
	end     context.CancelFunc // closes the sockets

	mu     sync.Mutex
	closed map[flow]time.Time // when the FIN or RST arrived; nil once the watch has given up
	budget int                // how many more segments it may read
}

func watchCloses(ctx context.Context, budget int) (*closeWatch, error) {
	ctx, end := context.WithCancel(ctx)
	w := &closeWatch{end: end, closed: make(map[flow]time.Time), budget: budget}
	for _, etherType := range []int{rawip.EtherIPv4, rawip.EtherIPv6} {
		socket, err := rawip.Listen(&net.Interface{Index: 0}, packet.Datagram, etherType, opensAndCloses(etherType))
		if err != nil {
			end()
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = socket.Close() })
		rawip.SetReadBuffer(socket, segmentBuffer)
		w.sockets = append(w.sockets, socket)
	}
	for _, socket := range w.sockets {
		go w.read(socket)
	}
	return w, nil
}

// opensAndCloses returns a filter for the TCP segments that have SYN, FIN or RST set.
func opensAndCloses(etherType int) []bpf.Instruction {
	const protocol4At, protocol6At = 9, 6
	var loadProtocol, loadHeaderLength bpf.Instruction = bpf.LoadAbsolute{Off: protocol4At, Size: 1}, bpf.LoadMemShift{}
	if etherType == rawip.EtherIPv6 {
		loadProtocol = bpf.LoadAbsolute{Off: protocol6At, Size: 1}
		loadHeaderLength = bpf.LoadConstant{Dst: bpf.RegX, Val: rawip.Header6}
	}
	return []bpf.Instruction{
		loadProtocol,
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: rawip.TCP, SkipFalse: 4},
		loadHeaderLength,
		bpf.LoadIndirect{Off: flagsAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpBitsSet, Val: tcpSYN | tcpFIN | tcpRST, SkipFalse: 1},
		bpf.RetConstant{Val: snapLength},
		bpf.RetConstant{Val: 0},
	}
}

// read notes the segments from one socket until the watch ends.
func (w *closeWatch) read(socket *packet.Conn) {
	buffer := make([]byte, snapLength)
	for watching := true; watching; {
		n, _, err := socket.ReadFrom(buffer)
		w.mu.Lock()
		w.budget--
		if err != nil || w.budget < 0 {
			w.giveUp()
		}
		watching = w.closed != nil
		if watching {
			w.note(buffer[:n])
		}
		w.mu.Unlock()
	}
}

// note records a FIN or RST. A SYN undoes that, because a client may use the same port again.
func (w *closeWatch) note(segment []byte) {
	p, ok := rawip.Parse(segment)
	if !ok || len(p.Payload) <= flagsAt {
		return
	}
	f := flow{
		client:  netip.AddrPortFrom(p.Source, binary.BigEndian.Uint16(p.Payload)),
		virtual: netip.AddrPortFrom(p.Destination, binary.BigEndian.Uint16(p.Payload[2:])),
	}
	if p.Payload[flagsAt]&tcpSYN != 0 {
		delete(w.closed, f)
	} else {
		w.closed[f] = time.Now()
	}
}

func (w *closeWatch) giveUp() {
	w.closed = nil
	w.end()
}

func (w *closeWatch) revived(c ipvsctl.Connection, since time.Time) bool {
	if c.Protocol != ipvsctl.TCP || c.State != established {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.closed[flow{c.Client, c.Virtual}].After(since) {
		return false
	}
	for _, socket := range w.sockets {
		if stats, err := socket.Stats(); err != nil || stats.Drops > 0 {
			w.giveUp()
			return false
		}
	}
	return true
}
