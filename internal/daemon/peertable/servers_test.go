package peertable

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestUnloadingAndEachNewMasterAreReportedAtOnce(t *testing.T) {
	p := newPublisher()
	p.own.Unloaded = map[string]bool{"edge": true}
	if p.publish() != nil {
		t.Error("a node that hears no other reports that it has unloaded")
	}
	p.v.Peers = []peermsg.Peer{{Last: p.v.Now}}
	for _, master := range []netip.Addr{other, other.Next()} {
		p.v.Roles["edge"] = desired.Role{State: vrrp.Backup, Since: noon, Master: master}
		if got := p.received(t, p.publish()).Routers[0]; !got.Unloaded || got.Follows != master {
			t.Errorf("following %s, it reports %+v", master, got)
		}
	}
}

func TestNodeServersNeedAReportAboutThisMaster(t *testing.T) {
	own := netip.MustParseAddr("192.0.2.1")
	present := []netif.PresentAddress{{Prefix: netip.PrefixFrom(own, 24)}}
	second, third := []netip.Addr{other}, []netip.Addr{other.Next()}
	both := []netip.Addr{second[0], third[0]}
	type want = desired.NodeServers
	tests := map[string]struct {
		state  vrrp.State
		change func(second *peermsg.Peer)
		want   want
	}{
		"both follow this master": {vrrp.Master, func(*peermsg.Peer) {}, want{Unloaded: both}},
		"one follows the old master": {
			vrrp.Master, func(p *peermsg.Peer) { p.Routers[0].Follows = third[0] }, want{Unloaded: third},
		},
		"one is out of the election": {vrrp.Master, func(p *peermsg.Peer) {
			p.Routers[0] = peermsg.Router{Name: "edge", State: vrrpstate.Init, Unloaded: true}
		}, want{Unloaded: both}},
		"one is silent": {
			vrrp.Master, func(p *peermsg.Peer) { p.Last = noon.Add(-silentTimeout) }, want{Unloaded: third},
		},
		"one is master too": {vrrp.Master, func(p *peermsg.Peer) {
			p.Routers[0] = peermsg.Router{Name: "edge", State: vrrpstate.Master}
		}, want{Unloaded: third, Masters: second}},
		"a handover": {vrrp.Leaving, func(*peermsg.Peer) {}, want{Unloaded: both, Successor: second}},
		"to a release that doesn't report": {
			vrrp.Leaving, func(p *peermsg.Peer) { p.Routers[0].Unloaded = false }, want{Unloaded: third},
		},
		"to one of two equals": {
			vrrp.Leaving, func(p *peermsg.Peer) { p.Routers[0].Priority = 50 }, want{Unloaded: both},
		},
		"to a node with a failed check": {
			vrrp.Leaving, func(p *peermsg.Peer) { p.NotUp = []peermsg.NotUp{{ID: "tcp"}} }, want{Unloaded: both},
		},
	}
	for name, test := range tests {
		v := newPublisher().v
		v.Roles["edge"] = desired.Role{State: test.state}
		backup := func(servers []netip.Addr, priority uint8) peermsg.Peer {
			r := peermsg.Router{Name: "edge", State: vrrpstate.Backup, Priority: priority, Unloaded: true, Follows: own}
			m := peermsg.Message{ConfigDigest: v.Config.Digest(), RealServerAddrs: servers, Routers: []peermsg.Router{r}}
			return peermsg.Peer{Message: m, Last: v.Now}
		}
		v.Peers = []peermsg.Peer{backup(second, 100), backup(third, 50)}
		test.change(&v.Peers[0])
		got := NodeServers(v, present, nil)
		if !got["edge"].Equal(test.want) {
			t.Errorf("%s: got %+v, want %+v", name, got["edge"], test.want)
		}

		v.Peers[0].Routers[0] = peermsg.Router{Name: "edge", State: vrrpstate.Master}
		v.Roles["edge"] = desired.Role{State: vrrp.Backup, Release: desired.Release{Pending: true}}
		later := NodeServers(v, present, got)["edge"]
		if !slices.Equal(later.Unloaded, third) || !slices.Equal(later.Successor, test.want.Successor) {
			t.Errorf("%s: after the second node has taken over: %+v", name, later)
		}
	}
}

func TestPreemptionIsAnnouncedAtOnce(t *testing.T) {
	p := newPublisher()
	p.own.Unloaded = map[string]bool{"edge": true}
	p.v.Peers = []peermsg.Peer{{Last: p.v.Now}}
	p.v.Roles["edge"] = desired.Role{State: vrrp.Backup, Since: noon, Master: other}
	p.publish()
	p.v.Decisions = map[string]policy.Decision{"edge": {Action: policy.Preempt}}
	if got := p.received(t, p.publish()).Routers[0]; !got.Preempts {
		t.Errorf("it reports %+v", got)
	}
}

func TestMasterOnlyExpectsAPreemptionForOneElection(t *testing.T) {
	own := netip.MustParseAddr("192.0.2.1")
	present := []netif.PresentAddress{{Prefix: netip.PrefixFrom(own, 24)}}
	v := newPublisher().v
	v.Roles["edge"] = desired.Role{State: vrrp.Master}
	m := peermsg.Message{ConfigDigest: v.Config.Digest(), RealServerAddrs: []netip.Addr{other}}
	var known map[string]desired.NodeServers
	for i, step := range []struct {
		after              time.Duration
		preempts, expected bool
	}{
		{0, false, false},
		{0, true, true},
		{time.Second, false, true}, // its message may be faster than its advert
		{time.Minute, true, false},
		{time.Second, true, false},
		{time.Second, false, false},
		{time.Second, true, true},
	} {
		v.Now = v.Now.Add(step.after)
		m.Routers = []peermsg.Router{{
			Name: "edge", State: vrrpstate.Backup, Priority: 200, Unloaded: true, Follows: own, Preempts: step.preempts,
		}}
		v.Peers = []peermsg.Peer{{Message: m, Last: v.Now}}
		known = NodeServers(v, present, known)
		if got := known["edge"]; slices.Contains(got.Successor, other) != step.expected {
			t.Errorf("step %d: got %+v", i, got)
		}
	}
}
