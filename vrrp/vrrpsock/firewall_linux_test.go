package vrrpsock_test

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// firewall replaces the rules of a host by a chain at a hook with a policy.
func (h *host) firewall(hook, policy string) {
	h.Helper()
	nft := testenv.Program(h.TB, "firewall", "nft")
	h.ns.Do(h.TB, func() {
		cmd := exec.Command(nft, "-f", "-")
		cmd.Stdin = strings.NewReader("flush ruleset\ntable inet filter { chain c { type filter hook " + hook +
			" priority 0; policy " + policy + ";\nicmpv6 type 133-137 accept\n}\n}\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			h.Errorf("nft: %v: %s", err, out)
		}
	})
}

// waysOfAdverts are configurations for all ways in which adverts arrive.
func waysOfAdverts(t *testing.T, run func(t *testing.T, of func(priority uint8) vrrp.RouterConfig)) {
	tests := map[string]func(*vrrp.RouterConfig){
		"IPv4":    func(*vrrp.RouterConfig) {},
		"IPv6":    func(c *vrrp.RouterConfig) { c.Addresses = []netip.Addr{local6, vip6} },
		"unicast": func(c *vrrp.RouterConfig) { c.Peers = []netip.Addr{alpha, beta} },
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(t, func(priority uint8) vrrp.RouterConfig {
				cfg := config(priority, fast)
				change(&cfg)
				return cfg
			})
		})
	}
}

// A backup receives adverts that its firewall drops, and reports the firewall until it is opened. The
// firewall may come and go.
func TestBackupReceivesAdvertsThatItsFirewallDrops(t *testing.T) {
	waysOfAdverts(t, func(t *testing.T, of func(uint8) vrrp.RouterConfig) {
		s := newSegment(t)
		a := s.host("a", alpha, alpha6)
		b := s.host("b", beta, beta6)
		b.firewall("input", "drop")
		master, backup := elect(a, b, of(200), of(100))
		for range 2 {
			testenv.Await(t, "the report of the firewall", func() bool {
				return backup.status().Blocked.In
			})
			b.firewall("input", "accept")
			testenv.Await(t, "the end of that report", func() bool {
				return !backup.status().Blocked.In
			})
			b.firewall("input", "drop")
		}
		now := backup.status()
		if now.State != vrrp.Backup || now.Entered["master"] > 0 {
			t.Errorf("the backup is %v, and was master %d times", now.State, now.Entered["master"])
		}
		master.stop()
		backup.await(vrrp.Master, vrrp.ReasonMasterDown)
	})
}

func TestMasterYieldsToAdvertsThatItsFirewallDrops(t *testing.T) {
	waysOfAdverts(t, func(t *testing.T, of func(uint8) vrrp.RouterConfig) {
		s := newSegment(t)
		a := s.host("a", alpha, alpha6)
		b := s.host("b", beta, beta6)
		a.firewall("input", "drop")
		master := a.direct(of(100))
		master.await(vrrp.Master, vrrp.ReasonMasterDown)
		better := b.direct(of(200))
		better.await(vrrp.Master, preempts...)
		master.await(vrrp.Backup, yields...)
	})
}

func TestObeyFirewallIgnoresDroppedAdverts(t *testing.T) {
	s := newSegment(t)
	a := s.host("a", alpha)
	b := s.host("b", beta)
	b.firewall("input", "drop")
	a.direct(config(200, fast)).await(vrrp.Master, vrrp.ReasonMasterDown)
	cfg := config(100, fast)
	cfg.ObeyFirewall = true
	second := b.direct(cfg)
	second.await(vrrp.Master, vrrp.ReasonMasterDown)
	cfg.ObeyFirewall = false
	second.Set([]vrrp.RouterConfig{cfg}, nil)
	second.await(vrrp.Backup, yields...)
}

func TestFirewallThatDropsSentAdvertsIsReported(t *testing.T) {
	a := newSegment(t).host("a", alpha)
	a.firewall("output", "drop")
	master := a.direct(config(200, fast))
	testenv.Await(t, "the report", func() bool { return master.status().Blocked.Out })
	problem := master.status().Problem
	if !strings.Contains(problem, vrrp.ErrFirewall.Error()) {
		t.Errorf("the problem is %q", problem)
	}
	a.firewall("output", "accept")
	testenv.Await(t, "the end of the report", func() bool {
		return !master.status().Blocked.Out
	})
}
