package e2e

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestPairWithLastRelease runs this version and the last release as a pair, hands over in both directions, and
// upgrades each node to the other version and back.
func TestPairWithLastRelease(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	old := testenv.LastRelease(t)
	lan := newNetwork(t, "192.0.2.100")
	current := lan.Program
	lan.Program = old
	lan.startHaldir("lvs1", routerOn("eth0"))
	lan.startHaldir("lvs2", routerOn("eth0"))
	lan.awaitSettled("lvs1", "lvs2")
	upgradeTo := func(program string) string { return "ln -sf '" + program + "' /usr/local/sbin/haldir; haldir upgrade" }
	steps := []struct{ what, node, script, to string }{
		{"the backup becomes this version", "lvs2", upgradeTo(current), "lvs1"},
		{"the earlier one hands over to it", "lvs1", "haldir failover", "lvs2"},
		{"and has the addresses back", "lvs2", "haldir failover", "lvs1"},
		{"the master becomes this version", "lvs1", upgradeTo(current), "lvs1"},
		{"the master becomes the earlier one", "lvs1", upgradeTo(old), "lvs1"},
	}
	for _, step := range steps {
		end := lan.startPings()
		lan.hosts[step.node].Run(step.script)
		lan.awaitSettled(step.to, peerOf[step.to])
		gap := end()
		t.Logf("%s: %v without an answer", step.what, gap)
		if gap > 400*time.Millisecond {
			t.Errorf("%s: the client was without an answer for %v", step.what, gap)
		}
	}
}
