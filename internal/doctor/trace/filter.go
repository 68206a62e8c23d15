package trace

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/net/bpf"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// snapLength is how many bytes of each frame are captured, which is enough for all the headers of a tunnel packet.
const snapLength = 192

// accept is the BPF instruction that ends the filter and captures the frame.
var accept = bpf.RetConstant{Val: snapLength}

// addressFilter returns a BPF program that accepts Ethernet frames to or from any of the addresses, ignoring invalid
// ones. It also accepts all tunnel packets, whose inner addresses Watch.belongs checks later.
func addressFilter(addresses ...netip.Addr) []bpf.Instruction {
	const ip = etherLen // where the IP header begins
	const (
		protocol4At    = ip + 9
		source4At      = ip + 12
		destination4At = ip + 16
		protocol6At    = ip + 6
		source6At      = ip + 8
		destination6At = ip + 24
	)
	// An IPv4 header has no fixed length. LoadMemShift reads the length, and LoadIndirect adds it to its offset.
	loadHeaderLength := bpf.LoadMemShift{Off: ip}
	loadUDPPayload4 := bpf.LoadIndirect{Off: ip + udpLen, Size: 2}
	loadUDPPayload6 := bpf.LoadAbsolute{Off: ip + rawip.Header6 + udpLen, Size: 2}
	ip4 := ifTunnel(protocol4At, loadHeaderLength, loadUDPPayload4)
	ip6 := ifTunnel(protocol6At, loadUDPPayload6)
	for _, addr := range addresses {
		bytes := addr.AsSlice()
		if addr.Is4() {
			ip4 = slices.Concat(ip4, ifBytes(source4At, bytes), ifBytes(destination4At, bytes))
		} else if addr.Is6() {
			ip6 = slices.Concat(ip6, ifBytes(source6At, bytes), ifBytes(destination6At, bytes))
		}
	}
	refuse := bpf.RetConstant{Val: 0}
	ip4 = append(ip4, refuse)
	ip6 = append(ip6, refuse)
	return slices.Concat(
		[]bpf.Instruction{bpf.LoadAbsolute{Off: etherTypeAt, Size: 2}},
		ifEqual(rawip.EtherIPv4, ip4...),
		ifEqual(rawip.EtherIPv6, ip6...),
		[]bpf.Instruction{refuse})
}

// ifEqual returns BPF code that runs then if the accumulator equals value, and skips it otherwise.
func ifEqual(value uint32, then ...bpf.Instruction) []bpf.Instruction {
	jump := bpf.JumpIf{Cond: bpf.JumpEqual, Val: value, SkipFalse: uint8(len(then))}
	return append([]bpf.Instruction{jump}, then...)
}

// ifTunnel returns BPF code that accepts tunnel packets. It recognizes them by the IP protocol number at offset
// protocolAt, or by a UDP payload that starts like a GUE header. The instructions in load must fetch the first two
// bytes of that payload.
func ifTunnel(protocolAt uint32, load ...bpf.Instruction) []bpf.Instruction {
	// After masking, the value equals the inner protocol number only if the gueKind bits are all 0.
	mask := bpf.ALUOpConstant{Op: bpf.ALUOpAnd, Val: gueKind<<8 | 0xff}
	gue := slices.Concat(
		load,
		[]bpf.Instruction{mask},
		ifEqual(rawip.IPIP, accept),
		ifEqual(rawip.IPv6, accept))
	return slices.Concat(
		[]bpf.Instruction{bpf.LoadAbsolute{Off: protocolAt, Size: 1}},
		ifEqual(rawip.IPIP, accept),
		ifEqual(rawip.IPv6, accept),
		ifEqual(rawip.GRE, accept),
		ifEqual(rawip.UDP, gue...))
}

// ifBytes returns BPF code that accepts a frame if it contains bytes at offset at. The length of bytes must be a
// multiple of 4.
func ifBytes(at uint32, bytes []byte) []bpf.Instruction {
	then := []bpf.Instruction{accept}
	// Build the code backward, because each comparison needs to know how many instructions to skip.
	for i := len(bytes) - 4; i >= 0; i -= 4 {
		loadWord := bpf.LoadAbsolute{Off: at + uint32(i), Size: 4}
		word := binary.BigEndian.Uint32(bytes[i:])
		compare := ifEqual(word, then...)
		then = append([]bpf.Instruction{loadWord}, compare...)
	}
	return then
}
