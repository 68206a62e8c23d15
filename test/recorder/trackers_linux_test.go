//go:build machines

package recorder

import (
	"fmt"
	"strings"
	"time"
)

// proxy tracks the web server of a director. The delay keeps the address from returning between two steps of a story.
const proxy = edge + `preempt_delay = "5m"
track = [{ check = { type = "http", port = 80 }, every = "1s" }]
`

// startProxies starts the pair with a web server on each director.
func (p *pair) startProxies(config string) (first, second *webServer) {
	first = p.lvs1.serve()
	second = p.lvs2.serve()
	p.start(config)
	p.lvs1.awaitStatus(isWell)
	return first, second
}

func playHanded(p *pair) {
	_, second := p.startProxies(strings.Replace(proxy, `every = "1s"`, `every = "1s", weight = -60`, 1))
	p.lvs1.Run("haldir failover")
	p.lvs1.awaitFile("run/policy.json", `"best"`)
	second.broken.Store(true)
	p.lvs2.awaitMessage(`"down":`)
	p.lvs1.awaitFile("run/policy.json", `"fall"`)
	p.saveAll()
}

// overload makes the server of a master slow, until its tracker has failed and the other node has taken over.
func overload(server *webServer, master, backup *node) {
	server.slow.Store(true)
	master.awaitFile("run/policy.json", `"timed_out_at"`)
	backup.awaitMessage(`"state":"master"`)
	server.slow.Store(false)
	master.awaitMessage(`"state":"backup"`)
}

func playBusy(p *pair) {
	first, _ := p.startProxies(proxy)
	overload(first, p.lvs1, p.lvs2)
	p.lvs1.awaitFile("run/policy.json", `"busy_at"`)
	p.saveAll()
}

// peak overloads each master in turn. It leaves lvs1 with a slow server and a patient tracker.
func (p *pair) peak(config string) {
	first, second := p.startProxies(config)
	overload(first, p.lvs1, p.lvs2)
	overload(second, p.lvs2, p.lvs1)
	p.lvs1.awaitFile("run/policy.json", `"patient_since"`)
	first.slow.Store(true)
	p.lvs1.awaitMessage(`"slow":`)
}

func playPatient(p *pair) {
	p.peak(proxy)
	p.saveAll()
}

func playMany(p *pair) {
	const routers = 51 // the fewest for which a message has groups
	const block = `[[vrrp]]
name = "r%[1]d"
interface = "eth0"
router_id = %[1]d
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.%[2]d/24"]
linger = "0s" # or the message would be too long
preempt_delay = "5m"
track = [
  { name = "a", check = { type = "http", port = 80 }, every = "1s" },
  { name = "b", check = { port = 81 }, weight = -10 },
]
`
	var config strings.Builder
	for id := 1; id <= routers; id++ {
		fmt.Fprintf(&config, block, id, 100+id)
	}
	minor := p.lvs1.Listen(":81")
	p.lvs2.Listen(":81")
	p.peak(config.String())
	_ = minor.Close()
	message := p.lvs1.awaitMessage(`"alike":`, `"down":`, `"slow":`)
	if strings.Contains(message, `"partial"`) {
		p.Fatalf("the message omits entries, so the tests cannot encode it again:\n%s", message)
	}
	p.save("directors.jsonl", message+"\n")
	p.save("run/in-force", p.lvs1.awaitFile("run/in-force"))
}

func playCrashLoop(p *pair) {
	_, second := p.startProxies(edge + `track = [{ check = { type = "http", port = 80 }, every = "200ms" }]
notify = { verdict = ["/bin/bash", "-c", "true"] }
`)
	p.lvs1.awaitFile("run/verdict.json", `"ok"`)
	const crashes = 6
	const phase = 2 * time.Second // too short for a verdict of its own
	for range crashes {
		second.broken.Store(true)
		<-time.After(phase)
		second.broken.Store(false)
		<-time.After(phase)
	}
	p.lvs1.awaitFile("state/events.jsonl", "comes and goes")
	p.lvs1.awaitFile("run/verdict.json", `"troubles"`)
	p.saveAll()
}

// playAnycast runs a single node with two anycast blocks. It stops the service behind one of them and records the node
// while the withdrawn address still lingers.
func playAnycast(p *pair) {
	p.lvs1.serve()
	dns := p.lvs1.Listen(":53")
	p.lvs1.start(`[[anycast]]
name = "routed"
addresses = ["203.0.113.10", "2001:db8:a::10"]
track = [{ check = { port = 80 }, every = "1s" }]

[[anycast]]
name = "dns"
addresses = ["203.0.113.53"]
track = [{ check = { port = 53 }, every = "1s" }]
linger = "1m"
`)
	p.lvs1.awaitFile("state/events.jsonl", `"subject":"routed"`, `"subject":"dns"`)
	_ = dns.Close()
	p.lvs1.awaitFile("run/anycast.json", `"offered"`, `"withdrawn"`, `"cause": "tracker"`, `"until"`)
	p.save("status.json", p.lvs1.awaitStatus(`"withdrawn"`))
	p.saveFolders()
}
