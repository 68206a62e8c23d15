package routed

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// daemon is a routing daemon with its packaged example.
type daemon struct {
	name    string
	process string // the one that a tracker watches
	start   func(*host)
}

var daemons = []daemon{
	{name: "BIRD", process: "bird", start: (*host).startBIRD},
	{name: "FRR", process: "bgpd", start: (*host).startFRR},
}

// routerConfig accepts the routes of all nodes as equal paths. With its interval, BFD tolerates a busy machine.
const routerConfig = `
router id 192.0.2.1;
protocol device { }
protocol bfd { interface "*" { interval 10 s; idle tx interval 300 ms; }; }
protocol kernel { ipv4 { export all; }; merge paths; }
protocol kernel { ipv6 { export all; }; merge paths; }
template bgp node { local as 64512; bfd on; passive; error wait time 1, 1; }
`

// startRouter starts BIRD on the router, with sessions for some addresses.
func (s *site) startRouter(neighbours ...netip.Addr) {
	config := routerConfig
	for _, a := range neighbours {
		channel := "ipv6"
		if a.Is4() {
			channel = "ipv4"
		}
		config += fmt.Sprintf("protocol bgp from node { neighbor %s as 64513; %s { import all; export none; }; }\n",
			a, channel)
	}
	s.router.startBIRDWith(config)
}

// addresses returns the addresses of a member, in the order of vips.
func (h *host) addresses() []netip.Addr {
	return []netip.Addr{
		netip.MustParseAddr(fmt.Sprintf("192.0.2.%d", h.number)),
		netip.MustParseAddr(fmt.Sprintf("2001:db8::%d", h.number)),
	}
}

func (h *host) startBIRDWith(config string) {
	testenv.Program(h.T, "bird", "bird")
	h.Write("/run/bird.conf", config, 0o644)
	h.routing = h.Start("bird -f -c /run/bird.conf -s /run/bird.ctl")
}

// birdc runs a command of BIRD, and returns its output.
func (h *host) birdc(command string) string {
	out, _ := h.Try("birdc -s /run/bird.ctl " + command) // the caller reads the output
	return out
}

func (h *host) startBIRD() {
	routerID := h.addresses()[0].String()
	config := h.example("anycast-bird.conf", "router id 192.0.2.2", "router id "+routerID)
	h.startBIRDWith(config)
}

// startFRR starts the daemons of FRR. Only bgpd reads the example. The longer hold time tolerates a busy machine.
func (h *host) startFRR() {
	routerID := h.addresses()[0].String()
	settings := "router-id " + routerID + "\n timers bgp 60 180"
	text := h.example("anycast-frr.conf", "router-id 192.0.2.2", settings)
	h.Write("/run/frr.conf", text, 0o644)
	// FRR names the files in /var/tmp after its process IDs, which are the same on all hosts.
	h.Run("mkdir -p -m 777 /run/frr; mount --mkdir -t tmpfs frr /var/tmp/frr")
	start := func(name, flags string) *testsite.Daemon {
		const common = "-P 0 -z /run/frr/zserv --vty_socket /run/frr --log stdout"
		program := testenv.Program(h.T, "frr", "/usr/lib/frr/"+name)
		d := h.Start(fmt.Sprintf("%s %s -i /run/frr/%s.pid %s", program, flags, name, common))
		h.await(name, func() (string, bool) {
			_, err := h.Try("test -e /run/frr/" + name + ".vty")
			return fmt.Sprint(err), err == nil
		})
		return d
	}
	start("zebra", "-f /dev/null")
	start("bfdd", "-f /dev/null --bfdctl /run/frr/bfdd.sock")
	h.routing = start("bgpd", "-f /run/frr.conf")
}

// trackersOf returns the key track of a packaged example, with its value.
func (s *site) trackersOf(name string) string {
	trackList := regexp.MustCompile(`(?ms)^track .*?^\]`)
	return trackList.FindString(s.example(name))
}

// switchSessions makes the router "disable" or "enable" some sessions. They are counted from 1, in the order of
// startRouter.
func (s *site) switchSessions(command string, numbers ...int) {
	s.Helper()
	confirmation := command + "d" // "disabled" or "enabled"
	for _, n := range numbers {
		out := s.router.birdc(fmt.Sprint(command, " bgp", n))
		if !strings.Contains(out, confirmation) {
			s.Fatalf("birdc %s: %s", command, out)
		}
	}
}

// routes returns the next hops in the kernel of the router, by destination. It omits the routes that BIRD has not
// added.
func (s *site) routes() map[netip.Addr][]netip.Addr {
	var list []netlink.Route
	s.router.Do(func() (err error) {
		list, err = nldump.Whole(s.Context(), func() ([]netlink.Route, error) {
			return netlink.RouteList(nil, netlink.FAMILY_ALL)
		})
		return err
	})
	all := make(map[netip.Addr][]netip.Addr)
	for _, r := range list {
		if r.Protocol != unix.RTPROT_BIRD {
			continue
		}
		to, _ := netip.AddrFromSlice(r.Dst.IP)
		to = to.Unmap()
		gateways := slicesx.Map(r.MultiPath, func(hop *netlink.NexthopInfo) net.IP { return hop.Gw })
		gateways = append(gateways, r.Gw) // set if the route has only one hop
		for _, gateway := range gateways {
			if a, ok := netip.AddrFromSlice(gateway); ok {
				all[to] = append(all[to], a.Unmap())
			}
		}
		slices.SortFunc(all[to], netip.Addr.Compare)
	}
	return all
}

