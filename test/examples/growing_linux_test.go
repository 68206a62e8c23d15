package examples

import (
	"net"
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// growingSection returns what the manual says about growing a pair.
func growingSection(tb testing.TB) string {
	_, section, _ := strings.Cut(testenv.Page(tb, "docs/operation.md"), "\n## Growing the pair\n")
	section, _, _ = strings.Cut(section, "\n## ")
	return section
}

// growingCommands returns the commands in that section's sentences that match a pattern.
func growingCommands(tb testing.TB, pattern string) (script string) {
	tb.Helper()
	for _, m := range regexp.MustCompile("`("+pattern+")`").FindAllStringSubmatch(growingSection(tb), -1) {
		if !strings.Contains(script, m[1]+"\n") {
			script += m[1] + "\n"
		}
	}
	if script == "" {
		tb.Fatalf("the section has no command that matches %s", pattern)
	}
	return script
}

// addFromTable adds the entry from a row of that section's table to the host's config.
func (h host) addFromTable(row string) {
	h.site.Helper()
	cells := regexp.MustCompile(`\| ` + row + " \\| `(\\w+)` \\| `(.+?)` \\|").FindStringSubmatch(growingSection(h.site))
	if cells == nil {
		h.site.Fatalf("the table has no row %q", row)
	}
	h.addEntry(cells[1], cells[2])
}

// addEntry adds an entry to a list or an inline table in the host's config.
func (h host) addEntry(setting, entry string) {
	h.site.Helper()
	config := h.run("cat " + testsite.ConfigPath)
	opening := regexp.MustCompile(`(?m)^` + setting + ` *= [\[{]`).FindString(config)
	if opening == "" {
		h.site.Fatalf("the config has no %s:\n%s", setting, config)
	}
	h.Write(testsite.ConfigPath, strings.Replace(config, opening, opening+entry+", ", 1)+"\n", 0o644)
}

// join sets up a new node as the manual says. The verdict in its output may not be OK.
func (h host) join(verdict string) {
	s := h.site
	block := testenv.Commands(s, "docs/operation.md", "haldir token lvs3")
	s.play(strings.ReplaceAll(block, "lvs3", h.name) + verdict)
}

// expectSameConfig waits until the nodes are healthy, and have the first one's config on disk.
func expectSameConfig(nodes ...host) {
	want := nodes[0].run("cat " + testsite.ConfigPath)
	for _, h := range nodes {
		h.await("cat "+testsite.ConfigPath, want)
		h.await("haldir status --check", "OK: lvs1")
	}
}

// startKeyedPair starts haldir with a new pair key on lvs1 and lvs2.
func (s *site) startKeyedPair(config string) {
	key := s.hosts["lvs1"].run("haldir pair key")
	for _, h := range s.hostsNamed("lvs1 and lvs2") {
		h.Write("/etc/haldir/pair.key", key+"\n", 0o600)
		h.Write(testsite.ConfigPath, config, 0o644)
		h.run("systemctl start haldir")
	}
}

const reloadBoth = "haldir reload --pair|haldir confirm"

func TestGrowingAProxyPair(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	lvs1 := s.server("lvs1").plug("eth0", "lan", "192.0.2.2/24")
	lvs2 := s.server("lvs2").plug("eth0", "lan", "192.0.2.3/24")
	client := s.host("client").plug("eth0", "lan", "192.0.2.7/24")
	var https []net.Listener
	for _, h := range []host{lvs1, lvs2} {
		go testenv.ServeEcho(h.Listen(":80"))
		https = append(https, h.Listen(":443"))
	}
	s.startKeyedPair(remediesFile + "track = [{ check = { port = 80 } }]\n")
	expectSameConfig(lvs1, lvs2)

	for _, row := range []string{"A VIP", "A proxy port"} {
		lvs1.addFromTable(row)
		lvs1.run(growingCommands(t, reloadBoth))
		expectSameConfig(lvs1, lvs2)
	}
	const connect = "timeout 2 bash -c ': </dev/tcp/192.0.2.101/443'"
	client.run(connect)

	testenv.Must(t, https[0].Close())
	lvs2.await("ip -o address show to 192.0.2.101 | grep -o inet", "inet")
	client.await(connect, "")
}

func TestAddingAndReplacingANode(t *testing.T) {
	t.Parallel()
	for name, setting := range map[string]string{"multicast": `hmac = "enforce"`, "peers": `peers = ["192.0.2.2", "192.0.2.3"]`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			lvs1 := s.server("lvs1").plug("eth0", "lan", "192.0.2.2/24")
			lvs2 := s.server("lvs2").plug("eth0", "lan", "192.0.2.3/24")
			lvs3 := s.server("lvs3").plug("eth0", "lan", "192.0.2.4/24")
			s.startKeyedPair(remediesFile + setting + "\n")
			expectSameConfig(lvs1, lvs2)

			lvs1.addFromTable("A third node")
			if name == "peers" {
				lvs1.addEntry("peers", `"192.0.2.4"`)
			}
			lvs1.run(growingCommands(t, reloadBoth))
			lvs1.await("haldir status | grep -o 'no messages are arriving from lvs3'", "no messages")
			lvs3.join("OK: lvs1 …")
			expectSameConfig(lvs1, lvs2, lvs3)

			lvs1.run("haldir maintenance on lvs2")
			lvs2.LosePower()
			lvs2.PowerOn()
			lvs2.run("rm -r /etc/haldir/* /var/lib/haldir/*")
			lvs2.installUnits()
			lvs2.join("…")
			lvs2.await("haldir status | grep -o 'lvs2 .here. *maintenance'", "lvs2")

			lvs1.LosePower()
			lvs3.await("ip -o address show to 192.0.2.100 | grep -o inet", "inet")
		})
	}
}

