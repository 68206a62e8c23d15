package ipvsctl_test

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

func texts(ops []ipvsctl.Op) []string {
	var all []string
	for _, op := range ops {
		all = append(all, op.String())
	}
	return all
}

func ownsAll(ipvsctl.ServiceKey) bool { return true }

func TestPlan(t *testing.T) {
	d1 := ipvsctl.Dest{Key: destKey("198.51.100.1:80"), Weight: 1}
	d2 := ipvsctl.Dest{Key: destKey("198.51.100.2:80"), Weight: 1}
	heavy := d1
	heavy.Weight = 5
	a := ipvsctl.Service{Key: tcp("192.0.2.1:80"), Scheduler: "rr", Dests: []ipvsctl.Dest{d1}}
	b := ipvsctl.Service{Key: tcp("192.0.2.2:80"), Scheduler: "rr", Dests: []ipvsctl.Dest{d1}}
	sameKeyAsA := a
	sameKeyAsA.Scheduler = "sh"
	change := func(s ipvsctl.Service, fn func(*ipvsctl.Service)) ipvsctl.Table {
		fn(&s)
		return ipvsctl.Table{s}
	}
	dests := func(list ...ipvsctl.Dest) ipvsctl.Table {
		return change(a, func(s *ipvsctl.Service) { s.Dests = list })
	}
	tests := map[string]struct {
		desired ipvsctl.Table
		actual  ipvsctl.LiveTable
		owned   func(ipvsctl.ServiceKey) bool
		want    []string
	}{
		"nothing to do": {
			desired: ipvsctl.Table{a, b},
			actual:  liveOf(ipvsctl.Table{a, b}),
			owned:   ownsAll,
			want:    nil,
		},
		"a service that is listed twice": {
			desired: ipvsctl.Table{a, b},
			actual:  liveOf(ipvsctl.Table{a, a, b}),
			owned:   ownsAll,
			want:    nil,
		},
		"a destination that is listed twice": {
			desired: dests(d1, d2),
			actual:  liveOf(dests(d1, d2, d2)),
			owned:   ownsAll,
			want:    nil,
		},
		"each service before its destinations": {
			desired: ipvsctl.Table{b, a},
			owned:   ownsAll,
			want: []string{
				"adding service tcp 192.0.2.1:80",
				"adding destination 198.51.100.1:80 to service tcp 192.0.2.1:80",
				"adding service tcp 192.0.2.2:80",
				"adding destination 198.51.100.1:80 to service tcp 192.0.2.2:80",
			},
		},
		"additions before deletions": {
			desired: ipvsctl.Table{b},
			actual:  liveOf(ipvsctl.Table{a}),
			owned:   ownsAll,
			want: []string{
				"adding service tcp 192.0.2.2:80",
				"adding destination 198.51.100.1:80 to service tcp 192.0.2.2:80",
				"deleting service tcp 192.0.2.1:80",
			},
		},
		"a destination is replaced by adding first": {
			desired: dests(d2),
			actual:  liveOf(dests(d1)),
			owned:   ownsAll,
			want: []string{
				"adding destination 198.51.100.2:80 to service tcp 192.0.2.1:80",
				"deleting destination 198.51.100.1:80 from service tcp 192.0.2.1:80",
			},
		},
		"destinations are deleted before services": {
			desired: dests(),
			actual:  liveOf(ipvsctl.Table{a, b}),
			owned:   ownsAll,
			want: []string{
				"deleting destination 198.51.100.1:80 from service tcp 192.0.2.1:80",
				"deleting service tcp 192.0.2.2:80",
			},
		},
		"additions before updates within a service": {
			desired: dests(heavy, d2),
			actual:  liveOf(dests(d1)),
			owned:   ownsAll,
			want: []string{
				"adding destination 198.51.100.2:80 to service tcp 192.0.2.1:80",
				"updating destination 198.51.100.1:80 of service tcp 192.0.2.1:80",
			},
		},
		"a weight is changed in place": {
			desired: dests(heavy),
			actual:  liveOf(dests(d1)),
			want: []string{
				"updating destination 198.51.100.1:80 of service tcp 192.0.2.1:80",
			},
		},
		"a scheduler is changed in place": {
			desired: change(a, func(s *ipvsctl.Service) { s.Scheduler = "mh" }),
			actual:  liveOf(ipvsctl.Table{a}),
			want:    []string{"updating service tcp 192.0.2.1:80"},
		},
		"persistence is changed in place": {
			desired: change(a, func(s *ipvsctl.Service) { s.Persistence = time.Minute }),
			actual:  liveOf(ipvsctl.Table{a}),
			want:    []string{"updating service tcp 192.0.2.1:80"},
		},
		"an engine is taken away in place": {
			desired: change(a, func(s *ipvsctl.Service) { s.Persistence = time.Minute }),
			actual: liveOf(change(a, func(s *ipvsctl.Service) {
				s.Persistence = time.Minute
				s.Engine = "sip"
			})),
			want: []string{"updating service tcp 192.0.2.1:80"},
		},
		"what is not owned stays": {
			desired: nil,
			actual:  liveOf(ipvsctl.Table{a, b}),
			owned:   func(k ipvsctl.ServiceKey) bool { return k == b.Key },
			want:    []string{"deleting service tcp 192.0.2.2:80"},
		},
		"nil owns nothing": {
			desired: nil,
			actual:  liveOf(ipvsctl.Table{a, b}),
			want:    nil,
		},
		"a desired service is adopted even if not owned": {
			desired: dests(d2),
			actual:  liveOf(dests(d1)),
			want: []string{
				"adding destination 198.51.100.2:80 to service tcp 192.0.2.1:80",
				"deleting destination 198.51.100.1:80 from service tcp 192.0.2.1:80",
			},
		},
		"a destination without a port has that of its service": {
			desired: dests(ipvsctl.Dest{Key: destKey("198.51.100.1:0"), Weight: 1}),
			actual:  liveOf(dests(d1)),
			want:    nil,
		},
		"the order of the kernel's destinations is no difference": {
			desired: dests(d1, d2),
			actual:  ipvsctl.LiveTable{{Service: dests()[0], Dests: []ipvsctl.LiveDest{{Dest: d2}, {Dest: d1}}}},
			want:    nil,
		},
		"defaults are no difference": {
			desired: change(a, func(s *ipvsctl.Service) {
				s.Scheduler = ""
				s.Persistence = time.Minute
				s.PersistencePrefix = 0
			}),
			actual: liveOf(change(a, func(s *ipvsctl.Service) {
				s.Scheduler = "wlc"
				s.Persistence = time.Minute
				s.PersistencePrefix = 32
			})),
			want: nil,
		},
		"the prefix means nothing without persistence": {
			desired: ipvsctl.Table{a},
			actual:  liveOf(change(a, func(s *ipvsctl.Service) { s.PersistencePrefix = 24 })),
			want:    nil,
		},
		"the first of two entries with one key counts": {
			desired: ipvsctl.Table{a, sameKeyAsA},
			actual:  liveOf(ipvsctl.Table{a}),
			want:    nil,
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			ops := ipvsctl.Plan(c.desired, c.actual, c.owned)
			if diff := cmp.Diff(c.want, texts(ops)); diff != "" {
				t.Errorf("unexpected plan (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPlanUpdatesAServiceForOneChangedSetting(t *testing.T) {
	before := ipvsctl.Service{
		Key:               key(ipvsctl.UDP, "192.0.2.1:53"),
		Scheduler:         "sh",
		Persistence:       time.Minute,
		PersistencePrefix: 32,
	}
	tests := map[string]func(*ipvsctl.Service){
		"a flag of the scheduler": func(s *ipvsctl.Service) { s.Flags = ipvsctl.SchedPort },
		"one-packet scheduling":   func(s *ipvsctl.Service) { s.OnePacket = true },
		"a longer persistence":    func(s *ipvsctl.Service) { s.Persistence = time.Hour },
		"persistence by network":  func(s *ipvsctl.Service) { s.PersistencePrefix = 24 },
	}
	for name, change := range tests {
		after := before
		change(&after)
		got := ipvsctl.Plan(ipvsctl.Table{after}, liveOf(ipvsctl.Table{before}), nil)
		want := []ipvsctl.Op{{Kind: ipvsctl.UpdateService, Service: after}}
		if diff := cmp.Diff(want, got, comparer); diff != "" {
			t.Errorf("%s: unexpected plan (-want +got):\n%s", name, diff)
		}
	}
}

func TestPlanOverwritesWhatServiceCannotExpress(t *testing.T) {
	table := ipvstest.Pools(1, 1)
	live := liveOf(table)
	live[0].Irregular = "persistence netmask 0.255.255.255"
	want := []string{"updating service tcp 10.0.0.1:80"}
	ops := ipvsctl.Plan(table, live, nil)
	if diff := cmp.Diff(want, texts(ops)); diff != "" {
		t.Errorf("unexpected plan (-want +got):\n%s", diff)
	}
}

func TestPlanTakesUnsortedInputAndLeavesItAlone(t *testing.T) {
	live := liveOf(ipvstest.Pools(3, 3))
	slices.Reverse(live)
	slices.Reverse(live[1].Dests)
	first := live[0].Key
	firstDest := live[1].Dests[0].Key
	if ops := ipvsctl.Plan(ipvstest.Pools(3, 3), live, ownsAll); len(ops) != 0 {
		t.Errorf("Plan = %v, want nothing", ops)
	}
	if live[0].Key != first || live[1].Dests[0].Key != firstDest {
		t.Error("Plan sorted its argument")
	}
}

func TestForeign(t *testing.T) {
	table := ipvstest.Pools(4, 1)
	desired := ipvsctl.Table{table[1]}
	owned := func(k ipvsctl.ServiceKey) bool { return k == table[2].Key }
	got := ipvsctl.Foreign(desired, liveOf(table), owned)
	want := []ipvsctl.ServiceKey{table[0].Key, table[3].Key}
	if diff := cmp.Diff(want, got, comparer); diff != "" {
		t.Errorf("unexpected foreign services (-want +got):\n%s", diff)
	}
}

func BenchmarkPlan(b *testing.B) {
	table := ipvstest.Pools(10000, 4)
	live := liveOf(table)
	changed := slices.Clone(table)
	changed[5000].Dests = slices.Clone(changed[5000].Dests)
	changed[5000].Dests[2].Weight++
	tests := []struct {
		name   string
		table  ipvsctl.Table
		actual ipvsctl.LiveTable
		want   int
	}{
		{"from nothing", table, nil, 50000},
		{"one weight", changed, live, 1},
		{"no change", table, live, 0},
	}
	for _, c := range tests {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if ops := ipvsctl.Plan(c.table, c.actual, nil); len(ops) != c.want {
					b.Fatalf("%d operations, want %d", len(ops), c.want)
				}
			}
		})
	}
}
