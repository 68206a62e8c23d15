package acceptance

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// victim returns the host whose server fails: a real server, or else the master with its proxy.
func (s *site) victim() *host {
	if s.balances() {
		return s.reals[0]
	}
	return s.master
}

func (c *cell) reload(h *host, text string) {
	h.write("haldir.toml", text)
	c.run(h, "haldir reload")
}

// reloadBoth gives both nodes a file.
func (c *cell) reloadBoth(text string) {
	c.reload(c.backup, text)
	c.reload(c.master, text)
}

// addAddress adds a virtual address, and sends all new connections there.
func (c *cell) addAddress() {
	old := c.service.Addr()
	withNew := "$0"
	for _, address := range c.inEachFamily(old.Next()) {
		withNew += fmt.Sprintf(", %q", inNetwork(address))
	}
	c.reloadBoth(c.edited(`"`+old.String()+`/24"`, withNew))
	c.target.Store(new(netip.AddrPortFrom(old.Next(), c.service.Port())))
}

// takeWeight gives the first real server the weight 0.
func (c *cell) takeWeight() {
	real := c.reals[0].addresses[0]
	address := fmt.Sprintf(`address = "(%v|%v)(:\d+)?"`, real, twin(real))
	if strings.Contains(c.text, "[[service.real]]") {
		c.reloadBoth(c.edited(address, "$0\nweight = 0"))
	} else {
		c.reloadBoth(c.edited(address, "$0, weight = 0"))
	}
}

// edited returns the file of the recipe, in which each match of a regular expression is replaced.
func (s *site) edited(pattern, replacement string) string {
	text := regexp.MustCompile(pattern).ReplaceAllString(s.text, replacement)
	if text == s.text {
		s.Fatalf("the file has no %q", pattern)
	}
	return text
}

// upgrade installs the program under test. Afterwards, no process of the host may run the last release.
func (c *cell) upgrade(h *host) {
	c.run(h, "ln -sf '"+c.current+"' /usr/local/sbin/haldir; haldir upgrade")
	const listOld = `for exe in /proc/[0-9]*/exe; do if [ $exe -ef '%s' ]; then echo $exe; fi; done`
	if old := h.Run(fmt.Sprintf(listOld, c.lastRelease)); old != "" {
		c.step.Omission = "the last release still runs: " + strings.Join(strings.Fields(old), ", ")
	}
}

func (c *cell) closePort(h *host) {
	c.run(h, c.portSwitch().close)
	// A firewall also reports success if the page has opened the port with another rule.
	port := netip.AddrPortFrom(h.addresses[0], c.service.Port())
	if conn, err := c.outside.Dial(net.Dialer{Timeout: 200 * time.Millisecond}, "tcp", port.String()); err == nil {
		_ = conn.Close()
		c.Fatalf("%v is still open", port)
	}
}

func (c *cell) openPort(h *host) { c.run(h, c.portSwitch().open) }

// drill runs a drill on the master, with the probe on the machine of the clients.
func (c *cell) drill() {
	key := c.master.Disk + "/state/drill.key"
	probe := fmt.Sprintf("until [ -s %[1]s ]; do sleep 0.5; done; haldir drill probe %s --key-file %[1]s",
		key, c.master.addresses[0])
	c.outside.Start("bash -c '" + probe + "'")
	defer c.outside.Crash()

	drill := fmt.Sprintf("haldir drill failover --yes --rate 20 --ask http://%s/", c.service.Addr())
	_, err := c.attempt(c.master, drill)
	c.expectSuccess(err)
	const notMeasured = 3
	if testsite.ExitStatus(err) == notMeasured {
		const probeTolerates = 40 * time.Millisecond // 50 ms, less a step of the measurement
		c.recorder.with(func(r *judge.Record) { r.Machine.Tolerance = probeTolerates })
	}
}

// startDeadServer starts the server of the victim again. If the pool has kept its connections, the scheduler counts
// them until their clients notice, and a cell has so few that they can be the majority. So the other servers first get
// further connections, as they would on a real site.
func (c *cell) startDeadServer() {
	const further = 8
	if c.drainsFailed() {
		for _, address := range slices.Repeat(c.inServedFamilies(c.service.Addr()), further) {
			service := netip.AddrPortFrom(address, c.service.Port())
			conn, err := c.outside.Dial(net.Dialer{Timeout: dialTimeout}, "tcp", service.String())
			if err != nil && c.layout.mayNotServe() {
				break
			}
			testenv.Must(c, err)
			time.AfterFunc(c.rise()+c.margin(), func() { _ = conn.Close() })
		}
	}
	c.victim().startServer()
}
