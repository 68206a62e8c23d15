package linger

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestCutCountsWhatDoesNotContinue(t *testing.T) {
	type handed = api.HandedConnections
	tests := map[string]struct {
		changes []change
		want    handed
	}{
		"linger":                       {nil, handed{}},
		"no linger":                    {[]change{noLinger}, handed{Cut: 5, KeptBy: "linger"}},
		"only sync":                    {[]change{noLinger, withSync}, handed{Cut: 2, KeptBy: "linger"}},
		"only stateless":               {[]change{noLinger, stateless}, handed{Cut: 2, KeptBy: "linger"}},
		"units, which forbid a linger": {[]change{noLinger, withUnits}, handed{Cut: 5}},
		"local server":                 {[]change{localServer}, handed{Cut: 3, KeptBy: "[connection_sync]"}},
		"local server, and no linger":  {[]change{localServer, noLinger}, handed{Cut: 5}},
		"this node is a real server":   {[]change{ownServer, noLinger}, handed{Cut: 5}},
		"only another service lingers": {
			[]change{secondService, localServer}, handed{Cut: 3, KeptBy: "[connection_sync]"},
		},
	}
	for name, test := range tests {
		p := newDirectors(t, test.changes...)
		p.move()
		if got := p.old.cut(); got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

// cut returns what the handover has done to two sockets, and three connections of the first service.
func (m *machine) cut() api.HandedConnections {
	return m.Cut(m.view, &m.view.Routers[0], Open{Local: 2, Balanced: map[string]int{"web": 3}})
}

func TestCutSaysWhyNoLingerHasBegun(t *testing.T) {
	tests := map[string]func(*pair){
		"this node has a fault, such as a tracker that is down": func(p *pair) {
			p.old.track(down(config.TrackCheck, -10))
			p.move()
		},
		"the kernel has refused the rules": func(p *pair) {
			p.move()
			p.old.refuseRules()
		},
		"no messages of the successor arrive, and only haldir relays": func(p *pair) {
			p.move()
			p.old.refuseRules() // this is long over at the next handover
			p.passUnheard(time.Hour)
			p.old.become(desired.Role{State: vrrp.Master})
			p.old.release()
		},
	}
	for want, handOver := range tests {
		p := newDirectors(t)
		handOver(p)
		if got := p.old.cut(); got != (api.HandedConnections{Cut: 5, NoLinger: want}) {
			t.Errorf("%+v, want 5 cut because %s", got, want)
		}
	}
}

func TestOnlyADifferentFileIsBlamedForAMissingRelay(t *testing.T) {
	p := newPair(t, longest, 0)
	p.handOver()
	v := p.old.view
	for digest, want := range map[string]string{v.Config.Digest(): "check --director", "different": "the key linger"} {
		v.Peers[0].ConfigDigest = digest
		if got := p.old.Cut(v, &v.Routers[0], Open{}).NoLinger; !strings.Contains(got, want) {
			t.Errorf("with the digest %q: %q, want %q", digest, got, want)
		}
	}
}

func TestCutIsUnknownBesideANodeWithoutMessages(t *testing.T) {
	p := newDirectors(t, withSync)
	p.move()
	v := p.old.view
	v.Peers = nil
	given := p.old.Cut(v, &v.Routers[0], Open{Balanced: map[string]int{"web": 3}})
	taken := State{}.CutElsewhere(v, v.Routers[0])
	if given.Uncounted == "" || taken.Uncounted == "" {
		t.Errorf("a failover reports %+v, and a failback %+v", given, taken)
	}
}

func TestFailbackRecommendsALingerOnlyIfItWouldHelp(t *testing.T) {
	advice := api.HandedConnections{Uncounted: "they were on the other node", KeptBy: "linger"}
	tests := map[string]struct {
		changes []change
		want    api.HandedConnections
	}{
		"a service":                    {changes: []change{noLinger}, want: advice},
		"a proxy":                      {changes: []change{noLinger, noServices}, want: advice},
		"linger":                       {},
		"sync":                         {changes: []change{noLinger, withSync}},
		"stateless":                    {changes: []change{noLinger, stateless}},
		"units, which forbid a linger": {changes: []change{noLinger, withUnits}},
	}
	for name, test := range tests {
		v := newDirectors(t, test.changes...).successor.view
		if got := (State{}).CutElsewhere(v, v.Routers[0]); got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}

func ownServer(c *config.Config) { c.OwnServers = []netip.Addr{c.Services[0].Real[0].Address} }

func TestLingerIsNotAdvisedIfTheOtherNodeIsARealServer(t *testing.T) {
	p := newDirectors(t, noLinger)
	p.move()
	v := p.old.view
	v.Peers[0].RealServerAddrs = []netip.Addr{v.Config.Services[0].Real[1].Address}
	open := Open{Balanced: map[string]int{"web": 3}}
	if got := p.old.Cut(v, &v.Routers[0], open); got.Cut != 3 || got.KeptBy != syncKey {
		t.Errorf("a failover: %+v", got)
	}
	if got := p.old.CutElsewhere(v, v.Routers[0]); got.KeptBy != syncKey {
		t.Errorf("a failback: %+v", got)
	}
}

func TestSyncDoesNotKeepSNATConnectionsToEitherMaster(t *testing.T) {
	snat := func(c *config.Config) { c.Services[0].Forward = forwarding.SNAT }
	p := newDirectors(t, noLinger, withSync, ownServer, snat)
	p.move()
	v := p.old.view
	own, successor := v.Config.OwnServers[0], v.Config.Services[0].Real[1].Address
	v.Peers[0].RealServerAddrs = []netip.Addr{successor}
	open := Open{
		Balanced:   map[string]int{"web": 7},
		Translated: map[netip.Addr]int{own: 1, successor: 2, netip.MustParseAddr("192.0.2.77"): 4},
	}
	if got := p.old.Cut(v, &v.Routers[0], open); got.Cut != 3 || got.KeptBy != drKey {
		t.Errorf("a failover: %+v", got)
	}
	if got := p.old.CutElsewhere(v, v.Routers[0]); got.Uncounted == "" || got.KeptBy != drKey {
		t.Errorf("a failback: %+v", got)
	}
}
