package desired

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// weightIn returns the weight of a server in a table, or absent.
func weightIn(table ipvsctl.Table, key ipvsctl.DestKey) int {
	for _, s := range table {
		if d, found := slicesx.Find(s.Dests, func(d ipvsctl.Dest) bool { return d.Key == key }); found {
			return int(d.Weight)
		}
	}
	return absent
}

func TestRemovedServerDrains(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*Inputs)
		weight int // 0 while it drains
	}{
		"within the drain time": {func(in *Inputs) { in.Now = in.Now.Add(time.Minute - 1) }, 0},
		"after the drain time":  {func(in *Inputs) { in.Now = in.Now.Add(time.Minute) }, absent},
		"without its service":   {func(in *Inputs) { in.Config.Services = nil }, 0},
		"after a takeover":      {func(in *Inputs) { in.Roles = edgeRole(asBackup) }, absent},
		"configured again":      {func(in *Inputs) { in.Config = configtest.Pair("lvs1") }, 2},
		"down in a panic": {func(in *Inputs) {
			in.Config.Services[0].Pool.Panic = 50
			in.Health = map[string]healthcheck.Verdict{"tcp 192.0.2.11:81": failing, configtest.Web2: failing}
		}, 0},
	} {
		in := removeSecond(func(*config.Config) {})
		test.change(&in)
		in.Probes = nil // they follow from the changed configuration
		state, left, changed := in.ComputeNext(nil)
		if got := weightIn(state.Table, dest("12")); got != test.weight {
			t.Errorf("%s: weight %d, want %d", name, got, test.weight)
		}
		ended := test.weight != 0
		if changed != ended || (len(left) == 0) != ended {
			t.Errorf("%s: %d servers drain, changed: %v, want an end: %v", name, len(left), changed, ended)
		}
	}
}

func TestBackupLoadsNoRemovedServer(t *testing.T) {
	in := removeSecond(func(*config.Config) {})
	in.Roles = edgeRole(asBackup)
	if got := Compute(in).Table; len(got) > 0 {
		t.Errorf("table %+v, want none", got)
	}
}

func TestRemovedServersDrainOnlyOnAMasterWithADrainTime(t *testing.T) {
	for name, test := range map[string]struct {
		role  Role
		drain time.Duration
		want  int
	}{
		"a master":                {asMaster, time.Minute, 2},
		"no drain time":           {asMaster, 0, 0},
		"a backup with the table": {asBackup, time.Minute, 0},
	} {
		old := configtest.Pair("lvs1")
		old.Services[0].LoadAlways = true
		old.Services[0].Pool.Drain = test.drain
		roles := edgeRole(test.role)
		was := Compute(Inputs{Config: old, Roles: roles, Health: healthOfWeb(passing, passing)}).Table
		if got := NewProbes(old).Removed(was, old, &config.Config{}, roles, noon); len(got) != test.want {
			t.Errorf("%s: %d servers drain, want %d", name, len(got), test.want)
		}
	}
}

func TestSorryServerDrainsWhenTheQuorumReturns(t *testing.T) {
	in := Inputs{Config: configtest.Pair("lvs1"), Roles: master(), Now: noon}
	in.Config.Services[0].Pool = config.Pool{Quorum: 2, Sorry: sorryServer, Drain: time.Minute}
	var state State
	for _, step := range []struct {
		name             string
		second           healthcheck.Verdict
		weight, draining int
	}{
		{name: "the quorum is lost", second: failing, weight: 1},
		{name: "it stays lost", second: failing, weight: 1},
		{name: "it returns", second: passing, draining: 1},
		{name: "it stays", second: passing, draining: 1},
		{name: "it is lost again", second: failing, weight: 1},
	} {
		in.Health = healthOfWeb(passing, step.second)
		in.Pools = state.Pools
		state, in.Removed, _ = in.ComputeNext(state.Table)
		got := weightIn(state.Table, dest("101"))
		if got != step.weight || len(in.Removed) != step.draining {
			t.Errorf("%s: weight %d, %d drain, want %d, %d",
				step.name, got, len(in.Removed), step.weight, step.draining)
		}
	}
}

func TestStandbyIsCutWhenAnotherServerReplacesIt(t *testing.T) {
	withSorry := func(sorry *config.Real) *config.Config {
		c := configtest.Pair("lvs1")
		c.Services[0].Pool = config.Pool{Quorum: 1, Sorry: sorry, Drain: time.Minute}
		c.Services[0].Pool.Derived.CutsSorry = true
		return c
	}
	in := Inputs{Config: withSorry(sorryServer), Roles: master(), Health: healthOfWeb(failing, failing), Now: noon}
	was := Compute(in)

	in.Pools = was.Pools
	in.Health = healthOfWeb(passing, failing)
	state, draining, _ := in.ComputeNext(was.Table)
	if got := weightIn(state.Table, dest("101")); got != absent || len(draining) > 0 {
		t.Errorf("after the primary's return, the standby has weight %d, and %d drain", got, len(draining))
	}

	probes := NewProbes(in.Config)
	other := withSorry(&config.Real{Address: dest("102").Address})
	if got := probes.Removed(was.Table, in.Config, other, in.Roles, noon); len(got) > 0 {
		t.Errorf("%+v drains, although a reload has replaced it", got)
	}
	if got := probes.Removed(was.Table, in.Config, &config.Config{}, in.Roles, noon); len(got) != 1 {
		t.Errorf("%d servers drain when the service is removed, want the standby", len(got))
	}
}

func TestRemovedServerIsDrainedWithoutConnections(t *testing.T) {
	removed := removeSecond(func(*config.Config) {}).Removed[0]
	for name, test := range map[string]struct {
		live ipvsctl.LiveTable
		want bool
	}{
		"no entry":             {liveWeb(), true},
		"no connection":        {liveWeb(ipvsctl.LiveDest{Dest: removed.Dest}), true},
		"an open connection":   {liveWeb(ipvsctl.LiveDest{Dest: removed.Dest, ActiveConns: 1}), false},
		"a closing connection": {liveWeb(ipvsctl.LiveDest{Dest: removed.Dest, InactiveConns: 1}), false},
		"its old weight":       {liveWeb(ipvsctl.LiveDest{Key: dest("12"), Weight: 2}), false},
	} {
		if got := removed.Drained(test.live); got != test.want {
			t.Errorf("%s: drained: %v, want %v", name, got, test.want)
		}
	}
}

func TestDisableCutsOffARemovedServer(t *testing.T) {
	in := removeSecond(func(*config.Config) {})
	for _, test := range []struct {
		order api.Order
		cut   int
	}{
		{api.Order{Action: "disable", Service: "web", Real: "192.0.2.12"}, 1},
		{api.Order{Action: "disable", Service: "web", Real: "192.0.2.12:80"}, 1},
		{api.Order{Action: "disable", Service: "web", Real: "192.0.2.13"}, 0},
		{api.Order{Action: "disable", Service: "mail", Real: "192.0.2.12"}, 0},
		{api.Order{Action: "drain", Service: "web", Real: "192.0.2.12"}, 0},
	} {
		cut, kept := Disabled(in.Removed, in.Config, test.order)
		if len(cut) != test.cut || len(kept) != 1-test.cut {
			t.Errorf("%+v cuts %d servers and keeps %d, want to cut %d", test.order, len(cut), len(kept), test.cut)
		}
	}
}
