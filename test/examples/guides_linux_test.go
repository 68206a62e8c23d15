package examples

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// runEachLine runs the lines of a block without prompts. Each one must succeed.
func (h host) runEachLine(block string) {
	h.site.Helper()
	for line := range strings.Lines(block) {
		h.expect(strings.TrimSpace(line), nil)
	}
}

// TestCommandsOfTheGuidesWorkOnAPair runs the commands that need no IPVS on the master of a pair with a key.
func TestCommandsOfTheGuidesWorkOnAPair(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	for _, program := range []string{"haproxy", "jq", "tcpdump", "arping"} {
		testenv.Program(t, program, program)
	}
	s := newSite(t)
	lvs1 := s.server("lvs1").plug("eth0", "lan", "192.0.2.2/24")
	lvs2 := s.server("lvs2").plug("eth0", "lan", "192.0.2.3/24")
	configure := func(h host, interval int) {
		example := strings.NewReplacer(
			"web1", "lvs1",
			"web2", "lvs2",
			"[[vrrp]]", fmt.Sprintf("[[vrrp]]\ninterval = \"%dms\"", interval),
		)
		text := testenv.Page(t, "etc/examples/proxy-pair.toml")
		h.Write(testsite.ConfigPath, example.Replace(text), 0o644)
	}
	lvs1.runEachLine(testenv.Commands(t, "docs/security.md", "haldir pair key"))
	key := lvs1.run("cat /etc/haldir/pair.key")
	lvs2.Write("/etc/haldir/pair.key", key+"\n", 0o600)
	for _, h := range []host{lvs1, lvs2} {
		configure(h, 300)
		h.Write("/etc/haproxy/haproxy.cfg",
			"frontend web\n mode http\n bind *:80\n http-request return status 200\n", 0o644)
		h.run("systemctl start haproxy; systemctl start haldir")
		lvs1.awaitVIP()
	}
	awaitHealthy := func() {
		t.Helper()
		lvs1.await("haldir status --check", "OK: lvs1 serves, lvs2 can take over.")
		lvs2.await("haldir status --check", "OK: lvs1 serves, lvs2 can take over.")
	}

	blocks := []string{
		testenv.Commands(t, "docs/troubleshooting.md", "haldir doctor"),
		testenv.Commands(t, "docs/operation.md", "haldir status"),
		testenv.Commands(t, "docs/operation.md", "haldir failover"),
		testenv.Commands(t, "docs/operation.md", "haldir maintenance") + "haldir failback\n",
		testenv.Commands(t, "docs/operation.md", "haldir events"),
		testenv.Commands(t, "docs/metrics.md", "haldir status --check"),
		testenv.Commands(t, "docs/doctor.md", "haldir doctor"),
		testenv.Commands(t, "docs/doctor.md", "haldir arp"),
		testenv.Commands(t, "docs/reference/findings.md", "haldir doctor --json"),
		testenv.Commands(t, "docs/drills.md", "--dry-run"),
		testenv.Commands(t, "docs/compatibility.md", "haldir upgrade"),
	}
	for _, block := range blocks {
		awaitHealthy()
		lvs1.runEachLine(block)
	}

	awaitHealthy()
	lvs1.run("cd /run\n" + testenv.Commands(t, "docs/troubleshooting.md", "haldir version"))
	showAddresses := testenv.InSentence(t, "docs/reference/host.md", "ip -d address")
	showRoutes := testenv.InSentence(t, "docs/reference/host.md", "ip route show")
	lvs1.run(showAddresses + showRoutes)
	outputs := map[string]string{
		testenv.InSentence(t, "docs/troubleshooting.md", "tcpdump"):     "192.0.2.2 > 224.0.0.18: VRRP",
		testenv.InSentence(t, "docs/reference/realserver.md", "arping"): "reply from 192.0.2.100",
	}
	for command, want := range outputs {
		lvs2.repeatUntil("timeout 2 "+command, want, func(out string, _ error) bool {
			return strings.Contains(out, want)
		})
	}

	// The pair is healthy only if both nodes have loaded the edited file.
	reloads := []string{
		testenv.Commands(t, "docs/configuration.md", "haldir reload --dry-run"),
		testenv.Commands(t, "docs/configuration.md", "haldir reload --confirm"),
	}
	for i, block := range reloads {
		awaitHealthy()
		newInterval := 310 + 10*i
		for _, h := range []host{lvs2, lvs1} {
			configure(h, newInterval)
			h.runEachLine(block)
		}
	}
	awaitHealthy()
	configure(lvs1, 400)
	lvs1.runEachLine(testenv.Commands(t, "docs/configuration.md", "haldir reload --pair"))
	lvs2.await("grep -o 400ms /etc/haldir/haldir.toml", "400ms")
	awaitHealthy()
}

// followGuidesForServices runs the commands that need IPVS on the machines of the tutorial for direct routing.
func (s *site) followGuidesForServices() {
	blocks := []string{
		testenv.Commands(s, "docs/healthchecks.md", "haldir check --probe"),
		testenv.Commands(s, "docs/doctor.md", "haldir trace"),
		testenv.Commands(s, "docs/operation.md", "haldir connections"),
		testenv.Commands(s, "docs/operation.md", "haldir drain"),
	}
	for _, block := range blocks {
		s.hosts["lvs1"].runEachLine(block)
	}
}

func TestCommandsTranslateKeepalivedFiles(t *testing.T) {
	h := newSite(t).host("lvs1").plug("eth0", "lan", "192.0.2.2/24")
	const instance = `vrrp_instance VI_1 {
 interface eth0
 virtual_router_id 51
 priority %d
 virtual_ipaddress {
  192.0.2.100/24
 }
}
`
	h.Write("/etc/keepalived/keepalived.conf", fmt.Sprintf(instance, 150), 0o644)
	h.Write("/run/lvs2/keepalived.conf", fmt.Sprintf(instance, 100), 0o644)
	translate := testenv.Commands(t, "docs/keepalived.md", "haldir import")
	h.run("cd /run\n" + translate + "grep 'lvs1 = 150, lvs2 = 100' haldir.toml")
}

// Package realserver compares these commands with what haldir sets. Here the programs and the kernel must accept them.
func TestCommandsSetUpARealServerByHand(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t) // such a kernel also has tunnels, and nftables for ARP
	testenv.GUE(t)
	rs1 := newSite(t).host("rs1").plug("eth0", "lan", "192.0.2.11/24")
	script := []string{
		testenv.Commands(t, "docs/reference/realserver.md", "table 100"),
		testenv.Commands(t, "docs/reference/realserver.md", "accept_redirects"),
		testenv.Commands(t, "docs/reference/realserver.md", "ip route del"),
		testenv.Commands(t, "docs/reference/realserver.md", "dev lo"),
		testenv.Commands(t, "docs/reference/realserver.md", "redirect to"),
		testenv.Commands(t, "docs/reference/realserver.md", "tunl0"),
		testenv.Commands(t, "docs/reference/realserver.md", "maxseg"),
		testenv.Commands(t, "docs/reference/realserver.md", "arp saddr"),
		testenv.InSentence(t, "docs/reference/realserver.md", "ip address add 2001"),
		"modprobe fou\n",
		testenv.InSentence(t, "docs/reference/realserver.md", "ip fou add port 6080 gue"),
		testenv.InSentence(t, "docs/reference/realserver.md", "ip fou add port 6080 gue -6"),
		testenv.InSentence(t, "docs/reference/realserver.md", "ip -6 tunnel change"),
	}
	rs1.run(strings.Join(script, ""))
}
