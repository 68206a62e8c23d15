package doctor

import (
	"errors"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// ward is a host for the doctor to examine, in a network namespace. It is healthy until a test causes a fault.
type ward struct {
	t         *testing.T
	ns        *testenv.Netns
	far       *testenv.Netns // the other ends of its cables
	cfg       *config.Config
	warnings  config.Diagnostics
	status    *api.Status
	files     fstest.MapFS
	listeners []net.Listener
	// kernel changes the kernel modules that this thread sees. If it is nil, the doctor does not look for modules.
	kernel func() error
	// look observes the segment for the doctor. If it is nil, the doctor does not observe the segment.
	look func(facts.Look) *facts.Segment
	// withoutIPVS hides the kernel's ip_vs, so that the findings are the same on every kernel.
	withoutIPVS bool
	// ipvs and table simulate the IPVS parameters and table.
	ipvs  map[string]string
	table ipvsctl.LiveTable
	// release replaces the kernel's release, if it's set.
	release string
}

func newWard(t *testing.T, node, mode string) *ward {
	t.Helper()
	w := &ward{
		t:     t,
		ns:    testenv.NewNetns(t),
		far:   testenv.NewNetns(t),
		cfg:   loadConfig(t, node, configText(mode)),
		files: fstest.MapFS{},
	}
	keys := []string{"arp_filter", "arp_ignore", "arp_announce", "rp_filter", "send_redirects", "accept_redirects"}
	for _, key := range keys {
		for _, name := range []string{"all", "default"} {
			w.sysctl("net/ipv4/conf/"+name+"/"+key, "0")
		}
	}
	w.sysctl("net/ipv4/ip_forward", "0")
	w.sysctl("net/ipv4/conf/default/forwarding", "0")
	w.sysctl("net/ipv6/conf/all/forwarding", "0")
	w.sysctl("net/ipv6/conf/default/accept_redirects", "0")
	return w
}

// do runs fn in the namespace.
func (w *ward) do(fn func() error) {
	w.t.Helper()
	var err error
	w.ns.Do(w.t, func() { err = fn() })
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *ward) sysctl(path, value string) {
	w.t.Helper()
	w.do(func() error { return netif.WriteSysctl(path, value) })
}

// addCable adds an interface that is up and has a carrier.
func (w *ward) addCable(name string, addrs ...string) {
	w.t.Helper()
	w.ns.Connect(w.t, name, w.far)
	w.do(func() error { return testenv.SetUp(name, addrs...) })
	w.far.Do(w.t, func() {
		if err := testenv.SetUp(name); err != nil {
			w.t.Errorf("setting up the far end of %s: %v", name, err)
		}
	})
}

func (w *ward) changeLink(name string, change func(netlink.Link) error) {
	w.t.Helper()
	w.do(func() error {
		link, err := netlink.LinkByName(name)
		if err != nil {
			return err
		}
		return change(link)
	})
}

func parseAddr(t *testing.T, prefix string) *netlink.Addr {
	t.Helper()
	a, err := netlink.ParseAddr(prefix)
	if err != nil {
		t.Fatal(err)
	}
	a.Flags = unix.IFA_F_NODAD
	return a
}

// addAddress adds an address like another program.
func (w *ward) addAddress(name, prefix string) {
	w.t.Helper()
	w.changeLink(name, func(l netlink.Link) error { return netlink.AddrAdd(l, parseAddr(w.t, prefix)) })
}

// holdVIPs adds virtual addresses to eth0 like a director.
func (w *ward) holdVIPs(vips ...netip.Prefix) {
	w.t.Helper()
	var desired []netif.Address
	for _, v := range vips {
		desired = append(desired, netif.Address{Interface: "eth0", Prefix: v})
	}
	w.do(func() error {
		addresses := netif.NewAddresses()
		addresses.Interfaces = func(name string) bool { return name == "eth0" }
		result, err := addresses.Reconcile(w.t.Context(), desired)
		return errors.Join(err, result.Err())
	})
}

func (w *ward) removeAddress(name, prefix string) {
	w.t.Helper()
	w.changeLink(name, func(l netlink.Link) error { return netlink.AddrDel(l, parseAddr(w.t, prefix)) })
}

// causeDuplicate adds the real server's IPv6 address again while another station has it.
func (w *ward) causeDuplicate() {
	w.t.Helper()
	const address = "2001:db8::11/64"
	w.removeAddress("eth0", address)
	w.addToStation(address)
	w.sysctl("net/ipv6/conf/eth0/router_solicitation_delay", "0")
	a := parseAddr(w.t, address)
	a.Flags = 0 // with duplicate address detection
	w.changeLink("eth0", func(l netlink.Link) error { return netlink.AddrAdd(l, a) })
	testenv.Await(w.t, "the kernel found the other host", func() bool {
		refused := false
		w.changeLink("eth0", func(l netlink.Link) error {
			listIPv6 := func() ([]netlink.Addr, error) { return netlink.AddrList(l, netlink.FAMILY_V6) }
			for _, present := range testenv.List(w.t, listIPv6) {
				duplicate := present.Flags&unix.IFA_F_DADFAILED != 0
				if present.Equal(*a) && duplicate {
					refused = true
				}
			}
			return nil
		})
		return refused
	})
}

// setGateway sets the default gateway.
func (w *ward) setGateway(gateway, name string) {
	w.t.Helper()
	w.changeLink(name, func(l netlink.Link) error {
		via := netip.MustParseAddr(gateway).AsSlice()
		return netlink.RouteReplace(&netlink.Route{LinkIndex: l.Attrs().Index, Gw: via})
	})
}

func (w *ward) removeGateway() {
	w.t.Helper()
	w.do(func() error {
		everywhere := &net.IPNet{IP: net.IPv4zero, Mask: net.CIDRMask(0, 32)}
		return netlink.RouteDel(&netlink.Route{Dst: everywhere})
	})
}

func (w *ward) removeGateway6() {
	w.t.Helper()
	w.do(func() error {
		everywhere := &net.IPNet{IP: net.IPv6zero, Mask: net.CIDRMask(0, 128)}
		return netlink.RouteDel(&netlink.Route{Dst: everywhere})
	})
}

// runAs runs a process with this name in the namespace until the test ends. It holds the files open.
func (w *ward) runAs(name string, files ...*os.File) {
	w.t.Helper()
	path := filepath.Join(w.t.TempDir(), name)
	if err := os.Symlink("/proc/self/exe", path); err != nil {
		w.t.Fatal(err)
	}
	cmd := exec.Command(path)
	cmd.Env = append(os.Environ(), idleVariable+"=1")
	cmd.ExtraFiles = files
	hold, err := cmd.StdinPipe()
	if err != nil {
		w.t.Fatal(err)
	}
	w.do(cmd.Start)
	w.t.Cleanup(func() {
		_ = hold.Close()
		_ = cmd.Wait()
	})
}

// listen waits for connections until the test ends, or until closeListeners.
func (w *ward) listen(at string) {
	w.t.Helper()
	network := "tcp"
	if strings.HasPrefix(at, "0.0.0.0") {
		network = "tcp4"
	}
	var l net.Listener
	w.do(func() (err error) {
		l, err = net.Listen(network, at)
		return err
	})
	w.listeners = append(w.listeners, l)
	w.t.Cleanup(func() { _ = l.Close() })
}

// closeListeners closes all listeners.
func (w *ward) closeListeners() {
	for _, l := range w.listeners {
		_ = l.Close()
	}
}

// setMSS sets the MSS of the default route.
func (w *ward) setMSS(size int) {
	w.t.Helper()
	w.changeLink("eth0", func(l netlink.Link) error {
		via := net.IPv4(192, 0, 2, 1)
		return netlink.RouteReplace(&netlink.Route{LinkIndex: l.Attrs().Index, Gw: via, AdvMSS: size})
	})
}

func (w *ward) writeFile(name, text string) { w.files[name] = &fstest.MapFile{Data: []byte(text)} }

// index returns the number of an interface as text.
func (w *ward) index(name string) string {
	index := 0
	w.changeLink(name, func(l netlink.Link) error {
		index = l.Attrs().Index
		return nil
	})
	return strconv.Itoa(index)
}

// examine runs the doctor on the host.
func (w *ward) examine() []Finding {
	w.t.Helper()
	w.ns.Settle(w.t)
	w.far.Settle(w.t)
	in := Input{Config: w.cfg, Warnings: w.warnings, Status: w.status}
	w.ns.Do(w.t, func() {
		in.Host = facts.Read(w.t.Context(), facts.Wants{
			Ways: append(Destinations(w.cfg),
				facts.Way{To: netip.MustParseAddr("192.0.2.11")}, facts.Way{To: netip.MustParseAddr("2001:db8::11")}),
			Files: w.files,
		})
		if w.kernel == nil {
			return
		}
		if err := w.kernel(); err != nil {
			w.t.Error(err)
		}
		in.Host.ReadModules(Modules(in)...)
	})
	const ipvsFolder = "net/ipv4/vs/"
	if w.withoutIPVS {
		in.Host.HasIPVS = false
		in.Host.SyncDaemons = nil
		maps.DeleteFunc(in.Host.Sysctls, func(path, _ string) bool { return strings.HasPrefix(path, ipvsFolder) })
	}
	for path, value := range w.ipvs {
		in.Host.Sysctls[ipvsFolder+path] = value
	}
	if w.release != "" {
		in.Host.Kernel = w.release
	}
	if w.table != nil {
		in.Host.Table = w.table
	}
	want := Look(in)
	w.awaitRoutes(want)
	switch {
	case w.look != nil:
		in.Segment = w.look(want)
	case len(want.Packets) > 0:
		in.Segment = w.lookThrough(want)
	}
	for _, u := range in.Host.Unknown {
		w.t.Errorf("unknown: %s: %s", u.What, u.Reason)
	}
	return Examine(in)
}

// awaitRoutes waits until the kernel accepts test packets for its new IPv6 addresses.
func (w *ward) awaitRoutes(want facts.Look) {
	w.t.Helper()
	for _, p := range want.Packets {
		to := p.Destination.Addr()
		forThisHost := p.In != "" && p.Out == ""
		unicastIPv6 := to.Is6() && !to.IsMulticast()
		if forThisHost && unicastIPv6 {
			testenv.Await(w.t, "a local route for "+to.String(), func() bool { return w.hasLocalRoute(to) })
		}
	}
}

func (w *ward) hasLocalRoute(to netip.Addr) (local bool) {
	w.ns.Do(w.t, func() {
		routes, err := netlink.RouteGet(to.AsSlice())
		local = err == nil && len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
	})
	return local
}

// lookThrough only sends the test packets through the firewall.
func (w *ward) lookThrough(want facts.Look) (seen *facts.Segment) {
	w.t.Helper()
	w.ns.Do(w.t, func() {
		seen = facts.LookAround(w.t.Context(), facts.Look{For: time.Millisecond, Packets: want.Packets})
	})
	seen.Late, seen.Clock = 0, nil
	for _, u := range seen.Unknown {
		w.t.Errorf("unknown: %s: %s", u.What, u.Reason)
	}
	return seen
}

// expectFindings runs the doctor, compares the IDs of the findings in order, and returns them.
func (w *ward) expectFindings(ids ...string) []Finding {
	w.t.Helper()
	found := w.examine()
	var got []string
	for _, f := range found {
		got = append(got, f.ID)
	}
	if d := cmp.Diff(ids, got); d != "" {
		w.t.Errorf("kinds of findings (-want +got):\n%s\n%+v", d, found)
	}
	return found
}
