package vrrpsock_test

import (
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// rulesetFormat takes the hook and the policy of its only chain. Neighbour discovery always passes.
const rulesetFormat = `flush ruleset
table inet filter { chain c { type filter hook %s priority 0; policy %s;
icmpv6 type 133-137 accept
}
}
`

// setFirewall replaces all rules of a host by one chain, which has the given hook and policy.
func (h *host) setFirewall(hook, policy string) {
	h.Helper()
	nft := testenv.Tool(h.TB, "nft")
	h.ns.Do(h.TB, func() {
		cmd := exec.Command(nft, "-f", "-")
		cmd.Stdin = strings.NewReader(fmt.Sprintf(rulesetFormat, hook, policy))
		if out, err := cmd.CombinedOutput(); err != nil {
			h.Errorf("nft: %v: %s", err, out)
		}
	})
}

// configFunc returns the configuration of a router with this priority.
type configFunc func(priority uint8) vrrp.RouterConfig

// forEachTransport runs a parallel subtest for each way in which adverts can arrive.
func forEachTransport(t *testing.T, run func(*testing.T, configFunc)) {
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
	forEachTransport(t, func(t *testing.T, configFor configFunc) {
		s := newSegment(t)
		a := s.addHost("a", alpha, alpha6)
		b := s.addHost("b", beta, beta6)
		b.setFirewall("input", "drop")
		master, backup := elect(a, b, configFor(200), configFor(100))
		for range 2 {
			testenv.Await(t, "the report of the firewall", func() bool {
				return backup.status().Blocked.In
			})
			b.setFirewall("input", "accept")
			testenv.Await(t, "the end of that report", func() bool {
				return !backup.status().Blocked.In
			})
			b.setFirewall("input", "drop")
		}
		testenv.Await(t, "the backup to follow the master", func() bool {
			return master.status().State == vrrp.Master && backup.status().State == vrrp.Backup
		})
		// On a busy machine, the master can stall and give up its role, which justifies one takeover.
		takeovers, stalls := backup.status().Entered["master"], master.status().Entered["master"]-1
		if takeovers > stalls {
			t.Errorf("the backup took over %d times, although the master only stalled %d times", takeovers, stalls)
		}
		master.stop()
		backup.await(vrrp.Master, vrrp.ReasonMasterDown)
	})
}

func TestMasterYieldsToAdvertsThatItsFirewallDrops(t *testing.T) {
	forEachTransport(t, func(t *testing.T, configFor configFunc) {
		s := newSegment(t)
		a := s.addHost("a", alpha, alpha6)
		b := s.addHost("b", beta, beta6)
		a.setFirewall("input", "drop")
		master := a.startDirector(configFor(100))
		master.await(vrrp.Master, vrrp.ReasonMasterDown)
		better := b.startDirector(configFor(200))
		better.await(vrrp.Master, preemptReasons...)
		master.await(vrrp.Backup, yieldReasons...)
	})
}

func TestObeyFirewallIgnoresDroppedAdverts(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	b := s.addHost("b", beta)
	b.setFirewall("input", "drop")
	first := a.startDirector(config(200, fast))
	first.await(vrrp.Master, vrrp.ReasonMasterDown)
	cfg := config(100, fast)
	cfg.ObeyFirewall = true
	second := b.startDirector(cfg)
	second.await(vrrp.Master, vrrp.ReasonMasterDown)
	cfg.ObeyFirewall = false
	second.Set([]vrrp.RouterConfig{cfg}, nil)
	second.await(vrrp.Backup, yieldReasons...)
}

func TestFirewallThatDropsSentAdvertsIsReported(t *testing.T) {
	a := newSegment(t).addHost("a", alpha)
	a.setFirewall("output", "drop")
	master := a.startDirector(config(200, fast))
	testenv.Await(t, "the report", func() bool { return master.status().Blocked.Out })
	problem := master.status().Problem
	if !strings.Contains(problem, vrrp.ErrFirewall.Error()) {
		t.Errorf("the problem is %q", problem)
	}
	a.setFirewall("output", "accept")
	testenv.Await(t, "the end of the report", func() bool {
		return !master.status().Blocked.Out
	})
}

// The backup accepts the adverts that bypass the master's firewall, and takes over once they have ended.
func TestAdvertsBypassAFirewallThatHasJustClosed(t *testing.T) {
	for family, addresses := range map[string][]netip.Addr{"IPv4": {vip}, "IPv6": {local6, vip6}} {
		t.Run(family, func(t *testing.T) {
			t.Parallel()
			configFor := func(priority uint8) vrrp.RouterConfig {
				cfg := config(priority, fast)
				cfg.Addresses = addresses
				return cfg
			}
			s := newSegment(t)
			a := s.addHost("a", alpha, alpha6)
			b := s.addHost("b", beta, beta6)
			master, backup := elect(a, b, configFor(200), configFor(100))
			const inOneSecond = uint64(time.Second / fast)
			// A master that stalls on a busy machine loses its role, and its bypass with it. That needs another round.
			testenv.Await(t, "a second of adverts past the closed firewall", func() bool {
				a.setFirewall("output", "accept")
				enough := backup.status().Received + inOneSecond
				testenv.Await(t, "a second of adverts", func() bool { return backup.status().Received > enough })
				before := backup.status().Received
				a.setFirewall("output", "drop")
				testenv.Await(t, "the takeover from a master that cannot send", func() bool {
					return master.status().Blocked.Out && backup.status().State == vrrp.Master
				})
				return backup.status().Received-before >= inOneSecond
			})
		})
	}
}
