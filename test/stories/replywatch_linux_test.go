package stories

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"

	"github.com/haldir-lb/haldir/internal/lab"
)

// ReplyWatch counts the packets from an address that arrive at the router, by the node that sent them.
type ReplyWatch struct {
	conn   *packet.Conn
	stop   chan struct{} // closed before conn is
	ended  chan struct{}
	counts map[Origin]int
	err    error
}

// Origin is the node that sent a packet, and the TTL of the packet.
type Origin struct {
	Node string // its MAC address if it does not belong to the lab
	TTL  uint8
}

// offsetSourceMAC is the offset of the source address in an Ethernet frame.
const offsetSourceMAC = 6

// format has the offsets of an IPv4 or IPv6 header's fields in an Ethernet frame.
type format struct {
	etherType int
	ttl       int // the offset of the TTL or hop limit
	source    int // the offset of the source address
	end       int // the offset of the first byte after the IP header
}

var (
	format4 = format{etherType: 0x0800, ttl: 22, source: 26, end: 34}
	format6 = format{etherType: 0x86dd, ttl: 21, source: 22, end: 54}
)

// filter returns a BPF program that accepts the headers of the packets from source.
func (f format) filter(source netip.Addr) []bpf.Instruction {
	drop := bpf.RetConstant{Val: 0}
	accept := bpf.RetConstant{Val: uint32(f.end)}
	var program []bpf.Instruction
	address := source.AsSlice()
	for at := 0; at < len(address); at += 4 {
		word := binary.BigEndian.Uint32(address[at:])
		program = append(program,
			bpf.LoadAbsolute{Off: uint32(f.source + at), Size: 4},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: word, SkipTrue: 1},
			drop,
		)
	}
	if source.Is6() {
		// Ignore ICMPv6, such as neighbor advertisements.
		const offsetNextHeader = 20
		const icmpv6 = 58
		program = append(program,
			bpf.LoadAbsolute{Off: offsetNextHeader, Size: 1},
			bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: icmpv6, SkipTrue: 1},
			drop,
		)
	}
	return append(program, accept)
}

// watchReplies starts to count the packets from source.
func watchReplies(c *lab.Cluster, source netip.Addr) (*ReplyWatch, error) {
	f := format4
	if source.Is6() {
		f = format6
	}
	filter, err := bpf.Assemble(f.filter(source))
	if err != nil {
		return nil, fmt.Errorf("assembling a filter: %w", err)
	}
	w := &ReplyWatch{
		stop:   make(chan struct{}),
		ended:  make(chan struct{}),
		counts: make(map[Origin]int),
	}
	err = c.Node(lab.Router).Do(func() error {
		ifi, err := net.InterfaceByName(lab.Interface)
		if err != nil {
			return err
		}
		w.conn, err = packet.Listen(ifi, packet.Raw, f.etherType, &packet.Config{Filter: filter})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("listening on the router: %w", err)
	}
	go func() {
		defer close(w.ended)
		w.err = w.count(c, f)
	}()
	return w, nil
}

func (w *ReplyWatch) count(c *lab.Cluster, f format) error {
	frame := make([]byte, f.end)
	for {
		n, _, err := w.conn.ReadFrom(frame)
		if err != nil {
			select {
			case <-w.stop:
				return nil
			default:
				return fmt.Errorf("listening on the router: %w", err)
			}
		}
		if n < f.end {
			continue
		}
		mac := net.HardwareAddr(frame[offsetSourceMAC : offsetSourceMAC+6])
		origin := Origin{Node: nodeOf(c, mac), TTL: frame[f.ttl]}
		if origin.Node == "" {
			origin.Node = mac.String()
		}
		w.counts[origin]++
	}
}

// Stop ends the watch and returns the counts.
func (w *ReplyWatch) Stop() (map[Origin]int, error) {
	close(w.stop)
	err := w.conn.Close()
	<-w.ended
	return w.counts, errors.Join(w.err, err)
}
