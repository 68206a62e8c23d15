package netif

import (
	"encoding/json"
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestOutageRestoresAddressesAndRoutes(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	index := link.Attrs().Index
	addForeign(t, link, "192.0.2.1/24")
	six := &netlink.Addr{IPNet: ipNet("2001:db8::1/64"), Flags: unix.IFA_F_NODAD} // without a search for duplicates
	must(t, netlink.AddrAdd(link, six))
	routes := []netlink.Route{
		// The second needs the first.
		{LinkIndex: index, Dst: ipNet("198.51.100.0/24"), Gw: net.ParseIP("192.0.2.254")},
		{LinkIndex: index, Gw: net.IPv4(192, 0, 2, 254), Priority: 100, Src: net.IPv4(192, 0, 2, 1), MTU: 1400},
		{LinkIndex: index, Dst: ipNet("203.0.113.0/24"), Gw: net.IPv4(192, 0, 2, 253), Table: 100},
		{LinkIndex: index, Dst: ipNet("2001:db8:1::/48"), Gw: net.ParseIP("2001:db8::fe")},
		{
			Dst: ipNet("203.0.113.128/25"),
			MultiPath: []*netlink.NexthopInfo{
				{LinkIndex: index, Gw: net.IPv4(192, 0, 2, 251)},
				{LinkIndex: index, Gw: net.IPv4(192, 0, 2, 252)},
			},
		},
	}
	for _, r := range routes {
		must(t, netlink.RouteAdd(&r))
	}
	// Ignore routes that the kernel adds, because their time and order vary.
	state := func() string {
		t.Helper()
		var all []string
		queries := []string{
			"-4 -o route show table all",
			"-6 route show table all",
			"-6 -o address show scope global",
		}
		for _, args := range queries {
			out, err := exec.Command(testenv.Tool(t, "ip"), strings.Fields(args)...).CombinedOutput()
			if err != nil {
				t.Fatalf("ip %s: %v: %s", args, err, out)
			}
			for line := range strings.Lines(string(out)) {
				if !strings.Contains(line, "proto kernel") {
					all = append(all, line)
				}
			}
		}
		slices.Sort(all)
		return strings.Join(all, "")
	}
	before := state()
	o, err := NewOutage(t.Context(), "eth0")
	must(t, err)
	// Another process may call End.
	text, err := json.Marshal(o)
	must(t, err)
	must(t, o.Begin())
	during := state()
	if strings.Contains(during, "2001:db8::1/64") || strings.Contains(during, "via 192.0.2.254") {
		t.Fatalf("the addresses and routes still exist: %s", during)
	}
	var again Outage
	must(t, json.Unmarshal(text, &again))
	for range 2 { // a second call changes nothing
		must(t, again.End())
	}
	defer func() {
		if t.Failed() {
			t.Logf("before:\n%s\nafter:\n%s", before, state())
		}
	}()
	testenv.Await(t, "the previous state", func() bool { return state() == before })
	again.MAC = "02:00:00:00:00:01"
	if err := again.End(); err == nil {
		t.Error("another interface of that name was brought up")
	}
	if _, err := NewOutage(t.Context(), "eth9"); err == nil {
		t.Error("NewOutage accepts a missing interface")
	}
}
