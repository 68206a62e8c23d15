package elections

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// afterPause returns the view of a node that took over from a silent master a second ago, and now hears it again.
func afterPause() nodeview.View {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	c := configtest.Pair("lvs1")
	c.VRRP[0].MaxPause = 10 * time.Second
	paused := peermsg.Message{
		Node:    "lvs2",
		Routers: []peermsg.Router{{Name: "edge", Report: peermsg.Report{State: vrrpstate.Backup, Priority: 100}}},
		Lingers: []peermsg.Linger{{Address: configtest.VIP.Prefix.Addr(), State: peermsg.LingerLingers}},
	}
	return nodeview.View{
		Index:      nodeview.NewIndex(c),
		Now:        now,
		Peers:      []peermsg.Peer{{Message: paused, At: now, Last: now}},
		Priorities: map[string]track.EffectivePriority{"edge": {Priority: 150}},
		Roles: map[string]desired.Role{"edge": {
			State:       vrrp.Master,
			Reason:      vrrp.ReasonMasterDown,
			Displaced:   netip.MustParseAddr("192.0.2.3"),
			MasterSince: now.Add(-time.Second),
		}},
	}
}

func TestOnlyAPausedPartnerGetsTheVIPBack(t *testing.T) {
	if _, back := standsIn(afterPause(), "edge"); !back {
		t.Fatal("the paused master doesn't count as back")
	}
	for name, change := range map[string]func(*nodeview.View, *peermsg.Peer){
		"it handed over, and the advert was lost": func(_ *nodeview.View, p *peermsg.Peer) {
			p.Routers[0].CededBy = peermsg.ByOperator
		},
		"it can preempt":    func(_ *nodeview.View, p *peermsg.Peer) { p.Routers[0].Priority = 200 },
		"it has a fault":    func(_ *nodeview.View, p *peermsg.Peer) { p.Routers[0].Trackers = peermsg.Failing },
		"it doesn't linger": func(_ *nodeview.View, p *peermsg.Peer) { p.Lingers = nil },
		"it's back too late": func(v *nodeview.View, p *peermsg.Peer) {
			v.Now = v.Now.Add(time.Minute)
			p.At, p.Last = v.Now, v.Now
		},
		"this node preempted it": func(v *nodeview.View, _ *peermsg.Peer) {
			role := v.Roles["edge"]
			role.Reason = vrrp.ReasonPreempted
			v.Roles["edge"] = role
		},
		"there's a third node": func(v *nodeview.View, _ *peermsg.Peer) {
			v.Peers = append(v.Peers, peermsg.Peer{Message: peermsg.Message{Node: "lvs3"}, At: v.Now, Last: v.Now})
		},
	} {
		v := afterPause()
		change(&v, &v.Peers[0])
		if _, back := standsIn(v, "edge"); back {
			t.Errorf("the other node would get the VIP back although %s", name)
		}
	}
}
