package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

func TestMasterWithoutCarrierOnOneOfItsNetworksHandsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := uplinkedPair(t, nil)
		defer p.end()
		setCarrier := func(name string, kind netif.EventKind) {
			p.nodes[name].director.watchKernel(netif.Event{Kind: kind, Link: link("eth1")})
			settle(3*time.Second + 2*election)
		}
		setCarrier("lvs1", netif.LinkDown)
		p.wantMaster("without a carrier on lvs1", "lvs2")
		const standby = "Not redundant: lvs2 holds the VIP, but eth1 has no carrier on lvs1."
		p.wantVerdicts("after the handover", map[string]string{"lvs1": standby, "lvs2": standby})

		setCarrier("lvs2", netif.LinkDown)
		p.wantMaster("without a carrier on both", "lvs2")
		setCarrier("lvs1", netif.LinkUp)
		p.wantMaster("after its return on lvs1", "lvs1")
	})
}
