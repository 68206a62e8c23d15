package examples

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// TestPlainSwitchFromKeepalived follows the short way in the keepalived guide while a client pings the VIP.
func TestPlainSwitchFromKeepalived(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "keepalived", "keepalived")
	testenv.Program(t, "iputils-ping", "ping")
	const instance = `vrrp_instance VI_1 {
 interface eth0
 virtual_router_id 100
 %s
 virtual_ipaddress {
  192.0.2.100/24
 }
}
`
	tests := []struct{ name, master, backup, moveBack string }{
		{"preempt", "priority 101", "priority 100", ""},
		{"nopreempt", "priority 101\n nopreempt", "priority 100\n nopreempt", "haldir failback"},
		{"equal priorities", "priority 100", "priority 100", "haldir failover"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			lvs1 := s.server("lvs1").plug("eth0", "lan", "192.0.2.3/24") // the higher address wins a tie
			lvs2 := s.server("lvs2").plug("eth0", "lan", "192.0.2.2/24")
			client := s.host("client").plug("eth0", "lan", "192.0.2.7/24")
			const holdsVIP = "ip -o address show to 192.0.2.100 | grep -o inet"
			startKeepalived := func(h host, settings string) {
				h.extendSystemctl()
				h.Write("/etc/keepalived/keepalived.conf", fmt.Sprintf(instance, settings), 0o644)
				h.Write("/etc/units/keepalived.service", "ExecStart=keepalived --dont-fork -l --no-syslog --vrrp\n", 0o644)
				h.run("systemctl enable --now keepalived")
			}
			startKeepalived(lvs1, tt.master)
			lvs1.await(holdsVIP, "inet")
			startKeepalived(lvs2, tt.backup)

			lvs1.Write("/run/lvs2/keepalived.conf", fmt.Sprintf(instance, tt.backup), 0o644)
			lvs1.run("cd /run\n" + testenv.Commands(t, "docs/keepalived.md", "haldir import"))
			config := lvs1.run("cat /run/haldir.toml")

			longestPause := client.ping("192.0.2.100")
			for _, h := range []host{lvs2, lvs1} {
				h.Write(testsite.ConfigPath, config, 0o640)
				h.run(testenv.Commands(t, "docs/keepalived.md", "systemctl mask"))
				h.await("haldir status", "OK")
				h.run("test ! -e /etc/units/keepalived.service; test ! -s /run/keepalived.main") // masked and stopped
			}
			if tt.moveBack != "" {
				lvs2.await("haldir status", "OK: lvs2")
				lvs2.run(testenv.InSentence(t, "docs/keepalived.md", tt.moveBack))
			}
			lvs2.await("haldir status", "OK: lvs1")
			lvs1.run(holdsVIP)

			// If keepalived stopped without telling the backup, the pause would be at least 2.6 s.
			pause := longestPause()
			t.Log("the longest pause was", pause)
			if pause > 2*time.Second {
				t.Error("that's too long for a planned switch")
			}
		})
	}
}

// ping starts pinging an address. The returned function waits for one more reply, and returns the longest pause so far.
func (h host) ping(address string) (longestPause func() time.Duration) {
	ping := h.Start("ping -D -n -i 0.02 " + address)
	reply := regexp.MustCompile(`\[([\d.]+)\] \d+ bytes from`)
	replies := func() [][]string { return reply.FindAllStringSubmatch(strings.Join(ping.Log(), "\n"), -1) }
	awaitReply := func() {
		before := len(replies())
		testenv.Await(h.site, "a reply from "+address, func() bool { return len(replies()) > before })
	}
	awaitReply()
	return func() (longest time.Duration) {
		awaitReply()
		var last time.Duration
		for i, m := range replies() {
			at, err := time.ParseDuration(m[1] + "s")
			testenv.Must(h.site, err)
			if i > 0 {
				longest = max(longest, at-last)
			}
			last = at
		}
		return longest
	}
}
