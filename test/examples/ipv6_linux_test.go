package examples

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

const (
	startUFW       = "ufw logging off; ufw --force enable\n"
	startFirewalld = `mkdir /run/dbus; dbus-daemon --system --fork
firewalld --nofork --nopid --log-target console >/run/firewalld.log 2>&1 </dev/null &
until firewall-cmd --state; do sleep 0.5; done
`
)

// TestProxiesWithIPv6DrawNoWarning has the pair of the production page, with its section about IPv6.
func TestProxiesWithIPv6DrawNoWarning(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "haproxy", "haproxy")
	ufw := startUFW + testenv.Commands(t, "docs/production.md", "proto vrrp") +
		testenv.Commands(t, "docs/production.md", "from fe80::/10")
	firewalld := startFirewalld + testenv.Commands(t, "docs/production.md", "--add-protocol=vrrp") +
		testenv.Commands(t, "docs/production.md", "address=fe80::/10")
	for program, firewall := range map[string]string{"ufw": ufw, "firewalld": firewalld} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			testenv.Program(t, "firewall", program)
			s := newSite(t)
			client := s.host("client").plug("eth0", "lan", "2001:db8::7/64")
			key := client.run("haldir pair key")
			bind := testenv.InSentence(t, "docs/production.md", "bind :::80")
			proxy := strings.NewReplacer("bind *:80\n", bind, "*:443", ":::443 v4v6").Replace(productionProxy)
			for i, name := range []string{"web1", "web2"} {
				h := s.server(name)
				h.Plug("eth0", "lan", fmt.Sprintf("192.0.2.%d/24", i+2), fmt.Sprintf("2001:db8::%d/64", i+2))
				h.Write("/etc/haldir/pair.key", key, 0o600)
				h.Write("/etc/haproxy/haproxy.cfg", proxy, 0o644)
				h.run("systemctl start haproxy\n" + firewall)
			}
			file := fileWithIPv6(t, "Proxies")
			s.expectSilentPair(file)
			for _, h := range s.hostsNamed("web2,web1") {
				h.run("systemctl stop haldir; rm -r /var/lib/haldir/*; ip -4 address flush dev eth0")
			}
			s.expectSilentPair(strings.Replace(file, `"192.0.2.100/24", `, "", 1))
			client.expect("curl -fsS -m 5 'http://[2001:db8::100]/health'", nil)
		})
	}
}

// The acceptance table has DR with IPv6 behind firewalld. For ufw, this test only shows that it takes the rules.
func TestRecipesForLVSWithIPv6AreValid(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "firewall", "ufw")
	h := newSite(t).host("web1")
	h.Plug("eth0", "lan", "192.0.2.2/24", "2001:db8::2/64").Plug("eth1", "inner", "10.1.0.2/24", "fd00:1::2/64")
	h.run(startUFW + testenv.Commands(t, "docs/production.md", "from fe80::/10"))
	h.run(testenv.Commands(t, "docs/production.md", "from fd00:1::/64"))
	for _, variant := range []string{"DR", "NAT"} {
		h.Write(testsite.ConfigPath, fileWithIPv6(t, variant), 0o644)
		h.expect("haldir check --json", []string{`"warnings": [],`})
	}
}

// fileWithIPv6 returns the configuration of the production guide, with the keys of its section about IPv6.
func fileWithIPv6(t *testing.T, variant string) string {
	const page = "docs/production.md"
	file := testenv.GuideConfig(t, page, variant)
	for _, b := range testenv.Blocks(t, page) {
		if b.Language == "toml" && b.IsFor(variant) && b.IsForIPv6() {
			file = testenv.WithKeys(t, file, b.Text)
		}
	}
	return file
}

// expectSilentPair starts web1 and web2, on which no command may warn.
func (s *site) expectSilentPair(file string) {
	nodes := s.hostsNamed("web1,web2")
	for _, h := range nodes {
		h.Write(testsite.ConfigPath, file, 0o644)
		h.expect("haldir check --director --json", []string{`"warnings": [],`})
		h.run("systemctl start haldir")
		nodes[0].awaitVIP()
	}
	for _, h := range nodes {
		h.expect("haldir status", []string{"OK: web1 serves, web2 can take over."})
		h.repeatUntil("haldir doctor --json", "no finding about ports or the firewall", func(out string, err error) bool {
			return err == nil && !strings.Contains(out, `"firewall-`) && !strings.Contains(out, "one-family")
		})
	}
	nodes[0].run(`sed -i '/^name/a linger = "45s"' ` + testsite.ConfigPath + "; haldir reload --pair; haldir confirm")
}
