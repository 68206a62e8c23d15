package linger

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

var gateway = netip.MustParseAddr("10.1.0.1")

// has gives a node an address of its own.
func (m *machine) has(ifname, prefix string) {
	address := netif.Address{Interface: ifname, Prefix: netip.MustParsePrefix(prefix)}
	m.in.Present = append(m.in.Present, netif.PresentAddress{Address: address})
}

// newDirectors returns a pair whose service can linger, after a change of the configuration.
func newDirectors(t *testing.T, change func(*config.Config)) *pair {
	p := newPair(t, longest, longest)
	p.old.has("eth0", "192.0.2.1/24")
	p.successor.has("eth0", "192.0.2.2/24")
	for _, m := range []*machine{p.old, p.successor} {
		change(m.view.Config)
		m.view.Index = nodeview.NewIndex(m.view.Config)
		m.advance()
	}
	p.exchange()
	return p
}

func unchanged(*config.Config) {}

func (p *pair) move() {
	p.successor.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonMasterResigned})
	p.old.release()
	p.exchange()
}

// countFor repeats a count each second.
func (p *pair) countFor(d time.Duration, count Count) {
	for range d/time.Second + 1 {
		p.old.State = p.old.Counted(map[netip.Addr]Count{vip: count, gateway: {}}, p.now)
		p.pass(time.Second)
	}
}

func TestServicesLingerOnlyIfBothNodesTakePart(t *testing.T) {
	tests := map[string]struct {
		change func(*pair)
		want   bool
	}{
		"both":                           {func(*pair) {}, true},
		"the successor reports no Via":   {func(p *pair) { p.successor.in.Present = nil }, false},
		"the old master reports no Via":  {func(p *pair) { p.old.in.Present = nil }, false},
		"the successor is a real server": {func(p *pair) { p.successor.has("eth1", "192.0.2.11/24") }, false},
	}
	for name, test := range tests {
		p := newDirectors(t, unchanged)
		test.change(p)
		p.pass(2 * time.Second)
		p.move()
		_, kept := p.old.Host.Services[configtest.WebKey]
		relayed := p.successor.Host.Relays[0].IPVS.Ports.HasTCP(80)
		dropped := p.old.Host.Hidden[0].Services.HasTCP(80)
		if kept != test.want || relayed != test.want || dropped == test.want {
			t.Errorf("%s: the service is kept: %v, relayed: %v, dropped: %v", name, kept, relayed, dropped)
		}
		if shares := p.successor.Addresses.SharesServices(); shares != test.want {
			t.Errorf("%s: SharesServices = %v", name, shares)
		}
	}
}

func TestServicesLingerAcrossARestartOfTheProcesses(t *testing.T) {
	p := newDirectors(t, unchanged)
	p.move()
	p.countFor(0, Count{Balanced: desired.Traffic{Open: 3}})
	p.old.restart()
	p.successor.restart()
	if len(p.old.Host.Services) != 1 || p.successor.Host.Relays[0].IPVS.Via != netip.MustParseAddr("192.0.2.1") {
		t.Errorf("the old master has %+v, and its successor %+v", p.old.Host, p.successor.Host)
	}
}

func TestGatewayLingersAsLongAsTheConnectionsOfNAT(t *testing.T) {
	p := newDirectors(t, func(c *config.Config) {
		c.VRRP[0].Addresses = append(c.VRRP[0].Addresses, netip.PrefixFrom(gateway, 24))
		c.Services[0].Forward = "nat"
		c.Services[0].Real[1].Port = 8080
	})
	p.move()
	p.countFor(longest/2, Count{Balanced: desired.Traffic{Open: 1}})
	if len(p.old.Host.Hidden) != 2 || len(p.successor.Host.Relays) != 2 {
		t.Fatalf("the old master has %+v, and its successor %+v", p.old.Host, p.successor.Host)
	}
	want := []relay.Server{
		{Address: netip.MustParseAddr("192.0.2.11"), Ports: relay.PortRange{Protocol: 6, From: 80, To: 80}},
		{Address: netip.MustParseAddr("192.0.2.12"), Ports: relay.PortRange{Protocol: 6, From: 8080, To: 8080}},
	}
	got := slices.Concat(p.successor.Host.Relays[0].IPVS.Servers, p.successor.Host.Relays[1].IPVS.Servers)
	if !slices.Equal(got, want) {
		t.Errorf("the replies of %v are relayed, want those of %v", got, want)
	}
	p.countFor(0, Count{})
	p.old.want("after the last connection", "reset")
}

