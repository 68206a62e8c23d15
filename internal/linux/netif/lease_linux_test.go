package netif

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestKernelLeasesLocalRoutes(t *testing.T) {
	newVeth(t, "vk0", "vk1")
	ip := func(args string) string {
		out, err := exec.Command("ip", strings.Fields(args)...).CombinedOutput()
		testenv.Must(t, err)
		return string(out)
	}
	ip("link set lo up")
	ip("address add 192.0.2.102/32 dev lo") // as on a node that was set up as a real server by hand
	defer ip("address del 192.0.2.102/32 dev lo")
	testenv.Must(t, LeaseLocal(netip.MustParseAddr("192.0.2.102")))
	kept, ended := netip.MustParseAddr("192.0.2.100"), netip.MustParseAddr("192.0.2.101")
	six := netip.MustParseAddr("2001:db8::100")
	trySetRouting(t, Routing{Routes: []VirtualRoute{LocalRoute(six)}})
	defer trySetRouting(t, Routing{})
	for _, a := range []netip.Addr{kept, ended, six, kept, six} { // the last two are renewals
		testenv.Must(t, LeaseLocal(a))
	}
	testenv.Must(t, EndLeases(t.Context(), []netip.Addr{kept}))
	local := ip("-4 route show table local")
	if !strings.Contains(local, "local "+kept.String()) || strings.Contains(local, ended.String()) {
		t.Errorf("the local routes are\n%swant one for %s, and none for %s", local, kept, ended)
	}
	if lease := ip("-oneline address show to " + leaseHolder.String()); !strings.Contains(lease, " dynamic ") {
		t.Errorf("the IPv4 lease doesn't expire: %s", lease)
	}
	route := ip("-6 route show table local " + six.String())
	if strings.Count(route, "\n") != 1 || !strings.Contains(route, "expires") {
		t.Errorf("the IPv6 routes are\n%swant one that expires", route)
	}
	testenv.Must(t, EndLeases(t.Context(), nil))
	if local := ip("-4 route show table local"); strings.Contains(local, kept.String()) {
		t.Errorf("a lease is left:\n%s", local)
	}
}
