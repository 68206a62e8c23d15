package connresync

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/connsync"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestOnlyFlowsOfServersThatHaveLeftThePoolMove(t *testing.T) {
	const drain = time.Minute
	c := configtest.ConnectionSync("lvs1")
	s := &c.Services[0]
	s.Pool.Drain = drain
	first, second := desired.DestKey(s.Real[0], s.Listen[0]), desired.DestKey(s.Real[1], s.Listen[0])
	stranger := ipvsctl.DestKey{Address: netip.MustParseAddr("192.0.2.77"), Port: 80}
	standby := ipvsctl.DestKey{Address: netip.MustParseAddr("192.0.2.19"), Port: 80}
	s.Pool.Sorry = &config.Real{Address: standby.Address}
	s.Pool.Derived.CutsSorry = true
	serving := []ipvsctl.Dest{{Key: second, Weight: 1}}
	allDraining := []ipvsctl.Dest{{Key: second}}
	withWeight0 := []ipvsctl.Dest{{Key: first}, serving[0]}
	tests := map[string]struct {
		server           ipvsctl.DestKey
		health           healthcheck.Status // of the first server
		dests            []ipvsctl.Dest
		masterFor        time.Duration
		moves, unsettled bool
	}{
		"in the pool":      {server: second, health: healthcheck.Down, dests: serving},
		"failed":           {server: first, health: healthcheck.Down, dests: serving, moves: true},
		"disabled":         {server: first, health: healthcheck.Up, dests: serving, moves: true},
		"quiesced":         {server: first, health: healthcheck.Down, dests: withWeight0},
		"draining":         {server: first, health: healthcheck.Up, dests: withWeight0, masterFor: time.Hour},
		"not checked yet":  {server: first, health: healthcheck.Unknown, dests: serving, unsettled: true},
		"no server serves": {server: first, health: healthcheck.Down, dests: allDraining, unsettled: true},
		"a former standby": {server: standby, dests: serving, moves: true},
		"a standby in use": {server: standby, dests: []ipvsctl.Dest{{Key: standby, Weight: 1}}},
		"removed lately":   {server: stranger, dests: serving, masterFor: drain - time.Second, unsettled: true},
		"removed long ago": {server: stranger, dests: serving, masterFor: drain, moves: true},
	}
	for name, test := range tests {
		v := viewOf(c, vrrp.Master)
		v.Roles["edge"] = desired.Role{State: vrrp.Master, Since: v.Now.Add(-test.masterFor)}
		entries := []desired.Entry{{Health: test.health}, {Health: healthcheck.Up}}
		v.Pools = map[ipvsctl.ServiceKey]desired.Pool{configtest.WebKey: {Entries: entries}}
		b := Select(v, desired.Lingering{}).Bind(v, ipvsctl.Table{{Key: configtest.WebKey, Dests: test.dests}})
		service, sent := b.Select(ipvsctl.Connection{
			Protocol: ipvsctl.TCP,
			Client:   netip.MustParseAddrPort("198.51.100.7:40000"),
			Virtual:  s.Listen[0],
			Dest:     netip.AddrPortFrom(test.server.Address, test.server.Port),
			State:    "ESTABLISHED",
			Learned:  true,
		})
		var want netip.AddrPort
		if test.moves {
			want = netip.AddrPortFrom(second.Address, second.Port)
		}
		if !sent || service.MoveTo != want || b.Unsettled != test.unsettled {
			t.Errorf("%s: sent %v, moves to %v, unsettled %v", name, sent, service.MoveTo, b.Unsettled)
		}
	}
}

func TestMovedFlowsFollowTheWeights(t *testing.T) {
	light, heavy := netip.MustParseAddr("192.0.2.11"), netip.MustParseAddr("192.0.2.12")
	p := pool{dests: []ipvsctl.Dest{
		{Key: ipvsctl.DestKey{Address: light}, Weight: 1},
		{Key: ipvsctl.DestKey{Address: heavy}, Weight: 3},
	}}
	flows := make(map[netip.AddrPort]int)
	client := netip.MustParseAddr("198.18.0.0")
	for range 1000 {
		client = client.Next()
		flow := ipvsctl.Connection{Client: netip.AddrPortFrom(client, 1), Virtual: netip.AddrPortFrom(light, 53)}
		flows[p.choose(flow)]++
	}
	if n := flows[netip.AddrPortFrom(heavy, 53)]; len(flows) != 2 || n < 700 || n > 800 {
		t.Errorf("got %v, want three quarters at %s, and the port of the service", flows, heavy)
	}
}

func TestSNATFlowsToTheNewMastersOwnServerDoNotHang(t *testing.T) {
	for protocol, name := range map[ipvsctl.Protocol]string{ipvsctl.TCP: "tcp", ipvsctl.UDP: "udp"} {
		c := configtest.ConnectionSync("lvs1")
		s := &c.Services[0]
		s.Forward, s.Protocol = forwarding.SNAT, name
		own, other := desired.DestKey(s.Real[0], s.Listen[0]), desired.DestKey(s.Real[1], s.Listen[0])
		c.OwnServers = []netip.Addr{own.Address}
		v := viewOf(c, vrrp.Master)
		dests := []ipvsctl.Dest{{Key: own, Weight: 100}, {Key: other, Weight: 1}}
		table := ipvsctl.Table{{Key: desired.ServiceKey(*s, s.Listen[0]), Dests: dests}}
		b := Select(v, desired.Lingering{}).Bind(v, table)
		got, _ := b.Select(ipvsctl.Connection{
			Protocol: protocol,
			Client:   netip.MustParseAddrPort("198.51.100.7:40000"),
			Virtual:  s.Listen[0],
			Dest:     netip.AddrPortFrom(own.Address, own.Port),
			State:    "ESTABLISHED",
			Learned:  true,
		})
		want := connsync.Service{Forward: ipvsctl.DR, MoveTo: s.Listen[0]}
		if protocol == ipvsctl.UDP {
			want = connsync.Service{Forward: ipvsctl.NAT, MoveTo: netip.AddrPortFrom(other.Address, other.Port)}
		}
		if got != want {
			t.Errorf("%s: got %+v, want %+v", name, got, want)
		}
	}
}
