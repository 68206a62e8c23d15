package examples

import (
	"regexp"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// checkRemedy causes a fault, and waits until a command prints a remedy that matches a pattern. It runs that remedy in
// the shell, and waits until the command succeeds without printing it. Package doctor does the same for its findings.
func (h host) checkRemedy(fault, command, pattern string) {
	h.site.Helper()
	h.run(fault)
	remedy := ""
	printed := regexp.MustCompile(`(?is)remedy.*?(` + pattern + `)`)
	h.repeatUntil(command, "a remedy with "+pattern, func(out string, _ error) bool {
		if m := printed.FindStringSubmatch(out); m != nil {
			remedy = m[1]
		}
		return remedy != ""
	})
	h.site.Logf("%s# %s", h.name, remedy)
	h.run(remedy)
	h.repeatUntil(command, "success after "+remedy, func(out string, err error) bool {
		return err == nil && !printed.MatchString(out)
	})
}

const remediesFile = `
[[vrrp]]
name      = "web"
interface = "eth0"
router_id = 100
priority  = { lvs1 = 150, lvs2 = 100 }
interval  = "300ms"
addresses = ["192.0.2.100/24"]
`

func TestRemediesMendANode(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := newSite(t)
	lvs1 := s.host("lvs1").plug("eth0", "lan", "192.0.2.2/24")
	lvs2 := s.host("lvs2").plug("eth0", "lan", "192.0.2.3/24")
	for _, h := range []host{lvs1, lvs2} {
		h.Write(testsite.ConfigPath, remediesFile+`hmac = "enforce"`, 0o644)
	}
	const starts = "timeout 1 haldir run || [ $? = 124 ]" // timeout exits with 124 if haldir was still running
	lvs1.checkRemedy("true", starts, `haldir pair key > [^)]+`)
	lvs1.checkRemedy("chmod 644 /etc/haldir/pair.key", starts, `chmod [^)]+`)
	lvs1.checkRemedy("chown nobody /etc/haldir/pair.key", starts, `chown [^)]+`)
	key := lvs1.run("cat /etc/haldir/pair.key")
	lvs2.Write("/etc/haldir/pair.key", key, 0o600)

	master := lvs1.Start("haldir run")
	lvs2.Start("haldir run")
	lvs2.await("haldir status", "OK: lvs1")
	lvs2.checkRemedy("ip address add 192.0.2.100/24 dev eth0", "haldir status", `sysctl -w [^)]+`)
	lvs2.checkRemedy("ip address add 192.0.2.100/24 dev eth0", "haldir doctor --no-probe", `sysctl -w [^\n]+`)
	master.Kill()
	lvs1.checkRemedy("true", "haldir status || ! ip address | grep 192.0.2.100", `haldir cleanup`)
}

func TestRemediesMendARealServer(t *testing.T) {
	t.Parallel()
	h := newSite(t).host("rs1").plug("eth0", "lan", "192.0.2.11/24")
	const service = `
[[service]]
name   = "web"
listen = ["192.0.2.100:80"]
check  = { type = "tcp" }
real   = [{ address = "192.0.2.11" }]
`
	h.Write(testsite.ConfigPath, remediesFile+service, 0o644)
	h.checkRemedy("ip address add 192.0.2.100/24 dev lo", "haldir realserver apply", `ip address del [^)]+`)
	h.checkRemedy("ip address del 192.0.2.100/32 dev lo", "haldir realserver verify", `haldir realserver apply`)
	h.checkRemedy("sysctl -w net.ipv4.conf.all.arp_ignore=0 net.ipv4.conf.eth0.arp_ignore=0",
		"haldir doctor --no-probe || haldir realserver verify", `sysctl -w [^\n]+`)
}
