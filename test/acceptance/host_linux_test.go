package acceptance

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// host is a machine of a recipe.
type host struct {
	*testsite.Host
	site      *site
	addresses []netip.Addr     // of eth0, eth1 and so on
	setup     string           // a script that runs at each boot
	server    *testsite.Daemon // HAProxy or nginx, if any
	port      uint16           // of the server
	haldir    *testsite.Daemon // if any
	pristine  []string         // the state of the kernel before haldir started
	chat      chat
	unpolled  bool // nobody asks it for its status or metrics, which would refresh what it knows
}

// ownAddresses returns the addresses of eth0.
func (h *host) ownAddresses() []netip.Addr { return h.site.inEachFamily(h.addresses[0]) }

// start sets the machine up, and starts its daemons.
func (h *host) start() {
	h.prepare()
	if h.haldir != nil {
		h.startHaldir()
	}
}

// prepare sets the machine up, and starts its server.
func (h *host) prepare() {
	if h.setup != "" {
		h.Run(h.setup)
	}
	if h.server != nil {
		h.server.Start()
	}
}

func (h *host) startHaldir() {
	h.openChat()
	h.watchAddress()
	h.pristine = h.kernelState()
	h.haldir.Start()
}

// boot starts a machine that has lost its power.
func (h *host) boot() {
	h.PowerOn()
	h.start()
	if h.server != nil {
		h.awaitServer()
	}
}

// watchAddress records when the kernel of a node gets or loses the virtual address.
func (h *host) watchAddress() {
	if !slices.Contains(h.site.nodes(), h) {
		return
	}
	updates := make(chan netlink.AddrUpdate)
	h.Do(func() error { return netlink.AddrSubscribe(updates, h.site.Context().Done()) })
	go func() {
		vips := h.site.inServedFamilies(h.site.service.Addr())
		has := make(map[netip.Addr]bool)
		for u := range updates {
			address, _ := netip.AddrFromSlice(u.LinkAddress.IP)
			if slices.Contains(vips, address) && u.NewAddr != has[address] {
				has[address] = u.NewAddr
				h.site.recorder.addAddressChange(h.Name, address, u.NewAddr)
			}
		}
	}()
}

// addHaldir gives the host a packaged unit, whose output belongs to the record.
func (h *host) addHaldir(unit string) {
	h.haldir = h.Unit(unit)
	h.haldir.OnLine = func(line string) { h.site.recorder.addLine(h.Name, line) }
}

// write writes a file in /etc/haldir.
func (h *host) write(name, text string) { h.Write("/etc/haldir/"+name, text, 0o600) }

// kernelState lists what haldir may change in the kernel.
func (h *host) kernelState() []string {
	script := `printf '%s\n' 'address show' 'route show table all' 'rule show' | ip -4 -brief -batch -
		nft list tables
		sysctl -e net.ipv4.conf.all net.ipv4.conf.eth0 net.ipv4.vs
		[ ! -e /proc/net/ip_vs ] || cat /proc/net/ip_vs`
	if h.site.dualStack {
		script += `
			ip -6 -brief address show scope global; ip -6 route show; ip -6 rule show
			sysctl net.ipv6.conf.all.forwarding net.ipv6.conf.eth0.accept_ra`
	}
	// A new bridge or bond needs a moment to report its state.
	return strings.Split(strings.ReplaceAll(h.Run(script), " UNKNOWN ", " UP      "), "\n")
}

// leftovers lists how the kernel differs from its state before haldir started.
func (h *host) leftovers() (found []string) {
	state := h.kernelState()
	for _, line := range state {
		if !slices.Contains(h.pristine, line) {
			found = append(found, h.Name+" has "+line)
		}
	}
	for _, line := range h.pristine {
		if !slices.Contains(state, line) {
			found = append(found, h.Name+" lacks "+line)
		}
	}
	return found
}
