package director

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
)

func TestRemovedNodeStaysOutWhenItReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one, two := p.nodes["lvs1"], p.nodes["lvs2"]
		withPeers := func(other string) string {
			return strings.Replace(configText(51, 1), "addresses", `peers = ["192.0.2.2", "`+other+`"]`+"\naddresses", 1)
		}
		for name, n := range p.nodes {
			p.kill(name)
			n.restarted = false
			n.writeConfig(withPeers("192.0.2.1"))
		}
		p.start("lvs1")
		p.start("lvs2")
		settle(2 * pairsync.ExchangeInterval)
		p.kill("lvs1")
		one.restarted = false
		settle(3 * pairsync.ExchangeInterval)

		// The change to peers would be refused if lvs1 had to follow it.
		two.writeConfig(strings.Replace(withPeers("192.0.2.3"), "lvs1 = 150", "lvs3 = 50", 1))
		if result := two.reconfigure(api.ReconfigureRequest{Pair: true}); !result.Applied || len(result.Nodes) != 1 {
			t.Fatalf("%+v, want the change to be applied on lvs2 alone", result)
		}
		p.confirm("lvs2")

		p.start("lvs1")
		settle(3 * pairsync.ExchangeInterval)
		p.wantMaster("after the return of lvs1", "lvs2")
		var reason string
		one.onLoop(func() {
			if m := one.director.view(time.Now()).Maintenance; m != nil {
				reason = m.Reason
			}
		})
		if reason != pairsync.Retired {
			t.Errorf("the reason for the maintenance of lvs1 is %q, want %q", reason, pairsync.Retired)
		}
	})
}
