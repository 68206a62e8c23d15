package vrrpsock

import (
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/vrrp"
)

// parseHeader removes the IP header from the received packet b, and fills d. It returns false
// if b is not a complete packet of protocol 112. It ignores padding after the packet.
func parseHeader(b []byte, d *vrrp.Datagram) bool {
	p, ok := rawip.Parse(b)
	if !ok || p.Protocol != vrrp.Protocol || p.Length > len(b) {
		return false
	}
	d.Source = p.Source
	d.Destination = p.Destination
	d.TTL = p.TTL
	d.Payload = p.Payload
	return true
}

// parseEarly is like parseHeader, but for a packet that was captured ahead of the firewall. It also verifies the IPv4
// header checksum, because the kernel hasn't done so yet.
func parseEarly(b []byte, d *vrrp.Datagram) bool {
	if !parseHeader(b, d) {
		return false
	}
	if d.Source.Is6() {
		return true
	}
	headerLen := 4 * int(b[0]&0xf) // the field IHL counts words of 4 bytes
	return rawip.Checksum(b[:headerLen]) == 0
}
