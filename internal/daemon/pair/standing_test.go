package pair

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestObjectionsToAPlannedMove(t *testing.T) {
	of := hindrance.Of
	type side struct {
		*Node
		*On
	}
	tests := map[string]struct {
		change func(master, backup side)
		want   Standing
	}{
		"healthy":             {func(_, _ side) {}, nil},
		"other configuration": {func(_, b side) { b.OtherConfig = true }, nil},
		"router left out":     {func(_, b side) { b.Can, b.Untold = false, true }, nil},
		"silent": {func(_, b side) {
			b.Heard = noon.Add(-time.Minute)
			b.Unserved = []string{"web"}
		}, nil},
		"maintenance": {func(_, b side) { b.Maintenance = true }, Standing{of(hindrance.Maintenance)}},
		"replica": {func(_, b side) {
			b.Can = false
			b.Bar = of(hindrance.NotLeader)
		}, Standing{of(hindrance.NotLeader)}},
		"no servers": {func(_, b side) {
			b.Unserved = []string{"web"}
		}, Standing{of(hindrance.Pools, "web")}},
		"no servers of another router": {func(_, b side) { b.Unserved = []string{"mail"} }, nil},
		"no servers on both": {func(m, b side) {
			m.Unserved = []string{"web"}
			b.Unserved = []string{"web"}
		}, nil},
		"fewer servers": {
			func(m, b side) {
				m.Unserved = []string{"web"}
				b.Unserved = []string{"web", "db"}
			},
			Standing{of(hindrance.Pools, "db")},
		},
		"unchecked": {func(_, b side) { b.Unchecked = []string{"web"} }, Standing{of(hindrance.Unchecked, "web")}},
		"unchecked, but dead on the master": {func(m, b side) {
			m.Unserved = []string{"web"}
			b.Unchecked = []string{"web"}
		}, nil},
		"the same server is down": {
			func(m, b side) {
				m.Lack = of(hindrance.ServerDown, "a")
				b.Lack = of(hindrance.ServerNeverUp, "a")
			}, nil,
		},
		"different servers are down": {
			func(m, b side) {
				m.Lack = of(hindrance.ServerDown, "a")
				b.Lack = of(hindrance.ServerDown, "b")
			},
			Standing{of(hindrance.ServerDown, "b")},
		},
		"a lack without a subject": {func(_, b side) { b.Lack = of(hindrance.Host) }, Standing{of(hindrance.Host)}},
		"such a lack on both": {func(m, b side) {
			m.Lack = of(hindrance.Host)
			b.Lack = of(hindrance.Host)
		}, nil},
		"last resort": {func(_, b side) { b.Bar = of(hindrance.LastResort) }, Standing{of(hindrance.LastResort)}},
		"two last resorts": {func(m, b side) {
			m.Priority = vrrp.LastResort
			b.Bar = of(hindrance.LastResort)
		}, nil},
	}
	for name, test := range tests {
		f := Facts{Now: noon, Silence: time.Second, Nodes: []Node{{Name: "lvs1", Here: true}, {Name: "lvs2", Heard: noon}}}
		r := Router{Services: []string{"web", "db"}, On: []On{{Node: "lvs1", Master: true}, {Node: "lvs2", Can: true}}}
		test.change(side{&f.Nodes[0], &r.On[0]}, side{&f.Nodes[1], &r.On[1]})
		if got := f.Objections(r, r.On[0], r.On[1]); !slices.Equal(got, test.want) {
			t.Errorf("%s: %#v, want %#v", name, got, test.want)
		}
	}
}
