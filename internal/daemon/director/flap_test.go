package director

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const flapPreemptDelay = 30 * time.Second

// startPairWithPause starts a pair of proxies with the settings of the quick start in each block.
func startPairWithPause(t *testing.T, configOf func(node string) *config.Config) *pairOfNodes {
	p := startPairWith(t, func(n *testNode) {
		n.config = configOf(n.config.Node)
		n.config.Services = nil
		for i := range n.config.VRRP {
			block := &n.config.VRRP[i]
			block.Interval = 100 * time.Millisecond
			block.Linger = 30 * time.Second
			block.MaxPause = 2 * time.Second
			block.PreemptDelay = flapPreemptDelay
		}
	})
	for _, n := range p.nodes {
		n.reportMAC()
	}
	settle(flapPreemptDelay)
	return p
}

// loseCarrier gives lvs1 a connection at each VIP and takes its link away for a second. It returns how many
// of the VIPs linger in the meantime.
func (p *pairOfNodes) loseCarrier() (lingering int) {
	n := p.nodes["lvs1"]
	n.host.Mu.Lock()
	n.host.Sockets = nil
	for _, vip := range n.config.VIPs() {
		local := netip.AddrPortFrom(vip, 80)
		n.host.Sockets = append(n.host.Sockets, tcpconn.Socket{Local: local})
	}
	n.host.Mu.Unlock()
	n.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: link("eth0")})
	p.wire.setCut(true)
	settle(time.Second)
	n.onLoop(func() { lingering = len(n.director.lingers.Host.Hidden) })
	p.wire.setCut(false)
	n.reportMAC()
	settle(2 * time.Second)
	return lingering
}

func TestMaxPauseCoversOneLossOfCarrierInAMinute(t *testing.T) {
	testenv.Simulation(t)
	configs := map[string]func(string) *config.Config{
		"one block":  configtest.Pair,
		"sync group": func(node string) *config.Config { return grouped(node) },
	}
	for name, configOf := range configs {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startPairWithPause(t, configOf)
				defer p.end()
				vips := len(configOf("lvs1").VIPs())
				for range 2 {
					if got := p.loseCarrier(); got != vips {
						t.Errorf("%d VIPs linger in the first loss, want %d", got, vips)
					}
					p.wantMaster("after the first loss", "lvs1")
					if got := p.loseCarrier(); got != 0 {
						t.Errorf("%d VIPs linger in the second loss, want none", got)
					}
					settle(flapPreemptDelay - 5*time.Second)
					p.wantMaster("within preempt_delay", "lvs2")
					settle(10 * time.Second)
					p.wantMaster("after preempt_delay", "lvs1")
					settle(desired.FlapWindow / 2)
				}
			})
		})
	}
}

func TestPauseReturnsTheVIPWithoutPreemption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPairWithPause(t, func(node string) *config.Config {
			c := configtest.Pair(node)
			for i := range c.VRRP {
				c.VRRP[i].Preempt = false
			}
			return c
		})
		defer p.end()
		p.loseCarrier()
		p.wantMaster("after a pause", "lvs1")
		p.loseCarrier()
		settle(2 * flapPreemptDelay)
		p.wantMaster("after a flap", "lvs2")
	})
}
