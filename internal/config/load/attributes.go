package load

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/forwarding"
)

const maskLegal = `a mask such as "255.255.255.0", or its length: "/24"`

// parseMask reads the mask that groups clients for persistence.
func parseMask(text string) (uint8, problem) {
	if length, ok := strings.CutPrefix(text, "/"); ok {
		n, err := strconv.ParseUint(length, 10, 8)
		if err != nil || n < 1 || n > 32 {
			return 0, problem{message: "not the length of a mask", legal: `"/1" to "/32"`}
		}
		return uint8(n), problem{}
	}
	addr, err := netip.ParseAddr(text)
	if err != nil || !addr.Is4() {
		return 0, problem{message: "not a mask", legal: maskLegal}
	}
	bits, size := net.IPMask(addr.AsSlice()).Size()
	switch {
	case size == 0:
		return 0, problem{message: "a mask with a gap", legal: maskLegal}
	case bits == 0:
		return 0, problem{message: "this mask puts all clients on one real server", legal: maskLegal}
	default:
		return uint8(bits), problem{}
	}
}

// checkAttributes checks that the keys for the service's kernel entry are consistent with one another.
func (b *serviceBlock) checkAttributes() {
	notUDP := b.valid("protocol") && b.Protocol != "udp"
	if b.valid("persistence") && b.Persistence == 0 {
		for _, key := range []string{"persistence_mask", "persistence_prefix", "persistence_engine"} {
			if b.isSet(key) {
				b.found.add(b.at(key), problem{
					message: "no effect without persistence",
					legal:   "set persistence too, or leave it out",
				})
			}
		}
	} else if b.isSet("persistence_engine") && notUDP {
		b.found.add(b.at("persistence_engine"), problem{
			message: fmt.Sprintf("the engine %s supports only UDP", b.Attributes.PersistenceEngine),
			legal:   `only with protocol = "udp"`,
		})
	}

	if b.Attributes.OnePacket && notUDP {
		b.found.add(b.at("one_packet"), problem{
			message: "only UDP datagrams can be balanced one by one",
			legal:   `only with protocol = "udp"`,
		})
	}
	// This is only a warning, because syslog needs no answers. The engine for SIP translates answers without an entry.
	flowless := b.Attributes.OnePacket && b.Protocol == "udp"
	needsFlow := b.Forward == forwarding.NAT && b.Attributes.PersistenceEngine == ""
	if flowless && needsFlow {
		b.found.warn(b.at("one_packet"), problem{
			message: "with nat no client gets an answer, " +
				"because the director needs the state of a flow to translate it",
			legal: `forward = "dr" or "tun", or a protocol without answers, such as syslog`,
		})
	}

	notDR := b.valid("forward") && b.Forward != forwarding.DR
	if b.child("receive") != nil && notDR {
		b.found.add(b.at("receive"), problem{
			message: fmt.Sprintf("no effect with forward = %q", b.Forward),
			legal:   `only with forward = "dr"`,
		})
	}
	if t := b.subtable("tunnel"); t != nil {
		b.checkTunnel(t)
	}
}

func (b *serviceBlock) checkTunnel(t *table) {
	tunnel := b.Attributes.Tunnel
	switch {
	case !t.valid("type"): // already reported
	case b.valid("forward") && b.Forward != forwarding.TUN:
		t.found.add(t.as(theBlock), problem{
			message: fmt.Sprintf("no effect with forward = %q", b.Forward),
			legal:   `only with forward = "tun"`,
		})
	case tunnel.Type == "gue" && t.child("port") == nil:
		t.found.add(t.as(theBlock), problem{
			message: `the setting "port" is missing: GUE needs a UDP port`,
			legal:   "the port that the real servers listen on",
		})
	case tunnel.Type != "gue" && t.isSet("port"):
		t.found.add(t.at("port"), problem{
			message: fmt.Sprintf("a tunnel of type %s has no port", tunnel.Type),
			legal:   `only with type = "gue"`,
		})
	case tunnel.Type == "ipip" && tunnel.Checksum != "none":
		t.found.add(t.at("checksum"), problem{
			message: "a tunnel of type ipip has no checksum",
			legal:   `only with type = "gue" or "gre"`,
		})
	case tunnel.Type == "gre" && tunnel.Checksum == "remote":
		t.found.add(t.at("checksum"), problem{
			message: "a tunnel of type gre does not support remote checksums",
			legal:   "none, full",
		})
	}
}
