package director

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func (n *testNode) wantPaused(t *testing.T, when string, want bool) {
	t.Helper()
	n.host.Mu.Lock()
	defer n.host.Mu.Unlock()
	if n.host.EarlyPaused != want {
		t.Errorf("%s: paused = %v, want %v", when, n.host.EarlyPaused, want)
	}
}

func TestOnlyUndisputedMasterWithoutFirewallPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const calm = 3 * pauseDelay
		_, master, backup := newTwoNodes(t)
		master.host.FirewallStarted = make(chan struct{})
		defer master.end()
		defer backup.end()
		master.start()
		settle(election)
		backup.start()
		settle(election + calm)
		master.wantPaused(t, "as master", true)
		backup.wantPaused(t, "as backup", false)

		master.host.Segment.Announce(backup.host, arp.Claim{Address: configtest.VIP.Prefix.Addr()})
		settle(time.Millisecond)
		master.wantPaused(t, "after a claim", false)
		settle(claimDelay + calm)
		master.wantPaused(t, "long after a claim", true)

		master.killSpeaker()
		master.startSpeaker()
		settle(time.Millisecond)
		master.wantPaused(t, "with a new speaker", false)
		settle(election + calm)
		master.wantPaused(t, "long after its start", true)

		close(master.host.FirewallStarted)
		settle(time.Millisecond)
		master.wantPaused(t, "with a new firewall", false)
		settle(2 * claimDelay)
		master.wantPaused(t, "with a firewall", false)
	})
}

func TestMasterWithUnicastPeersNeverPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.host.FirewallStarted = make(chan struct{}) })
		defer n.end()
		settle(election + 3*pauseDelay)
		n.wantPaused(t, "with multicast", true)
		c := configtest.Pair("lvs1")
		c.VRRP[0].Peers = []netip.Addr{netip.MustParseAddr("198.51.100.2")}
		n.reload(c)
		settle(election + 3*pauseDelay)
		n.wantPaused(t, "with peers", false)
	})
}
