package acceptance

import (
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testsite"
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
	err := c.attempt(c.master, drill)
	const notMeasured = 3
	c.unmeasured = testsite.ExitStatus(err) == notMeasured
	c.check(err)
}
