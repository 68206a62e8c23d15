package director

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// A new node has never heard an advert of lvs1, which was in maintenance. When lvs1 is down, its recorded adverts do
// not keep the node from taking over.
func TestNewNodeLearnsTheNumbersOfOtherDirectors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startSigning(t)
		defer p.end()
		var heard []vrrptest.Frame
		p.lan.Tap(func(f vrrptest.Frame) {
			if f.Source == netip.MustParseAddr("192.0.2.1") {
				heard = append(heard, f)
			}
		})
		for _, address := range addressOf {
			p.lines.setKeys(address, oldKey)
		}
		p.enforce()
		settle(10 * time.Second)
		recorded := slices.Clone(heard[len(heard)-10:])
		p.nodes["lvs1"].maintain(api.MaintenanceRequest{On: true})
		p.kill("lvs2")
		two := p.nodes["lvs2"]
		two.state = t.TempDir()
		two.runDir = t.TempDir()
		two.restarted = false
		p.start("lvs2")
		settle(election + 2*pairsync.ExchangeInterval)
		p.kill("lvs1")
		p.kill("lvs2")
		two.restarted = false
		p.start("lvs2")
		for _, f := range recorded {
			p.lan.Inject(vrrp.Datagram{Source: f.Source, Destination: f.Destination, TTL: 255, Payload: f.Message})
			settle(time.Second)
		}
		if got := two.stateOf("edge"); got != vrrp.Master {
			t.Errorf("lvs2 is %v, want master", got)
		}
	})
}
