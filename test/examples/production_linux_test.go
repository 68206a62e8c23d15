package examples

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const productionProxy = `frontend web
	mode http
	bind *:80
	bind *:443
	monitor-uri /health
	http-request return status 200
`

// The LVS guide repeats the steps that both guides share, so that its readers needn't switch pages.
func TestLVSGuideHasTheSharedSteps(t *testing.T) {
	proxyOnly := []string{"## 7. Restart the proxy", "## IPv6"}
	optional := []string{"## 5. Set up monitoring and alerts", "## 6. Change the config"}
	own, withBorrowed := testenv.Blocks(t, "docs/production-lvs.md"), testenv.Steps(t, "docs/production-lvs.md")
	previous := -1
	for _, b := range testenv.Blocks(t, "docs/production.md") {
		borrowed := slices.Contains(withBorrowed, b)
		if borrowed != slices.Contains(optional, b.Section) {
			t.Errorf("the LVS guide must borrow exactly the sections %q, but differs for %q", optional, b.Section)
		}
		if borrowed || slices.Contains(proxyOnly, b.Section) || b.InitCommand() != "" {
			continue
		}
		// An LVS pair preempts, so it needs no failback.
		const failback = "OK: web2 serves, web1 can take over.\nweb1# haldir failback\nweb1# haldir status\n"
		want := withOrWithoutClients(strings.Replace(b.Text, failback, "", 1))
		i := slices.IndexFunc(own, func(o testenv.Block) bool { return o.Text == want })
		if i <= previous {
			t.Errorf("the LVS guide lacks this block or has it out of order:\n%s", b.Text)
		}
		previous = max(previous, i)
	}
}

// withOrWithoutClients relaxes the verdicts of the proxy guide, because an LVS master only "serves" once it has seen
// clients.
func withOrWithoutClients(block string) string {
	return strings.ReplaceAll(block, " serves, ", " …, ")
}

func TestGuidesNeedNoRootLogin(t *testing.T) {
	remote := regexp.MustCompile(`\b(ssh|scp) .*`)
	for _, page := range []string{"README.md", "docs/production.md", "docs/production-lvs.md"} {
		for _, command := range remote.FindAllString(testenv.Page(t, page), -1) {
			if !strings.Contains(command, " admin@") {
				t.Errorf("%s logs in as root: %s", page, command)
			}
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

	s.installSSH()
	// The overlay adds the package's alert rules to web1, but not to the host that runs the test.
	web1.Write("/run/share/haldir/monitoring/alerts.yml", testenv.Page(t, "etc/monitoring/alerts.yml"), 0o644)
	web1.run("mount -t overlay -o lowerdir=/run/share:/usr/share share /usr/share")
	firewall := testenv.Commands(t, "docs/production.md", "ufw allow")
	for _, h := range []host{web1, web2} {
		h.Write("/etc/haproxy/haproxy.cfg", productionProxy, 0o644)
		h.run("systemctl start haproxy; ufw logging off; ufw --force enable")
		h.run(firewall)
		h.await("ss -Hltn sport = :443", "LISTEN") // so that haldir init finds the proxy
		h.reboot = func() { h.run("systemctl restart haldir") }
		s.hosts[h.name] = h
	}
	monitor.serveChat()
	s.follow("docs/production.md")
	web2.expect("cat /etc/haldir/haldir.toml", []string{`linger = "45s"`})
	monitor.expectTestAlarm("docs/production.md")
	monitor.await("curl -s --noproxy '*' localhost:9090/api/v1/rules | grep -o HaldirNotServed", "HaldirNotServed")
	monitor.await("curl -s --noproxy '*' -o /dev/null -w '%{http_code}' 192.0.2.100", "200")
	monitor.await("curl -s --noproxy '*' -o /dev/null -w '%{http_code}' http://192.0.2.100:443", "200")
}