func TestLingerWaitsOnlyForConnectionsThatTheSuccessorLacks(t *testing.T) {
	open := desired.Traffic{Open: 3}
	tests := map[string]struct {
		copied bool
		count  Count
		want   string
	}{
		"not copied":    {false, Count{Balanced: open}, "hide"},
		"copied":        {true, Count{Balanced: open}, "reset"},
		"copied snat":   {true, Count{SNAT: open}, "hide"},
		"local sockets": {true, Count{Connections: 1, Balanced: open}, "hide"},
		"closed ones":   {false, Count{Balanced: desired.Traffic{Uncertain: 3}}, "reset"},
	}
	for name, test := range tests {
		p := newDirectors(t, unchanged)
		p.old.in.Copied = test.copied
		p.move()
		p.successor.sample = peermsg.Sample{1, 2, 3}
		p.old.State = p.old.Sampled(p.successor.sample, p.now)
		p.pass(time.Second)
		p.countFor(desired.QuietTime-time.Second, test.count)
		p.old.want(name+", at first", "hide")
		p.countFor(time.Second, test.count)
		p.old.want(name, test.want)
	}
}

func TestEndOfALingerReportsTheConnectionsThatItCuts(t *testing.T) {
	p := newDirectors(t, unchanged)
	p.move()
	p.countFor(longest, Count{Balanced: desired.Traffic{Open: 3}})
	p.old.wantEvents("linger edge: began (3 connections may finish here within 19s)",
		"linger edge: ended (its time is over, 3 connections through IPVS cut; [connection_sync] would keep them)")
}

func TestCutIsUnknownBesideANodeWithoutMessages(t *testing.T) {
	p := newDirectors(t, func(c *config.Config) { c.Sync = new(config.ConnectionSync) })
	p.move()
	v := p.old.view
	v.Peers = nil
	given := p.old.Cut(v, &v.Routers[0], Open{Balanced: map[string]int{"web": 3}})
	taken := CutElsewhere(v, v.Routers[0])
	if given.Uncounted == "" || taken.Uncounted == "" {
		t.Errorf("a failover reports %+v, and a failback %+v", given, taken)
	}
}

func TestCutCountsWhatDoesNotContinue(t *testing.T) {
	noLinger := func(c *config.Config) { c.VRRP[0].Linger = 0 }
	tests := map[string]struct {
		change func(*config.Config)
		before func(*pair)
		want   api.HandedConnections
	}{
		"linger":    {change: unchanged},
		"no linger": {change: noLinger, want: api.HandedConnections{Cut: 5, KeptBy: "linger"}},
		"only sync": {
			change: func(c *config.Config) {
				noLinger(c)
				c.Sync = new(config.ConnectionSync)
			},
			want: api.HandedConnections{Cut: 2, KeptBy: "linger"},
		},
		"local server": {
			change: func(c *config.Config) { c.Services[0].Real[0].Address = config.Loopback(false) },
			want:   api.HandedConnections{Cut: 3, KeptBy: "[connection_sync]"},
		},
		"failed tracker": {
			change: unchanged,
			before: func(p *pair) { p.old.view.Priorities = map[string]track.EffectivePriority{"edge": {Faulty: true}} },
			want: api.HandedConnections{
				Cut:      5,
				NoLinger: "this node has a fault, such as a tracker that is down",
			},
		},
	}
	for name, test := range tests {
		p := newDirectors(t, test.change)
		if test.before != nil {
			test.before(p)
		}
		p.move()
		got := p.old.Cut(p.old.view, &p.old.view.Routers[0], Open{Local: 2, Balanced: map[string]int{"web": 3}})
		if got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}