// The nodes would need IPVS, so this test only checks their config and runs the real servers.
func TestGrowingADRPair(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	lvs1 := s.host("lvs1").plug("eth0", "lan", "192.0.2.2/24")
	rs1 := s.server("rs1").plug("eth0", "lan", "192.0.2.11/24")
	rs3 := s.server("rs3").plug("eth0", "lan", "192.0.2.13/24")
	config := lvs1.run("haldir init --print 192.0.2.100 lvs2 --port 80 --real 192.0.2.11 2>/dev/null")
	lvs1.Write(testsite.ConfigPath, config, 0o644)
	setUp := func(h host, command, vip string) {
		lvs1.run("haldir check")
		h.Write(testsite.ConfigPath, lvs1.run("cat "+testsite.ConfigPath), 0o644)
		h.run(command)
		h.await("ip -o address show lo to "+vip+" | grep -o inet", "inet")
		h.await("haldir realserver verify", "")
	}
	enable := testenv.InSentence(t, "docs/realserver.md", "systemctl enable")
	setUp(rs1, enable, "192.0.2.100")

	lvs1.addFromTable("A VIP")
	lvs1.addEntry("listen", `"192.0.2.101:80"`)
	setUp(rs1, "true", "192.0.2.101") // the unit notices the new config

	lvs1.addFromTable("An LVS port")
	lvs1.addFromTable("A real server")
	setUp(rs3, enable, "192.0.2.101")
}

// extendSystemctl teaches the stand-in for systemctl to mask a unit.
func (h host) extendSystemctl() {
	const script = `#!/bin/bash -e
unit=${!#}
case $1 in
mask)
	[ $2 != --now ] || systemctl.basic stop $unit
	rm /etc/units/$unit.service ;;
*) exec systemctl.basic "$@" ;;
esac
`
	h.run("mv /usr/local/sbin/systemctl{,.basic}")
	h.Write("/usr/local/sbin/systemctl", script, 0o755)
}

func TestDifferentInterfaceNames(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	lvs1 := s.server("lvs1").plug("eth0", "lan", "192.0.2.2/24").plug("eth1", "inner", "10.255.0.2/24")
	lvs2 := s.server("lvs2").plug("ens192", "lan", "192.0.2.3/24").plug("ens224", "inner", "10.255.0.3/24")
	block := func(page, heading string) string {
		for _, b := range testenv.Blocks(t, page) {
			if b.Heading == heading {
				return b.Text
			}
		}
		t.Fatalf("%s has no block under %q", page, heading)
		return ""
	}
	line := block("docs/configuration.md", "## Different interface names")
	config := testenv.WithKeys(t, remediesFile, line)

	innerLine := strings.Replace(line, "192.0.2.0", "10.255.0.0", 1)
	template := strings.Trim(strings.TrimPrefix(innerLine, "interface = "), "'\n")
	for _, unsupported := range []string{
		testenv.WithKeys(t, config, "addresses = ['192.0.2.100/24', '10.255.0.100/24 dev "+template+"']\n"),
		config + "track = [{ interface = '" + template + "' }]\n",
	} {
		lvs1.Write(testsite.ConfigPath, unsupported, 0o644)
		if out, err := lvs1.Try("haldir check --director"); err == nil {
			t.Errorf("the page says that this template doesn't work:\n%s\n%s", unsupported, out)
		}
	}

	second := block("docs/vrrp.md", "## A second path for adverts")
	second = regexp.MustCompile(`without_carrier.*`).ReplaceAllString(second, `interval = "300ms"`)
	s.startKeyedPair(remediesFile)
	lvs2.await("haldir status | grep -om1 '^Cut off'", "Cut off")
	lvs1.await("haldir status | grep -om1 'lvs1 holds'", "lvs1 holds")
	for _, h := range []host{lvs1, lvs2} {
		h.Write(testsite.ConfigPath, config+testenv.WithKeys(t, second, innerLine), 0o644)
		h.run("haldir reload")
	}
	expectSameConfig(lvs1, lvs2)

	lvs1.PullCable("eth1") // the second block replaces a tracker for this link
	lvs2.await("ip -o address show ens192 to 192.0.2.100 | grep -o inet", "inet")
	lvs2.await("ip -o address show ens224 to 10.255.0.100 | grep -o inet", "inet")
}
