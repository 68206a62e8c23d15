//go:build machines

package recorder

import (
	"strings"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// mainConfig has two servers that are down: 192.0.2.13 does not exist, and 192.0.2.11 refuses mail.
const mainConfig = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24", "192.0.2.101/24", "192.0.2.102/24"]
hmac = "enforce"
track = [{ interface = "lo" }, { file = "/etc/haldir/drain", up_when = "absent", weight = -20 }]
notify = { master = ["/bin/bash", "-c", "true"] }

[[service]]
name = "web"
listen = ["192.0.2.100:80"]
check = { type = "ping", fall = 1 }
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12", weight = 2 }, { address = "192.0.2.13" }]

[[service]]
name = "mail"
listen = ["192.0.2.100:25"]
persistence = "5m"
check = { type = "smtp", helo = "lvs.example.org", fall = 1 }
real = [{ address = "192.0.2.11" }]

[[service]]
name = "shop"
listen = ["192.0.2.102:80"]
forward = "snat"
drain = "1h"
check = { type = "tcp" }
real = [{ address = "192.0.2.12" }]

[[service]]
name = "tunnel"
listen = ["192.0.2.101:80"]
forward = "tun"
load = "always"
check = { type = "tcp" }
real = [{ address = "192.0.2.14" }]

[connection_sync]
interface = "eth0"
id = 51

[ipvs.timeouts]
tcp = "10m"
`

func playMain(p *pair) {
	p.startRealServer("web1", "192.0.2.11")
	p.startRealServer("web2", "192.0.2.12")
	tunnel := p.startRealServer("web4", "192.0.2.14")
	tunnel.saveFor("realserver", "run/realserver-run.json")
	tunnel.saveFor("realserver", "run/realserver-tunnels.json")
	tunnel.saveFor("internal/linux/netif", "run/realserver-sysctls.json")

	lvs1, lvs2 := p.lvs1, p.lvs2
	key := lvs1.Run("haldir pair key")
	lvs1.Write("/etc/haldir/pair.key", key, 0o600)
	lvs2.Write("/etc/haldir/pair.key", key, 0o600)
	p.start(strings.Replace(mainConfig, "weight = 2", "weight = 3", 1))
	lvs1.awaitFile("state/partners.json", "lvs2")
	lvs1.saveFor("internal/linux/netif", "run/sysctls.json")
	lvs1.saveFor("internal/daemon/peertable", "state/advert-keys.json")
	save("internal/daemon/peertable", "datagram.json", lvs2.awaitMessage(`"signature"`, `"signs"`))

	lvs1.configure(mainConfig)
	lvs1.Run("haldir reload --pair --confirm 1h")
	lvs1.saveFor("internal/daemon/reload", "run/in-force")
	lvs1.saveFor("internal/daemon/pairsync", "state/partners.json")
	lvs1.Run("haldir confirm")

	lvs1.Run("haldir weight web 192.0.2.12 5")
	lvs1.Run("haldir drain web 192.0.2.11 --reason 'new disk'")
	lvs1.Run("haldir status --real 192.0.2.12 || true") // asks the checker for its history
	lvs1.Run("haldir failover")
	lvs2.awaitMessage(`"state":"master"`)
	lvs1.Run("haldir failback")
	lvs1.Run("haldir upgrade")
	p.save("supervisor.json", lvs1.execState())

	lvs1.PullCable("eth0")
	lvs2.awaitMessage(`"state":"master"`)
	lvs1.RestoreCable("eth0")
	lvs2.awaitMessage(`"state":"backup"`)
	p.save("status.json", lvs1.awaitStatus("too few real servers of mail"))

	lvs1.Run("haldir maintenance on --reason 'new kernel' --for 2h")
	lvs1.awaitFile("state/events.jsonl", `"role":"maintenance"`)
	lvs1.awaitFile("state/health.json", `"silent"`)
	lvs1.awaitFile("run/verdict.json", `"troubles"`)
	p.saveFolders()

	testenv.Must(p, lvs1.daemon.Stop())
	p.saveDatagrams()
	p.saveProcessMessages()
}

// startRealServer adds a web server that haldir sets up for mainConfig.
func (p *pair) startRealServer(name, address string) *node {
	n := p.addNode(name, address)
	n.serve()
	n.configure(mainConfig)
	n.Start("haldir realserver run")
	n.awaitFile("run/realserver-run.json", `"applied"`)
	return n
}

// playRefused records why a node does not start.
func playRefused(p *pair) {
	p.lvs1.start(edge + "prempt = false\n")
	p.lvs1.saveFor("internal/cli", "run/refused")
}

func playDrill(p *pair) {
	p.start(edge)
	p.lvs1.awaitStatus(isWell)
	drill := p.lvs1.Start("haldir drill failover --yes --no-probe --reason 'first drill'")
	p.lvs1.saveFor("internal/drill", "run/drill.json")
	_ = drill.Wait() // a drill without a probe cannot pass
	p.lvs1.awaitFile("state/drills.json")
	p.saveAll(isWell)
}

// playMembers records the answer for undrain --wait. A partner gets the same one as the API socket, but encrypted.
func playMembers(p *pair) {
	p.startRealServer("web1", "192.0.2.11")
	p.startRealServer("web2", "192.0.2.12")
	p.start(edge + `
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
check = { type = "tcp" }
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }]
`)
	p.lvs1.awaitStatus(isWell)
	p.lvs1.Run("haldir drain web 192.0.2.11")
	p.save("members.json", p.lvs1.awaitAnswer("members?addresses=192.0.2.11&here=true", `"tested_at_vip_ms_ago"`))
}

// playPaused freezes the master until the backup takes over. The freeze is shorter than max_pause, so lvs1 saves it as
// a pause rather than a stall and takes the VIP back without waiting for preempt_delay.
func playPaused(p *pair) {
	p.start(edge + `preempt_delay = "5m"
linger = "30s"
max_pause = "10s"
`)
	p.lvs1.awaitStatus(isWell)
	p.lvs1.daemon.Suspend()
	p.lvs2.awaitMessage(`"state":"master"`)
	p.lvs1.daemon.Resume()
	p.lvs2.awaitMessage(`"state":"backup"`)
	p.lvs1.awaitFile("run/policy.json", `"paused_at"`)
	p.saveAll(isWell)
}
