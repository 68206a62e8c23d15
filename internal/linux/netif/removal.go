package netif

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// HowToRemove returns the step that an operator can take to remove a VIP while keeping the host reachable. It is
// usually a command line. The parameter all lists the addresses of the host.
func HowToRemove(a Address, all []PresentAddress) string {
	addr := a.Prefix.Addr()
	network := a.Prefix.Masked()
	others := slicesx.Filter(all, func(p PresentAddress) bool {
		other := p.Prefix.Addr()
		return other != addr && other.Is4() == addr.Is4() && other.IsGlobalUnicast()
	})
	onInterface := func(p PresentAddress) bool { return p.Interface == a.Interface }
	inNetwork := func(p PresentAddress) bool { return onInterface(p) && p.Prefix.Masked() == network }

	command := fmt.Sprintf("ip address del %s dev %s", a.Prefix, a.Interface)
	if addr.Is4() && slices.ContainsFunc(others, inNetwork) {
		// With the first address of a network, the kernel would also remove the others.
		name := strings.ReplaceAll(a.Interface, ".", "/")
		command = fmt.Sprintf("sysctl -w net.ipv4.conf.%s.promote_secondaries=1 && %s", name, command)
	}

	permanent := slicesx.Filter(others, func(p PresentAddress) bool { return p.Proto != Protocol })
	local := a.Interface == "lo" || addr.IsLinkLocalUnicast()
	additional := a.Prefix.IsSingleIP() && len(permanent) > 0
	switch {
	case local, additional, slices.ContainsFunc(permanent, inNetwork):
		return command
	case slices.ContainsFunc(permanent, onInterface):
		return fmt.Sprintf("if this host needs no route through %s: %s", network, command)
	}
	return fmt.Sprintf("choose a different virtual address, or give this host another address on %s "+
		"before you remove %s, which is its only one there", a.Interface, addr)
}
