package testsite

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// cable leads from an interface to a switch.
type cable struct {
	ifname, lan string
	addresses   []string
}

// Plug connects a new interface to a switch, which the first cable creates. The interface gets at least one address,
// such as "192.0.2.1/24". Its MAC address is 02:00 and the last four bytes of the first one.
func (h *Host) Plug(ifname, lan string, addresses ...string) *Host {
	h.site.Helper()
	c := cable{ifname: ifname, lan: lan, addresses: addresses}
	h.cables = append(h.cables, c)
	h.connect(c)
	return h
}

func (h *Host) connect(c cable) {
	h.site.Helper()
	first := netip.MustParsePrefix(c.addresses[0]).Addr().As16()
	h.site.Switches.Netns.Plug(h.site, h.Netns, testenv.Cable{
		Switch:    c.lan,
		Port:      h.port(c.ifname),
		Interface: c.ifname,
		MAC:       append(net.HardwareAddr{2, 0}, first[12:]...),
		Address:   c.addresses[0],
	})
	h.Do(func() error { return testenv.SetUp(c.ifname, c.addresses[1:]...) })
}

func (h *Host) port(ifname string) string { return h.Name + "." + ifname }

// Route adds a default route through each gateway.
func (h *Host) Route(gateways ...string) *Host {
	h.site.Helper()
	h.gateways = append(h.gateways, gateways...)
	h.addRoutes(gateways)
	return h
}

func (h *Host) addRoutes(gateways []string) {
	h.site.Helper()
	for _, gateway := range gateways {
		route := &netlink.Route{Gw: netip.MustParseAddr(gateway).AsSlice()}
		h.Do(func() error { return netlink.RouteAdd(route) })
	}
}

// Sysctl sets kernel parameters below net, such as "ipv4/ip_forward", to a value.
func (h *Host) Sysctl(value string, names ...string) {
	h.site.Helper()
	for _, name := range names {
		h.Do(func() error { return os.WriteFile("/proc/sys/net/"+name, []byte(value), 0) })
	}
}

// Batch runs a program of the network, such as "ip -batch -", with some lines as its input, and returns its output.
// Unlike Run, it needs no shell and no boot, which are slow in the test VM.
func (h *Host) Batch(command string, lines ...string) string {
	h.site.Helper()
	words := strings.Fields(command)
	cmd := exec.Command(testenv.Tool(h.site, words[0]), words[1:]...)
	cmd.Stdin = strings.NewReader(strings.Join(lines, "\n") + "\n")
	var out []byte
	var err error
	h.Netns.Do(h.site, func() { out, err = cmd.CombinedOutput() })
	if err != nil {
		h.site.Fatalf("%s# %s with %q: %v\n%s", h.Name, command, lines, err, out)
	}
	return string(out)
}

// PullCable takes the carrier from an interface.
func (h *Host) PullCable(ifname string) { h.atPort(ifname, netlink.LinkSetDown) }

// RestoreCable undoes PullCable.
func (h *Host) RestoreCable(ifname string) { h.atPort(ifname, netlink.LinkSetUp) }

func (h *Host) atPort(ifname string, change func(netlink.Link) error) {
	h.site.Switches.Do(func() error {
		port, err := netlink.LinkByName(h.port(ifname))
		if err != nil {
			return err
		}
		return change(port)
	})
}

// LosePower ends the host without a last packet.
func (h *Host) LosePower() {
	for _, c := range h.cables {
		h.atPort(c.ifname, netlink.LinkSetNoMaster)
	}
	h.Crash()
	for _, c := range h.cables {
		h.atPort(c.ifname, netlink.LinkDel)
	}
}

// PowerOn gives a host that has lost its power a fresh kernel, with its cables and default routes. It starts no daemon.
func (h *Host) PowerOn() {
	h.Netns = testenv.NewNetns(h.site)
	for _, c := range h.cables {
		h.connect(c)
	}
	h.addRoutes(h.gateways)
}

// Do calls a function in the network of the host, where its sockets stay. An error fails the test.
func (h *Host) Do(fn func() error) {
	h.site.Helper()
	var err error
	h.Netns.Do(h.site, func() { err = fn() })
	if err != nil {
		h.site.Fatalf("%s: %v", h.Name, err)
	}
}

// Dial opens a connection from the host.
func (h *Host) Dial(dialer net.Dialer, network, address string) (conn net.Conn, err error) {
	h.Netns.Do(h.site, func() { conn, err = dialer.Dial(network, address) })
	return conn, err
}

// Listen opens a TCP port on the host, until the test ends.
func (h *Host) Listen(address string) (listener net.Listener) {
	h.site.Helper()
	h.Do(func() (err error) {
		listener, err = net.Listen("tcp", address)
		return err
	})
	h.site.Cleanup(func() { _ = listener.Close() })
	return listener
}
