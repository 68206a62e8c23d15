package clientwatch

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// FullRemedy is the next step if all real servers have reached their upper limit.
const FullRemedy = "raise upper, which also counts closed connections for two minutes"

// Remedy returns the next step for failed attempts at some servers, and their likely cause. If the symptom has a
// harmless explanation, it names both.
func Remedy(s config.Service, o Outcome, servers ...netip.Addr) string {
	where := safetext.List(slicesx.Map(servers, netip.Addr.String))
	cause := "a firewall drops requests or answers"
	const forged = "a router drops the answers as forged" // the doctor cannot see that
	answersPass := o.Symptom == Refused || o.Symptom == Undelivered
	switch {
	case slices.ContainsFunc(servers, netip.Addr.IsLoopback):
		where = "this director"
		cause = "its server does not listen on the virtual address"
	case s.Forward == forwarding.NAT && s.Attributes.OnePacket:
		cause = "one_packet keeps the director from translating the answers"
	case s.Forward == forwarding.NAT && o.Nearby && !answersPass:
		return fmt.Sprintf(`use forward = "snat", or test from another network: `+
			"the failing clients are in the network of %s, so the answers bypass this director", where)
	case s.Forward == forwarding.DR && o.Routed:
		return fmt.Sprintf(`use forward = "tun", or put %s into a network of this director: `+
			"there is a router in between, which dr cannot cross", where)
	case s.Forward == forwarding.NAT && o.Symptom == Unreplied: // the counters do not show where the clients are
		cause = `the route back to clients bypasses this director (clients in the same network need forward = "snat")`
	case s.Forward == forwarding.NAT:
		cause = "the route back to clients bypasses this director"
	case s.Forward == forwarding.TUN:
		cause = "the tunnel, the virtual address or the route to clients is missing there, or " + forged
	case s.Forward == forwarding.DR:
		cause = "the virtual address or the route to clients is missing there, or the gateway there is this director, " +
			"or " + forged
	}
	const ignored = "these clients ignore the answers"
	either := func(where, fault, harmless string) string {
		return fmt.Sprintf("run haldir doctor on %s; either %s, or %s", where, fault, harmless)
	}
	switch o.Symptom {
	case Refused:
		return fmt.Sprintf("start the program on %s, or correct its port: it refuses all connections", where)
	case OnlyNew:
		return either(where, cause, ignored+", because open connections still carry packets")
	case Undelivered:
		const fault = "the answers pass it but have no route to the clients"
		return either("this director", fault, ignored)
	case Abandoned:
		const fault = "it refuses the connections or its answers get lost"
		const harmless = "a monitor ignores the answers"
		return either(where, fault, harmless)
	case Unreplied:
		return either(where, cause, "these datagrams need no answer")
	}
	return fmt.Sprintf("run haldir doctor on %s; probably %s", where, cause)
}
