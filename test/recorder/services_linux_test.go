//go:build machines

package recorder

import (
	"net"
	"os"
	"strconv"

	"github.com/haldir-lb/haldir/internal/linux/conntrack"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// shop is a service whose failed servers drain. Each story adds the real servers.
const shop = edge + `
[[service]]
name = "shop"
listen = ["192.0.2.100:80"]
forward = "snat"
on_failure = "drain"
drain = "1h"
check = { type = "http" }
`

// connect opens connections from a new client to the virtual address, until the story ends.
func (p *pair) connect(count int) {
	client := p.Host("client").Plug("eth0", "lan", "192.0.2.50/24")
	for range count {
		conn, err := client.Dial(net.Dialer{Timeout: p.Patience}, "tcp", "192.0.2.100:80")
		testenv.Must(p, err)
		p.Cleanup(func() { _ = conn.Close() })
	}
}

func playFailed(p *pair) {
	p.addNode("web1", "192.0.2.11").serve()
	failing := p.addNode("web2", "192.0.2.12").serve()
	silent := p.addNode("web3", "192.0.2.13")
	silent.serve()
	p.start(shop + `real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }, { address = "192.0.2.13" }]

[[service]]
name = "blog"
listen = ["192.0.2.100:81"]
forward = "snat"
panic = "50%"
check = { type = "http" }
real = [{ address = "192.0.2.12:80" }]

[service.notify]
quorum_lost = ["/bin/bash", "-c", "true"]
`)
	p.lvs1.awaitStatus(isWell)
	p.connect(3)
	failing.broken.Store(true)
	silent.PullCable("eth0")
	p.lvs1.awaitFile("state/health.json", `"silent"`)
	p.lvs1.awaitFile("run/failed.json", `"cut_at"`, "192.0.2.12", "192.0.2.13")
	p.lvs1.awaitFile("run/verdict.json", `"troubles"`, "not served")
	p.saveAll(`"drains_until"`, `"panic"`)
}

func playRemoved(p *pair) {
	p.addNode("web1", "192.0.2.11").serve()
	p.addNode("web2", "192.0.2.12").serve()
	p.start(shop + `real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }]` + "\n")
	p.lvs1.awaitStatus(isWell)
	p.connect(2)
	for _, n := range []*node{p.lvs1, p.lvs2} {
		n.configure(shop + `real = [{ address = "192.0.2.11" }]` + "\n")
		n.Run("haldir reload")
	}
	p.lvs1.awaitFile("run/leaving.json", `"only_if_silent"`)
	p.saveAll(isWell, "192.0.2.12")
}

func playConntrack(p *pair) {
	const connections = 100
	p.addNode("web1", "192.0.2.11").serve()
	p.start(shop + `real = [{ address = "192.0.2.11" }]` + "\n")
	p.lvs1.awaitStatus(isWell)
	p.connect(connections)

	// The limit holds for all namespaces, and only the first one can set it.
	setLimit := func(limit int) {
		testenv.Must(p, os.WriteFile("/proc/sys/"+conntrack.LimitPath, []byte(strconv.Itoa(limit)), 0))
	}
	defer setLimit(conntrack.Read().Limit)
	setLimit(connections)
	p.lvs1.awaitMessage(`"conntrack_full"`)
	p.saveAll(`"conntrack"`)
}

// playServing records a failback between nodes that are also the real servers, which have names.
func playServing(p *pair) {
	p.lvs1.serve()
	p.lvs2.serve()
	p.start(edge + `
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
check = { type = "http" }
real = [{ name = "one", address = "192.0.2.2" }, { name = "two", address = "192.0.2.3" }]
`)
	p.lvs1.awaitStatus(isWell)
	p.lvs2.awaitMessage(`"unloaded"`, `"follows"`)
	p.lvs1.Run("haldir failover")
	p.lvs1.awaitMessage(`"unloaded"`, `"follows"`)
	p.lvs1.Run("haldir failback")
	p.lvs1.awaitFile("state/events.jsonl", `"name":"two"`)
	p.saveAll(isWell)
}
