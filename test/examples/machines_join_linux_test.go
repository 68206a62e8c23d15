//go:build machines

package examples

import (
	"strings"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// followReadme builds the README's DR cluster with one command on each machine, and reboots the machines in turn. They
// must start out with ufw. Half of them switch to firewalld, and none can reach another by SSH.
func (p *production) followReadme() {
	const all = "web1,web2,rs1,rs2"
	withFirewalld := "web2,rs2"
	if *swapFlag {
		withFirewalld = "web1,rs1"
	}
	p.onEach(all, "rm /root/.ssh/id_ed25519")
	p.onEach(withFirewalld, "ufw disable; systemctl disable ufw; "+withNetworkManager.enableFirewall)
	p.onEach(all, testenv.Commands(p, "README.md", "apt install"))
	p.followInit(testenv.Commands(p, "README.md", "--real"))

	p.client = p.monitor.Start("bash -c " + quoted(testenv.Commands(p, "docs/production.md", "while sleep")))
	for _, h := range p.hostsNamed("web1,web2") {
		h.reboot()
		p.awaitHealth()
	}
	for _, g := range p.guests[2:] {
		address := g.cables[0].address.String()
		p.web1.runLogged("haldir drain " + address)
		g.reboot()
		p.web1.runLogged("haldir undrain " + address + " --wait")
		p.monitor.await("curl -fsS -m 5 http://192.0.2.100/", g.name)
	}
	p.expectNoAdvice()
	if failures := strings.Join(p.client.Log(), "\n"); failures != "" {
		p.Errorf("during the reboots, the client has printed:\n%s", failures)
	}
}
