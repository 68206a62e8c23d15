package director

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// unicastConfig returns a config for lvs2 and one other node.
func unicastConfig(priority, address string) string {
	peers := `peers = ["192.0.2.2", "` + address + `"]`
	return strings.NewReplacer("addresses", peers+"\naddresses", "lvs1 = 150", priority).Replace(configText(51, 1))
}

// stopForBoot stops a node, whose next start is then like a boot.
func (p *pairOfNodes) stopForBoot(name string) {
	p.kill(name)
	p.nodes[name].restarted = false
}

// wantMaintenanceReason waits for the nodes to sync, and compares the reason for lvs1's maintenance.
func (p *pairOfNodes) wantMaintenanceReason(when, want string) {
	p.Helper()
	settle(3 * pairsync.ExchangeInterval)
	var reason string
	one := p.nodes["lvs1"]
	one.onLoop(func() {
		if m := one.director.view(time.Now()).Maintenance; m != nil {
			reason = m.Reason
		}
	})
	if reason != want {
		p.Errorf("%s, the reason for the maintenance of lvs1 is %q, want %q", when, reason, want)
	}
}

// startRetired returns a pair whose config was replaced with next while lvs1 was down, after lvs1 has returned.
func startRetired(t *testing.T, next string) *pairOfNodes {
	p := startWithFiles(t)
	for name, n := range p.nodes {
		p.stopForBoot(name)
		n.writeConfig(unicastConfig("lvs1 = 150", "192.0.2.1"))
	}
	p.start("lvs1")
	p.start("lvs2")
	settle(2 * pairsync.ExchangeInterval)
	p.stopForBoot("lvs1")
	settle(3 * pairsync.ExchangeInterval)

	two := p.nodes["lvs2"]
	two.writeConfig(next)
	if result := two.reconfigure(api.ReconfigureRequest{Pair: true}); !result.Applied || len(result.Nodes) != 1 {
		t.Errorf("%+v, want the change to be applied only on lvs2", result)
	}
	p.confirm("lvs2")

	p.start("lvs1")
	p.wantMaintenanceReason("after its return", pairsync.Retired)
	p.wantMaster("after the return of lvs1", "lvs2")
	return p
}

func TestRemovedNodeStaysOutWhenItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The change to peers would be refused if lvs1 had to follow it.
		p := startRetired(t, unicastConfig("lvs3 = 50", "192.0.2.3"))
		defer p.end()
		p.stopForBoot("lvs1")
		p.stopForBoot("lvs2")
		p.start("lvs1")
		p.wantMaintenanceReason("after a reboot on its own", pairsync.Retired)
	})
}

func TestRemovedNodeRejoinsUnderANewName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		renamed := unicastConfig("lvs3 = 50", "192.0.2.1")
		p := startRetired(t, renamed)
		defer p.end()
		p.stopForBoot("lvs1")
		p.stopForBoot("lvs2")
		one := p.nodes["lvs1"]
		one.config = configtest.Pair("lvs3")
		one.writeConfig(renamed)
		p.start("lvs1")
		p.wantMaintenanceReason("under its new name", "")
		if state, _ := one.role(); state != vrrp.Master {
			t.Errorf("the renamed node is %v, want it to be master", state)
		}
	})
}

func TestRemovedNodeRejoinsOnceTheConfigListsItAgain(t *testing.T) {
	for _, priority := range []string{"lvs1 = 150", "lvs1 = 50"} { // as in its own config, and not
		synctest.Test(t, func(t *testing.T) {
			p := startRetired(t, unicastConfig("lvs3 = 50", "192.0.2.1"))
			defer p.end()
			two := p.nodes["lvs2"]
			two.writeConfig(unicastConfig(priority, "192.0.2.1"))
			if result := two.reconfigure(api.ReconfigureRequest{}); !result.Applied {
				t.Fatalf("%+v, want the change to be applied", result)
			}
			p.wantMaintenanceReason("with "+priority, "")
		})
	}
}

func TestRemovedNodesDoNotBringEachOtherBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		three := strings.Replace(configText(51, 1), "lvs1 = 150", "lvs1 = 150, lvs3 = 50", 1)
		for name, n := range p.nodes {
			p.stopForBoot(name)
			n.writeConfig(three)
		}
		p.start("lvs1")
		p.start("lvs2")
		p.lines.setKeys("192.0.2.3", pairKey)
		p.add("lvs3", netip.MustParseAddr("192.0.2.3"), func(n *testNode) {
			n.path = filepath.Join(t.TempDir(), "haldir.toml")
			n.writeConfig(three)
		})
		settle(2 * pairsync.ExchangeInterval)
		p.stopForBoot("lvs1")
		p.stopForBoot("lvs3")
		settle(3 * pairsync.ExchangeInterval)
		p.nodes["lvs2"].writeConfig(strings.Replace(configText(51, 1), "lvs1 = 150", "lvs4 = 50", 1))
		p.nodes["lvs2"].reconfigure(api.ReconfigureRequest{Pair: true})
		p.confirm("lvs2")

		p.start("lvs1")
		p.start("lvs3")
		p.wantMaintenanceReason("next to another removed node", pairsync.Retired)
	})
}
