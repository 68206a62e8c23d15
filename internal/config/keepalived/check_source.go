package keepalived

import "net/netip"

// checkSource translates bindto and bind_if of the checker c into the source of b.
//
// All nodes share that setting, and a node can't make a check from an address that it doesn't have. An address is
// therefore left out if another node's file shows that it isn't meant for that node.
func (t *translator) checkSource(c *statement, b *block) {
	device := c.get("bind_if")
	line := t.lastValid(c.all("bindto"), "an address", func(line *statement) bool { return boundTo(line).IsValid() })
	address := boundTo(line)
	switch {
	case line == nil || address.IsUnspecified():
		b.copy("source", device)
	case !t.othersBindTo(address):
		b.copy("source", device)
		t.notes.urgent(line.Place, line.text(),
			"was left out, because it differs between the nodes, which share one config. "+
				"Unless the real servers accept checks from the address that the routes choose, the pool stays empty: "+
				"test that with `haldir check --probe` on each node. source in the check can name an interface")
	default:
		b.text(line.Place, "source", address.String())
		t.notes.urgent(line.Place, line.text(),
			"became source on all nodes, and a node that lacks this address can't check, so its pool stays empty: "+
				"unless every node has it, even as backup, name the interface in source instead, or remove it")
		if device != nil {
			t.notes.differs(device.Place, device.name,
				"the routes choose the interface, because source is either an address or an interface")
		}
	}
}

// boundTo returns the address in a bindto line, or the zero address.
func boundTo(line *statement) netip.Addr {
	address, _ := netip.ParseAddr(bareAddress(line.arg(0)))
	return address
}

// othersBindTo reports whether every other node's file has a check with this source address.
func (t *translator) othersBindTo(address netip.Addr) bool {
	if t.othersBinding == nil {
		t.othersBinding = map[netip.Addr]int{}
		for _, root := range t.others {
			seen := map[netip.Addr]bool{}
			for _, line := range root.within("bindto") {
				if bound := boundTo(line); !seen[bound] {
					seen[bound] = true
					t.othersBinding[bound]++
				}
			}
		}
	}
	return t.othersBinding[address] == len(t.others)
}
