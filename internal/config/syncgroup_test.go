package config_test

import (
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func groupOfTwo() *config.Config {
	link := func(name string, weight int) []config.Tracker {
		return []config.Tracker{{Kind: config.TrackInterface, Subject: name, Weight: weight}}
	}
	c := &config.Config{
		VRRP: []config.VRRP{
			{Name: "elsewhere", Track: link("eth0", 0)},
			{Name: "alone", Priority: 100, Track: link("eth1", 0)},
			{Name: "outside", Priority: 100, Track: link("eth2", -10)},
			{Name: "inside", Priority: 100, Track: link("eth3", -20), KeepIfAllDown: true},
			{Name: "also-alone", Priority: 100},
		},
		SyncGroups: []config.SyncGroup{{Name: "g", Members: []string{"outside", "inside"}}},
	}
	c.Freeze()
	return c
}

func TestMembersOfAGroupShareWhatItsTrackersDo(t *testing.T) {
	c := groupOfTwo()
	outside := c.VRRP[2]
	if r := c.PriorityRange(outside, 100); r.Low != 70 || len(r.Worst) != 2 || !c.KeepsIfAllDown(outside) {
		t.Errorf("a member has the range %+v, want both trackers and keep_if_all_down of the other member", r)
	}
	if r := c.PriorityRange(outside, 255); r.Low != 255 || r.Worst[0].Effect != "nothing" {
		t.Errorf("an owner has the range %+v, want no effect", r)
	}
	allocations := testing.AllocsPerRun(10, func() {
		c.Trackers(outside)
		c.PriorityRange(outside, 100)
	})
	if allocations > 0 {
		t.Errorf("%v allocations, want none, because each member of a large group asks again", allocations)
	}

	changed := *c
	changed.SyncGroups = nil
	if trackers := changed.Trackers(outside); len(trackers) != 1 || changed.GroupOf("outside") != nil {
		t.Errorf("a copy without the group has the trackers %v, want only the router's own", trackers)
	}
}

func TestOnePerGroup(t *testing.T) {
	c := groupOfTwo()
	var names []string
	for v := range c.OnePerGroup(c.VRRP) {
		names = append(names, v.Name)
	}
	if want := []string{"alone", "outside", "also-alone"}; !slices.Equal(names, want) {
		t.Errorf("got %v, want %v", names, want)
	}
}
