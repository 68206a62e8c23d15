package desired

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestDrainEndsWhenInactiveEntriesAreQuiet(t *testing.T) {
	c := configtest.Pair("lvs1")
	drain := api.Override{What: api.OverrideDrain, At: noon}
	all := Overrides{{Service: "web", Real: "192.0.2.11", Override: drain}}
	steps := []struct {
		name    string
		after   time.Duration
		active  uint32
		packets uint64
		ended   bool
	}{
		{name: "at first"},
		{name: "an idle connection", after: time.Minute, active: 1},
		{name: "it has just closed one side", after: QuietTime - 1},
		{name: "it still receives", after: time.Minute, packets: 9},
		{name: "it has ended", after: QuietTime, packets: 9, ended: true},
	}
	now := noon
	var activities Activities
	for _, step := range steps {
		now = now.Add(step.after)
		dest := ipvsctl.LiveDest{ActiveConns: step.active, InactiveConns: 5, Stats: ipvsctl.Stats{InPackets: step.packets}}
		dest.Key = DestKey(c.Services[0].Real[0], c.Services[0].Listen[0])
		live := ipvsctl.LiveTable{{Service: ipvsctl.Service{Key: configtest.WebKey}, Dests: []ipvsctl.LiveDest{dest}}}
		activities = activities.After(live, now)
		next, ended := all.EndDrains(c, KernelReading{Live: live, OK: true, Activities: activities}, master(), now)
		if ended != step.ended || next[0].Left != 0 {
			t.Errorf("%s: %+v, want an end: %v", step.name, next[0], step.ended)
		}
	}
}

func TestStopKeepsSourceNATWhileConnectionsPass(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Forward = "snat"
	stopped := Role{State: vrrp.Init, Reason: vrrp.ReasonShutdown, Decided: true}
	tests := map[string]struct {
		role      Role
		lingering map[ipvsctl.ServiceKey]KeptService
		want      int
	}{
		"leaving":   {role: Role{State: vrrp.Leaving, Reason: vrrp.ReasonShutdown}, want: 1},
		"lingering": {role: stopped, lingering: map[ipvsctl.ServiceKey]KeptService{configtest.WebKey: {}}, want: 1},
		"stopped":   {role: stopped},
	}
	for name, test := range tests {
		state := Compute(Inputs{Config: c, Roles: map[string]Role{"edge": test.role}, Lingering: test.lingering, Now: noon})
		if len(state.SNAT) != test.want || len(state.Table) != test.want {
			t.Errorf("%s: %d rules and %d services, want %d of each", name, len(state.SNAT), len(state.Table), test.want)
		}
	}
}

func TestTrafficOfAServiceIsThatOfAllItsServers(t *testing.T) {
	live := liveWeb(
		ipvsctl.LiveDest{ActiveConns: 1, InactiveConns: 10, Stats: ipvsctl.Stats{InPackets: 100}},
		ipvsctl.LiveDest{ActiveConns: 2, InactiveConns: 20, Stats: ipvsctl.Stats{InPackets: 200}},
	)
	want := Traffic{Open: 3, Uncertain: 30, Packets: 300}
	if got := TCPTraffic(live[0]); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
