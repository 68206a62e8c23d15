package eligibility

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestObjectionsToAPlannedMove(t *testing.T) {
	of := hindrance.Of
	type side struct {
		*Node
		*Member
	}
	tests := map[string]struct {
		change func(master, backup side)
		want   Hindrances
	}{
		"healthy": {
			change: func(_, _ side) {},
		},
		"a port that only the master has open": {
			change: func(master, backup side) {
				master.OpenPorts = hindrance.NamesOf("80/tcp", "443/tcp")
				backup.ClosedPorts = hindrance.NamesOf("443/tcp", "9100/tcp")
			},
			want: Hindrances{of(hindrance.Firewall, "443/tcp")},
		},
		"a port that both have closed": {
			change: func(master, backup side) {
				master.ClosedPorts = hindrance.NamesOf("80/tcp")
				backup.ClosedPorts = hindrance.NamesOf("80/tcp")
			},
		},
		"a tracker without a result": {
			change: func(master, backup side) {
				master.Trackers = peermsg.Passing
				backup.Trackers = peermsg.Unsure
			},
			want: Hindrances{of(hindrance.NoResult)},
		},
		"the same beside a master with an outage": {
			change: func(master, backup side) {
				master.Trackers = peermsg.Passing
				master.Outage = "the firewall drops requests"
				backup.Trackers = peermsg.Unsure
			},
		},
		"the same beside a master with an empty pool": {
			change: func(master, backup side) {
				master.Trackers = peermsg.Passing
				master.Unserved = []string{"web"}
				backup.Trackers = peermsg.Unsure
			},
		},
		"other configuration": {
			change: func(_, backup side) { backup.OtherConfig = true },
		},
		"router left out": {
			change: func(_, backup side) {
				backup.CanTakeOver = false
				backup.Truncated = true
			},
		},
		"silent": {
			change: func(_, backup side) {
				backup.LastMessage = noon.Add(-time.Minute)
				backup.Unserved = []string{"web"}
			},
		},
		"maintenance": {
			change: func(_, backup side) { backup.Maintenance = true },
			want:   Hindrances{of(hindrance.Maintenance)},
		},
		"replica": {
			change: func(_, backup side) {
				backup.CanTakeOver = false
				backup.Ineligible = of(hindrance.NotLeader)
			},
			want: Hindrances{of(hindrance.NotLeader)},
		},
		"no servers": {
			change: func(_, backup side) {
				backup.Unserved = []string{"web"}
			},
			want: Hindrances{of(hindrance.Pools, "web")},
		},
		"no servers of another router": {
			change: func(_, backup side) { backup.Unserved = []string{"mail"} },
		},
		"no servers on both": {
			change: func(master, backup side) {
				master.Unserved = []string{"web"}
				backup.Unserved = []string{"web"}
			},
		},
		"fewer servers": {
			change: func(master, backup side) {
				master.Unserved = []string{"web"}
				backup.Unserved = []string{"web", "db"}
			},
			want: Hindrances{of(hindrance.Pools, "db")},
		},
		"unchecked": {
			change: func(_, backup side) { backup.Unchecked = []string{"web"} },
			want:   Hindrances{of(hindrance.Unchecked, "web")},
		},
		"unchecked, but dead on the master": {
			change: func(master, backup side) {
				master.Unserved = []string{"web"}
				backup.Unchecked = []string{"web"}
			},
		},
		"the same server is down": {
			change: func(master, backup side) {
				master.Lack = of(hindrance.ServerDown, "a")
				backup.Lack = of(hindrance.ServerNeverUp, "a")
			},
		},
		"different servers are down": {
			change: func(master, backup side) {
				master.Lack = of(hindrance.ServerDown, "a")
				backup.Lack = of(hindrance.ServerDown, "b")
			},
			want: Hindrances{of(hindrance.ServerDown, "b")},
		},
		"a lack without a subject": {
			change: func(_, backup side) { backup.Lack = of(hindrance.Host) },
			want:   Hindrances{of(hindrance.Host)},
		},
		"such a lack on both": {
			change: func(master, backup side) {
				master.Lack = of(hindrance.Host)
				backup.Lack = of(hindrance.Host)
			},
		},
		"last resort": {
			change: func(_, backup side) { backup.Ineligible = of(hindrance.LastResort) },
			want:   Hindrances{of(hindrance.LastResort)},
		},
		"two last resorts": {
			change: func(master, backup side) {
				master.Priority = vrrp.LastResort
				backup.Ineligible = of(hindrance.LastResort)
			},
		},
	}
	for name, test := range tests {
		nodes := []Node{{Name: "lvs1", Here: true}, {Name: "lvs2", LastMessage: noon}}
		states := []Member{{Node: "lvs1", Master: true}, {Node: "lvs2", CanTakeOver: true}}
		master := side{&nodes[0], &states[0]}
		backup := side{&nodes[1], &states[1]}
		test.change(master, backup)
		f := Facts{Now: noon, Silence: time.Second, Nodes: nodes}
		r := Router{Services: []string{"web", "db"}, Members: states}
		if got := f.Objections(r, *master.Member, *backup.Member); !slices.Equal(got, test.want) {
			t.Errorf("%s: %#v, want %#v", name, got, test.want)
		}
	}
}

func TestMasterInAPanicIsBetterThanANodeWithoutChecks(t *testing.T) {
	web := []string{"web"}
	master, backup := Member{Node: "a", Master: true}, Member{Node: "b", CanTakeOver: true}
	r := Router{Services: web, Members: []Member{master, backup}}
	now := time.Now()
	f := Facts{Now: now, Silence: time.Second}
	f.Nodes = []Node{{Name: "a", Here: true, Unserved: web}, {Name: "b", LastMessage: now, Unchecked: web}}
	if losses := f.Losses(r, master, backup); len(losses) > 0 {
		t.Errorf("from an empty pool, clients lose %v", losses)
	}
	f.WithPanic = web
	if losses := f.Losses(r, master, backup); !losses.Has(hindrance.Unchecked) {
		t.Errorf("from a panic, clients lose %v, want the unchecked pool", losses)
	}
}
