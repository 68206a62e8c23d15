package examples

import (
	"regexp"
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

func TestGuidesNeedNoRootLogin(t *testing.T) {
	remote := regexp.MustCompile(`\b(ssh|scp) .*`)
	for _, page := range []string{"README.md", "docs/production.md"} {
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
	s.variant = "Proxies"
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
	web1.expect("haldir status", []string{"OK: web2 serves, web1 can take over."})
	web2.expect("cat /etc/haldir/haldir.toml", []string{`linger = "45s"`})
	for _, h := range []host{web1, web2} {
		h.expect("stat -c %a /etc/haldir/haldir.toml", []string{"600"}) // it has the chat's URL
	}
	monitor.expectTestAlarm("docs/production.md")
	monitor.await("curl -s --noproxy '*' localhost:9090/api/v1/rules | grep -o HaldirNotServed", "HaldirNotServed")
	monitor.await("curl -s --noproxy '*' -o /dev/null -w '%{http_code}' 192.0.2.100", "200")
	monitor.await("curl -s --noproxy '*' -o /dev/null -w '%{http_code}' http://192.0.2.100:443", "200")
}
