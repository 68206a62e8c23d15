package ipvsbench

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

const (
	instructionTime = 4 * time.Nanosecond // see guest.Options.InstructionClock
	costPause       = 10 * time.Millisecond
	costBatches     = 41
	unitsPerBatch   = 10

	tcpFIN, tcpSYN, tcpACK = 0x01, 0x02, 0x10
)

// segment is a TCP segment of a client, or a reply of the server.
type segment struct {
	reply           bool
	flags           byte
	sequence, acked uint32
	size            int
}

// shortConnection has a request and an answer of 100 bytes each.
var shortConnection = []segment{
	{flags: tcpSYN},
	{flags: tcpSYN | tcpACK, acked: 1, reply: true},
	{flags: tcpACK, sequence: 1, acked: 1},
	{flags: tcpACK, sequence: 1, acked: 1, size: 100},
	{flags: tcpACK, sequence: 1, acked: 101, size: 100, reply: true},
	{flags: tcpACK, sequence: 101, acked: 101},
	{flags: tcpFIN | tcpACK, sequence: 101, acked: 101},
	{flags: tcpFIN | tcpACK, sequence: 101, acked: 102, reply: true},
	{flags: tcpACK, sequence: 102, acked: 102},
}

// encode returns the segment as an IP packet.
func (s segment) encode(from, to netip.AddrPort) []byte {
	const headerLen = 20
	tcp := make([]byte, headerLen+s.size)
	p := rawip.Packet{Source: from.Addr(), Destination: to.Addr(), Protocol: rawip.TCP, TTL: 64, Payload: tcp}
	binary.BigEndian.PutUint16(tcp, from.Port())
	binary.BigEndian.PutUint16(tcp[2:], to.Port())
	binary.BigEndian.PutUint32(tcp[4:], s.sequence)
	binary.BigEndian.PutUint32(tcp[8:], s.acked)
	tcp[12] = headerLen / 4 << 4
	tcp[13] = s.flags
	binary.BigEndian.PutUint16(tcp[14:], 0xffff) // the window
	binary.BigEndian.PutUint16(tcp[16:], p.Checksum())
	return p.Encode()
}

// frame is an IP packet, and the cable on which it reaches the director.
type frame struct {
	cable *packet.Conn
	data  []byte
}

// reportCost plays the clients, and with NAT also the server.
func (s *costSite) reportCost() {
	outer := s.openCable("eth0")
	inner := s.openCable("eth1")
	port := uint16(10000)
	framesOf := func(segments []segment) (frames []frame) {
		client := netip.AddrPortFrom(netip.MustParseAddr(s.clients+"7"), port)
		for _, seg := range segments {
			if !seg.reply {
				frames = append(frames, frame{outer, seg.encode(client, s.service())})
			} else if s.mode == forwarding.NAT {
				frames = append(frames, frame{inner, seg.encode(s.server(), client)})
			}
		}
		return frames
	}

	handshake := shortConnection[:3]
	s.send(framesOf(handshake), directorMAC)
	acknowledgement := func() []frame { return framesOf(handshake[2:]) }
	connection := func() []frame {
		port++
		return framesOf(shortConnection)
	}
	s.ReportMetric(0, "ns/op")
	s.ReportMetric(s.instructions(acknowledgement), "instructions/packet")
	s.ReportMetric(s.instructions(connection), "instructions/connection")

	// Refusals would leave the director too.
	s.director.Do(s, func() {
		entries := 0
		err := ipvsnl.Connections(s.Context(), func(ipvsctl.Connection) bool {
			entries++
			return true
		})
		if err != nil || entries < costBatches*unitsPerBatch {
			s.Errorf("IPVS has only %d connections (error %v)", entries, err)
		}
	})
}

// openCable returns a socket that sends to an interface of the director.
func (s *costSite) openCable(ifname string) (conn *packet.Conn) {
	s.outside.Do(s, func() {
		ifi, err := rawip.Interface(ifname)
		testenv.Must(s, err)
		const noEtherType = 0 // it receives nothing
		conn, err = packet.Listen(ifi, packet.Raw, noEtherType, nil)
		testenv.Must(s, err)
	})
	s.Cleanup(func() { _ = conn.Close() })
	return conn
}

// instructions returns the usual cost of a unit of traffic, less that of sending it to another station.
func (s *costSite) instructions(unit func() []frame) float64 {
	var forwarded, discarded []time.Duration
	for range costBatches {
		var batch []frame
		for range unitsPerBatch {
			batch = append(batch, unit()...)
		}
		discarded = append(discarded, s.send(batch, absentMAC))
		before := s.sentByDirector()
		forwarded = append(forwarded, s.send(batch, directorMAC))
		letRun(costPause) // the kernel rarely leaves a batch to ksoftirqd
		if sent := s.sentByDirector() - before; sent < len(batch) {
			s.Fatalf("the director has forwarded %d of %d packets", sent, len(batch))
		}
	}
	slices.Sort(forwarded)
	slices.Sort(discarded)
	const quartile = costBatches / 4 // an interrupt of the timer can hit every second batch
	return float64((forwarded[quartile] - discarded[quartile]) / instructionTime / unitsPerBatch)
}

// send returns how long it takes to send the frames. The kernel forwards each one within the system call.
func (s *costSite) send(frames []frame, mac string) time.Duration {
	to, err := net.ParseMAC(mac)
	testenv.Must(s, err)
	etherType := uint16(rawip.EtherIPv4)
	if s.service().Addr().Is6() {
		etherType = rawip.EtherIPv6
	}
	from := net.HardwareAddr{2, 0, 0, 0, 0, 9}
	header := binary.BigEndian.AppendUint16(slices.Concat(to, from), etherType)
	var encoded [][]byte
	for _, f := range frames {
		encoded = append(encoded, slices.Concat(header, f.data))
	}
	address := &packet.Addr{HardwareAddr: to}

	letRun(costPause) // other work ends, and a new time slice begins
	began := time.Now()
	for i, f := range frames {
		if _, err := f.cable.WriteTo(encoded[i], address); err != nil {
			s.Fatal(err)
		}
	}
	return time.Since(began)
}

// sentByDirector returns how many frames have left the director.
func (s *costSite) sentByDirector() (frames int) {
	s.outside.Do(s, func() {
		for _, link := range testenv.List(s, netlink.LinkList) {
			frames += int(link.Attrs().Statistics.RxPackets)
		}
	})
	return frames
}
