//go:build machines

package recorder

func playLostRoute(p *pair) {
	p.Host("router").Plug("eth0", "lan", "192.0.2.1/24")
	p.lvs1.Route("192.0.2.1")
	p.lvs2.Route("192.0.2.1")
	p.start(edge)
	p.lvs1.awaitStatus(isWell)
	p.lvs1.Batch("ip -batch -", "route del default")
	p.lvs1.awaitMessage(`"no_routes"`)
	p.lvs2.awaitMessage(`"state":"master"`)
	p.lvs1.awaitFile("run/policy.json", `"ceded_by"`)
	p.saveAll()
}

// playMissingPort redirects port 80 to the server on lvs2 only. lvs2 then falls silent, so lvs1 has to take over
// without that port.
func playMissingPort(p *pair) {
	p.lvs1.Listen(":8080")
	p.lvs2.Listen(":8080")
	p.start(edge + `preempt = false
track = [{ check = { port = 8080 }, every = "1s" }]
`)
	p.lvs1.awaitStatus(isWell)
	p.lvs2.Batch("nft -f -",
		"add table ip nat",
		"add chain ip nat prerouting { type nat hook prerouting priority dstnat; }",
		"add rule ip nat prerouting tcp dport 80 redirect to :8080")
	p.lvs1.Run("haldir failover")
	p.lvs2.awaitMessage(`"needed"`)
	p.lvs1.awaitMessage(`"missing"`)

	p.lvs2.PullCable("eth0")
	p.lvs1.awaitFile("run/verdict.json", `"silent"`, `"needed"`)
	p.saveAll()
}
