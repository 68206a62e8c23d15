package routed

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

const electionInterval = 200 * time.Millisecond

// dualStackRouter returns a config with the given value for priority.
func dualStackRouter(priority string) string {
	return fmt.Sprintf(`[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = %s
interval = "%v"
addresses = ["192.0.2.100/24", "2001:db8::100/64"]
`, priority, electionInterval)
}

// filterInput loads a firewall that drops adverts and status messages unless one of the rules accepts them.
func (h *host) filterInput(rules string) {
	h.Batch("nft -f -", "table inet mine { chain in { type filter hook input priority 0; iif lo accept;",
		rules, "meta l4proto vrrp drop; th dport 9513 drop; }; }")
}

// admitOnly loads a firewall that only admits another node.
func (h *host) admitOnly(other *host) {
	// The link-local address follows from the MAC address, which follows from the IPv4 address.
	h.filterInput(fmt.Sprintf("ip saddr 192.0.2.%d accept; ip6 saddr fe80::c0ff:fe00:2%02[1]x accept;", other.number))
}

// bothRoutersAre reports whether both of the node's routers are in a state.
func (h *host) bothRoutersAre(want vrrpstate.State) (found string, ok bool) {
	s, err := h.API().Status(h.Context())
	held := h.ip("address show dev eth0")
	holds4 := strings.Contains(held, "192.0.2.100/")
	holds6 := strings.Contains(held, "2001:db8::100/")
	ok = err == nil && len(s.Routers) > 0 && holds4 == want.Holds() && holds6 == want.Holds()
	for _, r := range s.Routers {
		ok = ok && r.State == want
	}
	return fmt.Sprint(s.Pair.Text, err, held), ok
}

func (h *host) awaitBothRouters(want vrrpstate.State) {
	h.Helper()
	h.await(string(want), func() (string, bool) { return h.bothRoutersAre(want) })
}

// keepsBothRouters checks that a node stays in a state for as long as several elections take.
func (h *host) keepsBothRouters(want vrrpstate.State) {
	h.Helper()
	for end := time.Now().Add(10 * electionInterval); time.Now().Before(end); <-time.After(electionInterval / 4) {
		if found, ok := h.bothRoutersAre(want); !ok {
			h.Fatalf("%s is no longer %s: %s", h.Name, want, found)
		}
	}
}

// startOutsider starts a machine that isn't part of the pair, and waits until it considers itself master.
func (s *site) startOutsider(priority int) {
	outsider := s.member("outsider", 9)
	outsider.Batch("nft -f -", "table inet deaf { chain in { type filter hook ingress device eth0 priority 0;",
		"meta l4proto vrrp drop; }; }")
	outsider.startHaldir(dualStackRouter(fmt.Sprint(priority)))
	outsider.awaitBothRouters(vrrpstate.Master)
}

func TestFirewallThatOnlyAdmitsThePartnerProtectsTheElection(t *testing.T) {
	const named = "{ d1 = 150, d2 = 100 }"
	for name, priorities := range map[string][2]string{"named": {named, named}, "unnamed": {"150", "100"}} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			d1, d2 := s.member("d1", 2), s.member("d2", 3)
			d1.admitOnly(d2)
			d2.admitOnly(d1)
			d1.startHaldir(dualStackRouter(priorities[0]))
			d1.awaitBothRouters(vrrpstate.Master)
			d2.startHaldir(dualStackRouter(priorities[1]))
			d1.await("a message from d2", func() (string, bool) {
				verdict := d1.status().Pair.Text
				return verdict, strings.Contains(verdict, "d2 can take over")
			})

			s.startOutsider(200)
			d1.keepsBothRouters(vrrpstate.Master)
			d2.keepsBothRouters(vrrpstate.Backup)

			d1.LosePower()
			d2.awaitBothRouters(vrrpstate.Master)
			d2.keepsBothRouters(vrrpstate.Master)
		})
	}
}

func TestFirewallProtectsTheElectionWithAKeepalivedPartner(t *testing.T) {
	s := newSite(t)
	d1, d2 := s.member("d1", 2), s.member("d2", 3)
	d2.admitOnly(d1)
	instance := func(name, vip string) string {
		return fmt.Sprintf("vrrp_instance %s {\ninterface eth0\nvirtual_router_id 51\nversion 3\npriority 150\n"+
			"advert_int %v\nvirtual_ipaddress {\n%s\n}\n}\n", name, electionInterval.Seconds(), vip)
	}
	d1.Write("/run/keepalived.conf", instance("four", "192.0.2.100/24")+instance("six", "2001:db8::100/64"), 0o644)
	keepalived := d1.Start(testenv.Program(t, "keepalived", "keepalived") + " -nlGP -f /run/keepalived.conf")
	d1.await("the VIPs", func() (string, bool) {
		held := d1.ip("address show dev eth0")
		return held, strings.Contains(held, "192.0.2.100/") && strings.Contains(held, "2001:db8::100/")
	})
	d2.startHaldir(dualStackRouter("100"))
	d2.awaitBothRouters(vrrpstate.Backup)
	d2.keepsBothRouters(vrrpstate.Backup)
	testenv.Must(t, keepalived.Stop())
	d2.awaitBothRouters(vrrpstate.Master)

	s.startOutsider(200)
	d2.keepsBothRouters(vrrpstate.Master)
}

func TestFirewallThatBlocksAllAdvertsLeavesOneOfThreeMaster(t *testing.T) {
	for name, rules := range map[string]string{"messages pass": "th dport 9513 accept;", "nothing passes": ""} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			var nodes []*host
			for i := range 3 { // each node preempts the previous one
				n := s.member(fmt.Sprint("d", i+1), i+2)
				n.filterInput(rules)
				n.startHaldir(dualStackRouter("{ d1 = 50, d2 = 100, d3 = 150 }"))
				n.awaitBothRouters(vrrpstate.Master)
				for _, earlier := range nodes {
					earlier.awaitBothRouters(vrrpstate.Backup)
				}
				nodes = append(nodes, n)
			}
			nodes[2].LosePower()
			nodes[1].awaitBothRouters(vrrpstate.Master)
			nodes[0].awaitBothRouters(vrrpstate.Backup)
			nodes[0].keepsBothRouters(vrrpstate.Backup)
		})
	}
}

func TestRenumberedNodeIsNotShutOut(t *testing.T) {
	s := newSite(t)
	config := dualStackRouter("{ d1 = 150, d2 = 100 }")
	d1, d2 := s.member("d1", 2), s.member("d2", 3)
	d1.admitOnly(d2)
	d2.admitOnly(d1)
	d1.startHaldir(config)
	d2.startHaldir(config)
	d2.awaitVerdict("OK")
	testenv.Must(t, d1.haldir.Stop())
	d2.awaitBothRouters(vrrpstate.Master)

	d1.ip("address del 192.0.2.2/24 dev eth0", "address add 192.0.2.4/24 dev eth0", "route add default via 192.0.2.1")
	d1.haldir.Start()

	d1.awaitBothRouters(vrrpstate.Master)
	d2.awaitBothRouters(vrrpstate.Backup)
	d2.keepsBothRouters(vrrpstate.Backup)
}
