package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
)

// isRedirectTarget reports whether a NAT rule sends packets to a socket that listens on this port. Its clients may then
// connect to another port, and get through although this one is closed or has no socket on the VIP.
func (e *examination) isRedirectTarget(protocol string, port uint16) bool {
	if e.Segment == nil {
		return false
	}
	for to := range e.Segment.Redirects {
		if to.Port == port && e.receivesRedirect(protocol, netip.AddrPortFrom(to.Address, port)) {
			return true
		}
	}
	return false
}

// receivesRedirect reports whether a socket on this host gets the packets that are redirected to an address and port.
// An invalid address stands for that of the interface on which they arrive.
func (e *examination) receivesRedirect(protocol string, to netip.AddrPort) bool {
	if !to.Addr().IsValid() {
		return slices.ContainsFunc(e.Host.Listeners, func(l facts.Listener) bool {
			return l.Protocol == protocol && l.At.Port() == to.Port() && !l.At.Addr().IsLoopback()
		})
	}
	_, isVIP := e.blockOf(to.Addr())
	isLocal := isVIP || to.Addr().IsLoopback() || e.hasAddress(to.Addr())
	return isLocal && e.listens(protocol, to)
}

// redirectDoubt explains why we can't tell whether clients reach a port for which isRedirectTarget is true.
func redirectDoubt(port uint16) string {
	return fmt.Sprintf("a NAT rule redirects clients to port %d, and the firewall test doesn't cover that", port)
}
