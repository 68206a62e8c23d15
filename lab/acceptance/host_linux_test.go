package acceptance

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// host is a machine that can lose its power, and boot again with a fresh kernel. Only the files of haldir survive that.
type host struct {
	*testenv.Machine
	site      *site
	name      string
	addresses []netip.Addr // of eth0, eth1 and so on
	disk      string       // a folder with its /etc/haldir and /var/lib/haldir
	setup     string       // a script that runs at each boot
	server    *daemon      // HAProxy or nginx, if any
	port      uint16       // of the server
	haldir    *daemon      // if any
	pristine  []string     // the state of the kernel before haldir started
	chat      chat
}

// boot starts the machine and its daemons.
func (h *host) boot() {
	s := h.site
	h.Machine = testenv.NewHost(s, testenv.NewNetns(s), h.name, s.installed)
	s.connect(h.Netns, h.name, h.addresses...)
	s.route(h.Netns, h.addresses[0])
	h.Run(s, fmt.Sprintf("mount --bind %[1]s/etc /etc/haldir; mount --mkdir --bind %[1]s/state /var/lib/haldir\n%s",
		h.disk, h.setup))
	if h.server != nil {
		h.server.start()
	}
	if h.haldir != nil {
		h.openChat()
		h.pristine = h.kernelState()
		h.haldir.start()
	}
}

// losePower ends the machine without a last packet.
func (h *host) losePower() {
	h.atPorts(netlink.LinkSetNoMaster)
	h.Crash()
	h.atPorts(netlink.LinkDel)
	for _, d := range []*daemon{h.server, h.haldir} {
		if d != nil {
			_ = d.wait() // it was killed
		}
	}
}

// atPorts changes the port of the switch for each interface.
func (h *host) atPorts(change func(netlink.Link) error) {
	for i := range h.addresses {
		h.atPort(i, change)
	}
}

func (h *host) atPort(number int, change func(netlink.Link) error) {
	var err error
	h.site.switches.Do(h.site, func() {
		var port netlink.Link
		port, err = netlink.LinkByName(portName(h.name, number))
		if err == nil {
			err = change(port)
		}
	})
	testenv.Must(h.site, err)
}

// write writes a file in /etc/haldir.
func (h *host) write(name, text string) {
	testenv.Must(h.site, os.WriteFile(h.disk+"/etc/"+name, []byte(text), 0o600))
}

// command prepares a script, for which a shell stays the child of nsenter. nsenter would stop for good with a child
// that is suspended.
func (h *host) command(script string) *exec.Cmd {
	args := append(h.Enter(), "bash", "-ec", script+"\nexit")
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"}
	return cmd
}

// commandTimeout exceeds the time of any command that works.
const commandTimeout = 3 * testenv.Patience

// try runs a script, and returns its output. If it hangs, try ends the machine.
func (h *host) try(script string) (string, error) {
	watchdog := time.AfterFunc(commandTimeout, h.Crash)
	defer watchdog.Stop()
	out, err := h.command(script).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// kernelState lists what haldir may change in the kernel.
func (h *host) kernelState() []string {
	const script = `printf '%s\n' 'address show' 'route show table all' 'rule show' | ip -4 -brief -batch -
		nft list tables
		sysctl -e net.ipv4.conf.all net.ipv4.conf.eth0 net.ipv4.vs
		[ ! -e /proc/net/ip_vs ] || cat /proc/net/ip_vs`
	return strings.Split(h.Run(h.site, script), "\n")
}

// leftovers lists how the kernel differs from its state before haldir started.
func (h *host) leftovers() (found []string) {
	state := h.kernelState()
	for _, line := range state {
		if !slices.Contains(h.pristine, line) {
			found = append(found, h.name+" has "+line)
		}
	}
	for _, line := range h.pristine {
		if !slices.Contains(state, line) {
			found = append(found, h.name+" lacks "+line)
		}
	}
	return found
}

// dial opens a TCP connection from a namespace.
func (s *site) dial(from *testenv.Netns, dialer net.Dialer, to netip.AddrPort) (conn net.Conn, err error) {
	from.Do(s, func() { conn, err = dialer.Dial("tcp", to.String()) })
	return conn, err
}