// awaitRoutes waits until the router sends both addresses to exactly these nodes, and has learned nothing else.
func (s *site) awaitRoutes(nodes ...*host) {
	s.Helper()
	want := make(map[netip.Addr][]netip.Addr)
	for _, h := range nodes {
		for i, vip := range vips {
			want[vip] = append(want[vip], h.addresses()[i])
		}
	}
	s.router.await(fmt.Sprint("the routes ", want), func() (string, bool) {
		routes := s.routes()
		return fmt.Sprint(routes), maps.EqualFunc(routes, want, slices.Equal)
	})
}

// awaitSessions waits until the router has so many sessions of BGP, and of BFD.
func (s *site) awaitSessions(n int) {
	s.Helper()
	upStates := map[string]string{"show protocols": "Established", "show bfd sessions": " Up "}
	for query, state := range upStates {
		s.router.await(query, func() (string, bool) {
			out := s.router.birdc(query)
			return out, strings.Count(out, state) == n
		})
	}
}

// threeNodes returns three nodes, and starts BIRD on the router with sessions for them.
func (s *site) threeNodes() (lvs1, lvs2, lvs3 *host) {
	lvs1 = s.member("lvs1", 2)
	lvs2 = s.member("lvs2", 3)
	lvs3 = s.member("lvs3", 4)
	neighbours := slices.Concat(lvs1.addresses(), lvs2.addresses(), lvs3.addresses())
	s.startRouter(neighbours...)
	return lvs1, lvs2, lvs3
}

// startDaemons starts a routing daemon on each node, and waits for its sessions in both families.
func (s *site) startDaemons(d daemon, nodes ...*host) {
	for _, h := range nodes {
		d.start(h)
	}
	s.awaitSessions(len(nodes) * len(vips))
}

// watchAddresses returns a function that lists the changes of the anycast addresses on a host since the previous call.
func (h *host) watchAddresses() (changes func() []string) {
	updates := make(chan netlink.AddrUpdate, 1000)
	h.Do(func() error { return netlink.AddrSubscribe(updates, h.Context().Done()) })
	return func() (all []string) {
		h.ip("address add 127.0.0.2/32 dev lo", "address del 127.0.0.2/32 dev lo") // marks the end
		for u := range updates {
			a, _ := netip.AddrFromSlice(u.LinkAddress.IP)
			a = a.Unmap()
			isEndMark := a.IsLoopback() && !u.NewAddr
			if isEndMark {
				break
			}
			if slices.Contains(vips, a) {
				all = append(all, fmt.Sprintf("%s present: %t", a, u.NewAddr))
			}
		}
		return all
	}
}

// traces returns the lines of ip that show an anycast address, as an address or as a route.
func (h *host) traces() []string {
	out := h.ip("address show", "route show table all")
	return slicesx.Filter(strings.Split(out, "\n"), mentionsVIP)
}

func mentionsVIP(line string) bool {
	return slices.ContainsFunc(vips, func(vip netip.Addr) bool {
		return strings.Contains(line, vip.String())
	})
}

// awaitWithdrawal waits until no interface has an anycast address.
func (h *host) awaitWithdrawal() {
	h.Helper()
	h.await("the withdrawal", func() (string, bool) {
		traces := strings.Join(h.traces(), "\n")
		hasAddress := strings.Contains(traces, "inet")
		return traces, !hasAddress
	})
}

func (h *host) wantNoTraces(after string) {
	h.Helper()
	if left := h.traces(); len(left) > 0 {
		h.Errorf("after %s, %s still has %q", after, h.Name, left)
	}
}

// Before Linux 5.18, haldir marks its addresses with a metric. The router must not prefer the nodes without one.
func TestNodesWithDifferentKernelsShareTheLoad(t *testing.T) {
	t.Parallel()
	for _, d := range daemons {
		t.Run(d.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			older := s.member("lvs1", 2)
			newer := s.member("lvs2", 3)
			neighbours := slices.Concat(older.addresses(), newer.addresses())
			s.startRouter(neighbours...)
			metrics := map[*host]int{older: 18504, newer: 0}
			for h, metric := range metrics {
				h.addIsland("haldir0")
				for _, vip := range vips {
					h.ip(fmt.Sprintf("address add %s dev haldir0 metric %d", vip, metric))
				}
			}
			s.startDaemons(d, older, newer)
			s.awaitRoutes(older, newer)
		})
	}
}

func TestPageShowsTheExamplesThatTheTestsRun(t *testing.T) {
	page := testenv.Page(t, "docs/anycast.md")
	for _, name := range []string{"dr-anycast.toml", "anycast-bird.conf", "routed-pair.toml"} {
		example := testenv.Page(t, "etc/examples/"+name)
		if !strings.Contains(page, example) {
			t.Errorf("docs/anycast.md does not contain etc/examples/%s as it is", name)
		}
	}

	// For proxies, the page adds trackers to the anycast block of its first example.
	blocks := testenv.Blocks(t, "docs/anycast.md")
	_, block, _ := strings.Cut(blocks[0].Text, "[[anycast]]")
	block, _, _ = strings.Cut(block, "\n]\n")
	want := "[[anycast]]" + block + "\n" + blocks[1].Text + "]\n"
	if !strings.HasSuffix(testenv.Page(t, "etc/examples/proxy-anycast.toml"), want) {
		t.Errorf("etc/examples/proxy-anycast.toml doesn't end with what the page describes:\n%s", want)
	}
}
