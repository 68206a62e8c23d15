package examples

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// scp stands in for a copy between machines. Each machine has a folder in /mnt/hosts, with the files that others see.
const scp = `#!/bin/bash
for name; do
	[[ $name == *:* ]] && name=/mnt/hosts/${name/:/}
	names+=("$name")
done
exec cp "${names[@]}"
`

const productionProxy = `frontend web
	mode http
	bind *:80
	bind *:443
	monitor-uri /health
	http-request return status 200
`

// The playbook installs the example, so that must be the file of the page.
func TestExampleForProductionIsTheFileOfThePage(t *testing.T) {
	example := testenv.Page(t, "etc/examples/production-pair.toml")
	_, settings, _ := strings.Cut(example, "\n\n") // without the comment at the top
	if !strings.Contains(testenv.Page(t, "docs/production.md"), " on web1\n"+settings+"```") {
		t.Errorf("docs/production.md does not have this file:\n%s", settings)
	}
}

// Only make test-machines follows the LVS guide, so check here that it borrows every step that isn't about the proxy.
func TestLVSGuideBorrowsTheSharedSteps(t *testing.T) {
	proxyOnly := []string{"## 3. Configure the proxy and haldir", "## 7. Restart the proxy", "## IPv6"}
	steps := testenv.Steps(t, "docs/production-lvs.md")
	previous := -1
	for _, b := range testenv.Blocks(t, "docs/production.md") {
		i := slices.Index(steps, b)
		switch {
		case slices.Contains(proxyOnly, b.Section):
			if i >= 0 {
				t.Errorf("the LVS guide borrows %q, which is only for proxies", b.Section)
			}
		case i <= previous:
			t.Errorf("the LVS guide skips %q or has it out of order", b.Section)
		default:
			previous = i
		}
	}
}

// TestGoingToProduction follows the page behind ufw, with HAProxy and Prometheus. make test-machines has DR and NAT.
func TestGoingToProduction(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "haproxy", "haproxy")
	testenv.Program(t, "firewall", "ufw")
	testenv.Program(t, "prometheus", "prometheus")
	s := newSite(t)
	web1 := s.server("web1").plug("eth0", "lan", "192.0.2.2/24")
	web2 := s.server("web2").plug("eth0", "lan", "192.0.2.3/24")
	monitor := s.server("monitor").plug("eth0", "lan", "192.0.2.50/24")
	monitor.run("printf '192.0.2.2 web1\\n192.0.2.3 web2\\n' >>/etc/hosts")

	hosts := t.TempDir()
	for _, h := range []host{web1, web2, monitor} {
		h.Write("/usr/local/sbin/scp", scp, 0o755)
		h.run("mount -t tmpfs mnt /mnt; mount --mkdir --bind " + hosts + " /mnt/hosts")
	}
	firewall := testenv.Commands(t, "docs/production.md", "ufw allow")
	for _, h := range []host{web1, web2} {
		own := "/mnt/hosts/" + h.name
		h.run("mkdir -p " + own + "/etc/haldir; mount --bind " + own + "/etc/haldir /etc/haldir")
		alerts := testenv.Path(t, "etc/monitoring/alerts.yml")
		h.run("install -D -t " + own + "/usr/share/haldir/monitoring " + alerts)
		h.Write("/etc/haproxy/haproxy.cfg", productionProxy, 0o644)
		h.run("systemctl start haproxy; ufw logging off; ufw --force enable")
		h.run(firewall)
		h.reboot = func() { h.run("systemctl restart haldir") }
		s.hosts[h.name] = h
	}
	monitor.serveChat()
	s.follow("docs/production.md")
	web2.expect("cat /etc/haldir/haldir.toml", []string{`preempt_delay = "10s"`})
	monitor.expectTestAlarm("docs/production.md")
	monitor.await("curl -s --noproxy '*' localhost:9090/api/v1/rules | grep -o HaldirNotServed", "HaldirNotServed")
	monitor.await("curl -s --noproxy '*' -o /dev/null -w '%{http_code}' 192.0.2.100", "200")
	monitor.await("curl -s --noproxy '*' -o /dev/null -w '%{http_code}' http://192.0.2.100:443", "200")
}
