package examples

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// keepalivedWithProxy uses a script, because the kernel sends no process events into a namespace.
const keepalivedWithProxy = `global_defs {
  router_id partner
  script_user root
  vrrp_version 3
}
vrrp_script proxy {
  script "/usr/bin/pgrep --exact haproxy"
}
vrrp_instance web {
  interface eth0
  virtual_router_id 100
  priority %d
  virtual_ipaddress {
    192.0.2.100/24
  }
  track_script {
    proxy
  }
}
`

const haldirWithProxy = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { web1 = 150, web2 = 100 }
addresses = ["192.0.2.100/24"]
track = [{ process = "haproxy" }, { check = { port = 80 }, every = "300ms" }]
`

// Only two haldir nodes may skip the skew time.
func TestDeadProxyMovesTheVIPToAndFromKeepalived(t *testing.T) {
	t.Parallel()
	for _, keepalivedOn := range []string{"web1", "web2"} {
		t.Run("keepalived on "+keepalivedOn, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			for _, program := range []string{"keepalived", "tcpdump", "curl"} {
				testenv.Program(t, program, program)
			}
			s.addBackend()
			client := s.host("client").plug("eth0", "lan", "192.0.2.7/24")
			wire := client.Start("tcpdump -l -n -tt --immediate-mode -i eth0 vrrp")
			web1, web2 := s.addProxyNode("web1", "192.0.2.2/24", "http"), s.addProxyNode("web2", "192.0.2.3/24", "http")
			for i, n := range []proxyNode{web1, web2} {
				if n.name == keepalivedOn {
					n.Write("/run/keepalived.conf", fmt.Sprintf(keepalivedWithProxy, 150-50*i), 0o644)
					daemon := n.Start("keepalived --dont-fork --log-console --no-syslog --vrrp -f /run/keepalived.conf")
					s.Await("keepalived to join the election", func() (string, bool) {
						log := strings.Join(daemon.Log(), "\n")
						return log, strings.Contains(log, "Entering BACKUP STATE")
					})
				} else {
					n.Write(testsite.ConfigPath, haldirWithProxy, 0o644)
					n.haldir.Start()
					n.await("haldir status | grep -E 'here.+(backup|master)'", "")
				}
				web1.awaitVIP()
			}

			web1.proxy.Kill()
			web2.awaitVIP()
			client.expect("curl -fsS -m 2 http://192.0.2.100/", nil)
			var waited time.Duration
			s.Await("a resignation and the successor's advert", func() (log string, found bool) {
				waited, found = afterResignation(wire.Log())
				return strings.Join(wire.Log(), "\n"), found
			})
			const skew, rounding = time.Second * (256 - 100) / 256, 10 * time.Millisecond
			if waited < skew-rounding {
				t.Errorf("web2 took over after %v, but the skew time is %v", waited, skew)
			}
		})
	}
}

// afterResignation returns the time from web1's priority 0 to web2's next advert, given the lines of tcpdump -tt.
func afterResignation(lines []string) (_ time.Duration, found bool) {
	var resigned float64
	for _, line := range lines {
		stamp, packet, _ := strings.Cut(line, " ")
		at, _ := strconv.ParseFloat(stamp, 64) // only the lines of packets are used
		switch {
		case resigned == 0 && strings.HasPrefix(packet, "IP 192.0.2.2 ") && strings.Contains(packet, "prio 0,"):
			resigned = at
		case resigned != 0 && strings.HasPrefix(packet, "IP 192.0.2.3 "):
			return time.Duration((at - resigned) * float64(time.Second)), true
		}
	}
	return 0, false
}
