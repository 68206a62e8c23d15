package linger

import "net/netip"

// enoughRefusals is how many connections to one port must be refused within half a minute before the linger ends. A
// program that needs the VIP keeps trying, whereas a monitoring agent asks once.
const enoughRefusals = 3

// programs tracks whether a linger is in the way of the old master's own programs. The VIP is still local there, so
// their connections to it never reach the new master. Neither can they connect from it, because the new master keeps
// the answer to a SYN. There's no way to exempt them, so the linger ends.
type programs struct {
	// served has the VIP's ports that were in use when the linger started. A refusal on any other port proves nothing,
	// because the new master would most likely refuse it too. It's nil until the first count, and then never modified.
	served     map[uint16]bool
	refused    uint16         // a served port on which a program keeps being refused; zero if there's none
	unanswered netip.AddrPort // see Count.Unanswered
}

func (p programs) count(c Count) programs {
	if p.served == nil {
		p.served = c.Served
	}
	p.unanswered = c.Unanswered
	for port, n := range c.Refused {
		if p.served[port] && n >= enoughRefusals {
			p.refused = max(p.refused, port)
		}
	}
	return p
}
