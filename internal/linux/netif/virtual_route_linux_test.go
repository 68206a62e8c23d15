package netif

import (
	"errors"
	"net/netip"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// ip runs the ip command, to verify the kernel without our code.
func ip(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command(testenv.Tool(t, "ip"), args...).CombinedOutput()
	if err != nil {
		t.Fatalf("ip %s: %v: %s", strings.Join(args, " "), err, out)
	}
	words := strings.Fields(string(out))
	return strings.Join(words, " ")
}

// ipShows checks that a query of the ip command finds an object with some fields, which are in JSON.
func ipShows(t *testing.T, query, fields string) {
	t.Helper()
	args := strings.Fields("-json " + query)
	testenv.HasObject(t, ip(t, args...), fields)
}

// route parses a route in the syntax of the ip command.
func route(s string) VirtualRoute {
	r := VirtualRoute{Table: MainTable}
	words := strings.Fields(s)
	if words[0] == string(Blackhole) {
		r.Kind, words = Blackhole, words[1:]
	}
	r.Destination = netip.MustParsePrefix(words[0])
	for option := range slices.Chunk(words[1:], 2) {
		name, value := option[0], option[1]
		switch name {
		case "via":
			r.Gateway = netip.MustParseAddr(value)
		case "dev":
			r.Interface = value
		case "src":
			r.Source = netip.MustParseAddr(value)
		case "table":
			r.Table = mustAtoi(value)
		case "metric":
			r.Metric = mustAtoi(value)
		}
	}
	return r
}

func mustAtoi(text string) int {
	n, err := strconv.Atoi(text)
	if err != nil {
		panic(err)
	}
	return n
}

// trySetRouting calls SetRouting, and leaves the failures of single routes and rules to the caller.
func trySetRouting(t *testing.T, desired Routing) RoutingResult {
	t.Helper()
	result, err := NewDirector().SetRouting(t.Context(), desired)
	must(t, err)
	return result
}

func TestSetRoutingChangesOnlyOurs(t *testing.T) {
	link, _ := newVeth(t, "vr0", "vr1")
	addForeign(t, link, "192.0.2.1/24")
	addForeign(t, link, "2001:db8::1/64")
	must(t, netlink.RouteAdd(&netlink.Route{
		LinkIndex: link.Attrs().Index,
		Dst:       ipNet("198.51.100.0/24"),
		Gw:        ipNet("192.0.2.9/32").IP,
	}))
	// Ignore link-local addresses that the kernel adds.
	everything := func() string {
		return ip(t, "route") +
			ip(t, "-6", "route", "show", "2001:db8::/16") +
			ip(t, "-6", "route", "show", "proto", "72") + // RouteProtocol
			ip(t, "rule") +
			ip(t, "-6", "rule")
	}
	before := everything()
	desired := Routing{
		Routes: []VirtualRoute{
			route("0.0.0.0/0 via 192.0.2.254 dev vr0 src 192.0.2.1 table 100"),
			route("203.0.113.0/24 dev vr0 metric 2"),
			route("blackhole 203.0.113.128/25"),
			route("2001:db8:1::/48 via 2001:db8::fe"),
			route("198.51.100.0/24 via 192.0.2.9"), // exists already, and belongs to another program
		},
		Rules: []VirtualRule{
			{From: netip.MustParsePrefix("192.0.2.100/32"), Table: 100, Priority: 1000},
			{To: netip.MustParsePrefix("2001:db8:2::/48"), IPv6: true, Table: 100, Priority: 1001, Mark: 7},
		},
	}
	result := trySetRouting(t, desired)
	if len(result.Failed) != 0 || len(result.Added) != 6 {
		t.Fatalf("result %+v, want 6 added", result)
	}
	tests := map[string]string{
		"route show table 100": `{"dst": "default", "gateway": "192.0.2.254", "dev": "vr0", "protocol": "72",
			"prefsrc": "192.0.2.1"}`,
		"route show proto 72":       `{"dst": "203.0.113.0/24", "dev": "vr0", "scope": "link", "metric": 2}`,
		"route show type blackhole": `{"type": "blackhole", "dst": "203.0.113.128/25", "protocol": "72"}`,
		"-6 route show proto 72": `{"dst": "2001:db8:1::/48", "gateway": "2001:db8::fe", "dev": "vr0", "metric": 1024,
			"pref": "medium"}`,
		"rule show pref 1000": `{"src": "192.0.2.100", "table": "100", "protocol": "72"}`,
		"-6 rule show pref 1001": `{"src": "all", "dst": "2001:db8:2::", "dstlen": 48, "fwmark": "0x7", "table": "100",
			"protocol": "72"}`,
	}
	for query, want := range tests {
		ipShows(t, query, want)
	}
	again := trySetRouting(t, desired)
	if len(again.Added) > 0 || len(again.Removed) > 0 || len(again.Failed) > 0 {
		t.Errorf("the second time: %+v, want nothing to do", again)
	}
	// Replace the gateway without removing the route.
	desired.Routes[0].Gateway = netip.MustParseAddr("192.0.2.253")
	replacement := []string{"route default via 192.0.2.253 dev vr0 src 192.0.2.1 table 100"}
	changed := trySetRouting(t, desired)
	if !slices.Equal(changed.Added, replacement) || len(changed.Removed) != 0 {
		t.Errorf("another gateway: %+v, want it replaced", changed)
	}
	gone := trySetRouting(t, Routing{})
	if len(gone.Removed) != 6 || len(gone.Failed) != 0 {
		t.Errorf("at the end: %+v, want 6 removed", gone)
	}
	if after := everything(); after != before {
		t.Errorf("at the end:\n%s\nwant as before:\n%s", after, before)
	}
}

func TestAnotherProgramsRouteIsNotReplaced(t *testing.T) {
	link, _ := newVeth(t, "vf0", "vf1")
	addForeign(t, link, "192.0.2.1/24")
	must(t, netlink.RouteAdd(&netlink.Route{
		LinkIndex: link.Attrs().Index,
		Dst:       ipNet("203.0.113.0/24"),
		Gw:        ipNet("192.0.2.9/32").IP,
	}))
	result := trySetRouting(t, Routing{Routes: []VirtualRoute{
		route("203.0.113.0/24 via 192.0.2.254"),
		route("203.0.114.0/24 via 192.0.2.254"),
	}})
	if len(result.Failed) != 1 || !strings.Contains(result.Failed[0].Error(), "another program's route") {
		t.Errorf("failed %v, want the one that is in the way", result.Failed)
	}
	// The other route is added.
	if !slices.Equal(result.Added, []string{"route 203.0.114.0/24 via 192.0.2.254"}) {
		t.Errorf("added %q, want the other one", result.Added)
	}
	onlyTheirs := `[{"gateway": "192.0.2.9", "dev": "vf0", "protocol": null}]`
	testenv.Contains(t, []byte(ip(t, "-json", "route", "show", "203.0.113.0/24")), []byte(onlyTheirs))
	trySetRouting(t, Routing{})
}

func TestARouteWithASourceGoesBeforeThatOfTheHost(t *testing.T) {
	link, _ := newVeth(t, "vq0", "vq1")
	addForeign(t, link, "192.0.2.1/24")
	addForeign(t, link, "192.0.2.100/24")
	addForeign(t, link, "192.0.2.101/24")
	ip(t, strings.Fields("route add default via 192.0.2.9")...)
	ip(t, strings.Fields("neighbour add 192.0.2.9 lladdr 02:00:00:00:00:09 dev vq0 nud stale")...)
	before := ip(t, "route")
	for _, source := range []string{"192.0.2.100", "192.0.2.101"} {
		desired := Routing{Routes: []VirtualRoute{
			route("0.0.0.0/0 via 192.0.2.9 src " + source),
			route("192.0.2.0/24 dev vq0 src " + source),
		}}
		NewDirector().AddRouting(t.Context(), Routing{Routes: desired.Routes[:1]})
		must(t, trySetRouting(t, desired).Err())
		for _, to := range []string{"203.0.113.7", "203.0.113.8", "192.0.2.7"} {
			ipShows(t, "route get "+to, `{"prefsrc": "`+source+`"}`)
		}
		if ours := ip(t, "-json", "route", "show", "proto", "72"); strings.Count(ours, `"prefsrc"`) != 2 {
			t.Errorf("our routes are %q, want two", ours)
		}
	}
	must(t, trySetRouting(t, Routing{}).Err())
	if after := ip(t, "route"); after != before {
		t.Errorf("the routes are %q, want %q", after, before)
	}
}

func TestAYieldingRouteLeavesThatOfTheHostInEffect(t *testing.T) {
	link, _ := newVeth(t, "vy0", "vy1")
	addForeign(t, link, "192.0.2.1/24")
	addForeign(t, link, "192.0.2.100/24")
	routes := []VirtualRoute{route("192.0.2.0/24 dev vy0 src 192.0.2.100")}
	desired := Routing{Routes: routes, Yielding: routes}
	NewDirector().AddRouting(t.Context(), desired.Without(Routing{}))
	if err := trySetRouting(t, desired).Err(); !errors.Is(err, errRouteConflict) {
		t.Errorf("the error is %v, want a conflict", err)
	}
	ipShows(t, "route get 192.0.2.7", `{"prefsrc": "192.0.2.1"}`)
}

func TestInvalidRouteIsReported(t *testing.T) {
	newVeth(t, "vn0", "vn1")
	tests := map[string]string{
		"203.0.113.0/24 via 198.51.100.1": "network is unreachable",
		"203.0.113.0/24 dev none":         "no such interface: none",
	}
	for text, want := range tests {
		result := trySetRouting(t, Routing{Routes: []VirtualRoute{route(text)}})
		if len(result.Failed) != 1 {
			t.Errorf("%s: failed %v, want one failure", text, result.Failed)
			continue
		}
		message := result.Failed[0].Error()
		if !strings.Contains(message, want) || !strings.Contains(message, "203.0.113.0/24") {
			t.Errorf("%s: failed %v, want %q", text, result.Failed, want)
		}
	}
}

func TestUnusualRoutesOfOtherProgramsAreNotReplaced(t *testing.T) {
	link, _ := newVeth(t, "vu0", "vu1")
	addForeign(t, link, "192.0.2.1/24")
	trySetRouting(t, Routing{Routes: []VirtualRoute{route("203.0.113.0/24 via 192.0.2.253")}})
	ip(t, strings.Fields("route prepend 203.0.113.0/24 via 192.0.2.9")...)
	ip(t, strings.Fields("route add 203.0.114.0/24 nexthop via 192.0.2.8 nexthop via 192.0.2.9")...)
	before := ip(t, "route")
	desired := []VirtualRoute{route("203.0.113.0/24 via 192.0.2.254"), route("203.0.114.0/24 via 192.0.2.254")}
	result := trySetRouting(t, Routing{Routes: desired})
	if len(result.Failed) != 2 {
		t.Errorf("failed %v, want two routes", result.Failed)
	}
	for _, failure := range result.Failed {
		if !errors.Is(failure, errRouteConflict) {
			t.Errorf("failure %v, want that a route is in the way", failure)
		}
	}
	if after := ip(t, "route"); after != before {
		t.Errorf("the routes are %s, want %s", after, before)
	}
	trySetRouting(t, Routing{})
}

func TestKernelFiltersRoutesByProtocol(t *testing.T) {
	link, _ := newVeth(t, "vk0", "vk1")
	addForeign(t, link, "192.0.2.1/24")
	addForeign(t, link, "2001:db8::1/64")
	trySetRouting(t, Routing{Routes: []VirtualRoute{
		route("203.0.113.0/24 via 192.0.2.9"),
		route("2001:db8:1::/48 via 2001:db8::9"),
	}})
	defer trySetRouting(t, Routing{})
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		request := routesRequest(family, RouteProtocol)
		sent, err := nldump.List(t.Context(), unix.RTM_GETROUTE, request, func(body []byte) (routeMessage, bool) {
			r, _ := decodeRoute(body, family)
			return r, true
		})
		if err != nil || len(sent) != 1 {
			t.Errorf("family %d: the kernel sent %+v, %v; want only our route", family, sent, err)
		}
	}
}
