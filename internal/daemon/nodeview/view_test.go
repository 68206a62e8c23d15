package nodeview

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestRemovedRouterIsInForceUntilItHasHandedOver(t *testing.T) {
	tests := []struct {
		name, router string
		state        vrrp.State
		want         string // the interface
	}{
		{"replaced, still master", "edge", vrrp.Master, "old0"},
		{"replaced, handing over", "edge", vrrp.Leaving, "old0"},
		{"replaced, handed over", "edge", vrrp.Backup, "eth0"},
		{"removed, handed over", "gone", vrrp.Init, ""},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			v := View{
				Index:   NewIndex(configtest.Pair("lvs1")),
				Roles:   map[string]desired.Role{c.router: {State: c.state}},
				Removed: []RemovedRouter{{Router: config.VRRP{Name: c.router, Interface: "old0"}}},
			}
			if got := v.InForce(c.router).Interface; got != c.want {
				t.Errorf("interface %q, want %q", got, c.want)
			}
		})
	}
}

func TestIneligible(t *testing.T) {
	eligible := map[string]track.EffectivePriority{"edge": {Eligible: true}}
	follows := map[string]track.EffectivePriority{"edge": {NotLeader: true}}
	tests := []struct {
		name string
		view View
		want vrrp.Reason
	}{
		{"no priority yet", View{}, ""},
		{"eligible", View{Priorities: eligible}, ""},
		{"not the leader", View{Priorities: follows}, vrrp.ReasonNotLeader},
		{"maintenance comes first", View{Priorities: follows, Maintenance: &api.Maintenance{}}, vrrp.ReasonMaintenance},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			if got := c.view.Ineligible("edge"); got != c.want {
				t.Errorf("reason %q, want %q", got, c.want)
			}
		})
	}
}

func TestCloneOutlivesChangesOfTheLoop(t *testing.T) {
	v := View{
		Roles:   map[string]desired.Role{"edge": {}},
		Removed: []RemovedRouter{{Router: config.VRRP{Name: "old"}}},
		Pools:   map[ipvsctl.ServiceKey]desired.Pool{configtest.WebKey: {}},
	}
	kept := v.Clone()
	clear(v.Roles)
	clear(v.Removed)
	clear(v.Pools)
	if len(kept.Roles) != 1 || len(kept.Pools) != 1 {
		t.Errorf("the maps of the clone have changed: %+v", kept)
	}
	if kept.Removed[0].Router.Name != "old" {
		t.Errorf("the removed routers of the clone have changed: %+v", kept.Removed)
	}
}

func TestHeardIn(t *testing.T) {
	now := time.Unix(1000, 0)
	heard := func(run string, ago time.Duration) peermsg.Peer {
		return peermsg.Peer{
			Message: peermsg.Message{Node: "lvs2", RunID: run},
			At:      now.Add(-ago),
			Last:    now.Add(-ago),
		}
	}
	tests := []struct {
		name   string
		before peermsg.Peer
		want   bool
	}{
		{"the same process", heard("a", peermsg.Every), true},
		{"restarted", heard("b", peermsg.Every), false},
		{"silent", heard("a", 2*peermsg.Silence), false},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			sender := heard("a", 0)
			if got := HeardIn([]peermsg.Peer{c.before}, sender, now); got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}

func TestSyncGroupMovesAsAWhole(t *testing.T) {
	c := configtest.Pair("lvs1")
	inner, alone := c.VRRP[0], c.VRRP[0]
	inner.Name = "inner"
	alone.Name = "alone"
	c.VRRP[0].Group = "both"
	inner.Group = "both"
	c.VRRP = append(c.VRRP, inner, alone)
	c.SyncGroups = []config.SyncGroup{{Name: "both", Members: []string{"edge", "inner"}}}
	x := NewIndex(c)
	tests := map[string][]string{"inner": {"edge", "inner"}, "alone": {"alone"}}
	for router, want := range tests {
		if got := x.MovingWith(*x.Router(router)); !slices.Equal(got, want) {
			t.Errorf("%v move with %s, want %v", got, router, want)
		}
	}
}
