package examples

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// natOnOneNetwork has a check that would fail before the takeover, if its answers passed the dead master.
const natOnOneNetwork = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24"]

[[service]]
name = "web"
listen = ["192.0.2.100:80"]
forward = "nat"
scheduler = "rr"
check = { type = "tcp", every = "1s", timeout = "1s", fall = 1 }
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }]
`

func TestRoutesForNATOnOneNetworkKeepThePoolAtACrash(t *testing.T) {
	s, client := newEchoSite(t)
	for _, h := range s.hostsNamed("rs1,rs2") {
		h.run(testenv.Commands(t, "docs/reference/realserver.md", "accept_redirects"))
		h.run(testenv.Commands(t, "docs/reference/realserver.md", "ip route del"))
	}
	for _, h := range s.hostsNamed("lvs1,lvs2") {
		h.Write(testsite.ConfigPath, natOnOneNetwork, 0o644)
		h.Start("haldir run")
	}
	backup := s.hosts["lvs2"]
	backup.await("haldir status", "OK: lvs1 ")
	client.expectService()

	s.hosts["lvs1"].LosePower()
	backup.await("ip address show eth0 | grep -o 192.0.2.100", "192.0.2.100")
	client.expectService()
	client.expectService() // by the other real server
	if events := backup.run("haldir events"); strings.Contains(events, "up to down") {
		t.Errorf("the new master has removed a healthy server:\n%s", events)
	}
}
