package load

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/internal/config"
)

var (
	required = config.Tracker{Kind: config.TrackInterface, Subject: "eth1"}
	number   = config.Tracker{Kind: config.TrackNumber, Subject: "/shift"}
)

func weightedTracker(weight int) config.Tracker {
	return config.Tracker{Kind: config.TrackProcess, Subject: "named", Weight: weight}
}

func TestPriorityRange(t *testing.T) {
	tests := []struct {
		base     uint8
		trackers []config.Tracker
		want     config.PriorityRange
	}{
		{
			base:     150,
			trackers: nil,
			want:     config.PriorityRange{Low: 150, High: 150, Healthy: 150},
		},
		{
			base:     150,
			trackers: []config.Tracker{required},
			want: config.PriorityRange{
				Low:     150,
				High:    150,
				Healthy: 150,
				Out:     true,
				Worst:   []config.TrackerEffect{{Tracker: "interface eth1", Effect: "out"}},
			},
		},
		{
			base:     150,
			trackers: []config.Tracker{weightedTracker(-60)},
			want: config.PriorityRange{
				Low:     90,
				High:    150,
				Healthy: 150,
				Worst:   []config.TrackerEffect{{Tracker: "process named", Effect: "-60"}},
			},
		},
		{
			base:     150,
			trackers: []config.Tracker{weightedTracker(20)},
			want: config.PriorityRange{
				Low:     150,
				High:    170,
				Healthy: 170,
				Worst:   []config.TrackerEffect{{Tracker: "process named", Effect: "+20 while up"}},
			},
		},
		{
			base:     150,
			trackers: []config.Tracker{weightedTracker(-200), required},
			want: config.PriorityRange{
				Low:     2,
				High:    150,
				Healthy: 150,
				Out:     true,
				Worst: []config.TrackerEffect{
					{Tracker: "process named", Effect: "-200"},
					{Tracker: "interface eth1", Effect: "out"},
				},
			},
		},
		{
			base:     150,
			trackers: []config.Tracker{number},
			want: config.PriorityRange{
				Low:     2,
				High:    254,
				Healthy: 150,
				Out:     true,
				Worst:   []config.TrackerEffect{{Tracker: "number in /shift", Effect: "-253..+254, or out"}},
			},
		},
		{
			base:     255,
			trackers: []config.Tracker{weightedTracker(-60), required},
			want: config.PriorityRange{
				Low:     255,
				High:    255,
				Healthy: 255,
				Out:     true,
				Worst: []config.TrackerEffect{
					{Tracker: "process named", Effect: "nothing"},
					{Tracker: "interface eth1", Effect: "out"},
				},
			},
		},
	}
	for _, test := range tests {
		var c config.Config
		got := c.PriorityRange(config.VRRP{Track: test.trackers}, test.base)
		if diff := cmp.Diff(test.want, got, cmpopts.IgnoreFields(config.TrackerEffect{}, "Factor")); diff != "" {
			t.Errorf("base %d, %v (-want +got):\n%s", test.base, test.trackers, diff)
		}
	}
}

// A weight that is too small never causes a failover, which operators would notice only in an outage.
func TestTrackerWithoutEffectCausesWarning(t *testing.T) {
	table := func(a, b uint8) config.Priorities {
		return config.Priorities{ByNode: map[string]uint8{"lvs1": a, "lvs2": b}}
	}
	tests := []struct {
		name       string
		priorities config.Priorities
		preempt    bool
		trackers   []config.Tracker
		want       string // a part of the only warning; "" if there must be none
	}{
		{
			name:       "no trackers",
			priorities: table(150, 100),
			preempt:    true,
			want:       "",
		},
		{
			name:       "large enough",
			priorities: table(150, 100),
			preempt:    true,
			trackers:   []config.Tracker{weightedTracker(-60)},
			want:       "",
		},
		{
			name:       "too small",
			priorities: table(150, 100),
			preempt:    true,
			trackers:   []config.Tracker{weightedTracker(-20)},
			want: "no tracker can move the VIP away from lvs1, whose priority is at least 130, " +
				"while lvs2 has 100",
		},
		{
			name:       "to a tie",
			priorities: table(150, 100),
			preempt:    true,
			trackers:   []config.Tracker{weightedTracker(-50)},
			want:       "priority is at least 100, while lvs2 has 100",
		},
		{
			name:       "two are enough together",
			priorities: table(150, 100),
			preempt:    true,
			trackers:   []config.Tracker{weightedTracker(-30), {Kind: config.TrackScript, Subject: "/x", Weight: -30}},
			want:       "",
		},
		{
			name:       "a bonus that both have",
			priorities: table(150, 100),
			preempt:    true,
			trackers:   []config.Tracker{weightedTracker(60)},
			want:       "",
		},
		{
			name:       "a bonus too small",
			priorities: table(150, 100),
			preempt:    true,
			trackers:   []config.Tracker{weightedTracker(40)},
			want:       "priority is at least 150, while lvs2 has 140",
		},
		{
			name:       "too small besides one that disables",
			priorities: table(150, 100),
			preempt:    true,
			trackers:   []config.Tracker{weightedTracker(-20), required},
			want:       "",
		},
		{
			name:       "no preemption",
			priorities: table(150, 100),
			preempt:    false,
			trackers:   []config.Tracker{weightedTracker(-60)},
			want:       "with preempt = false the weights of trackers have no effect",
		},
		{
			name:       "no preemption and no weight",
			priorities: table(150, 100),
			preempt:    false,
			trackers:   []config.Tracker{required},
			want:       "",
		},
		{
			name:       "owner",
			priorities: table(255, 100),
			preempt:    true,
			trackers:   []config.Tracker{weightedTracker(-200)},
			want:       "weights have no effect on the priority 255 of lvs1",
		},
		{
			name:       "equal",
			priorities: config.Priorities{All: 100},
			preempt:    true,
			trackers:   []config.Tracker{weightedTracker(-1)},
			want:       "",
		},
		{
			name:       "alone",
			priorities: config.Priorities{ByNode: map[string]uint8{"lvs1": 150}},
			preempt:    true,
			trackers:   []config.Tracker{weightedTracker(-1)},
			want:       "",
		},
	}
	for _, test := range tests {
		edge := config.VRRP{
			Name:       "edge",
			Priorities: test.priorities,
			Preempt:    test.preempt,
			Track:      test.trackers,
		}
		c := &config.Config{VRRP: []config.VRRP{edge}}
		got := ineffectiveWeights(c, c.VRRP[0])
		wantCount := 1
		if test.want == "" {
			wantCount = 0
		}
		all := strings.Join(got, "\n")
		if len(got) != wantCount || !strings.Contains(all, test.want) {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
}

// Trackers of the group and of its other members apply too.
func TestTrackersOfGroupAffectAllMembers(t *testing.T) {
	c := load(t, "testdata/good/groups.toml", testHost())
	for _, v := range c.VRRP {
		if got := c.PriorityRange(v, 150); got.Low != 90 || len(got.Worst) != 1 {
			t.Errorf("%s: %+v, want the weight of the group's tracker", v.Name, got)
		}
	}
}

func TestWarningStandsAtTheTracker(t *testing.T) {
	text := withTracker(`{ process = "named", weight = -20 }`)
	text = strings.Replace(text, "router_id = 51", "router_id = 51\npriority = { lvs1 = 150, lvs2 = 100 }", 1)
	c := loadText(t, text, testHost())
	if len(c.Warnings) != 1 {
		t.Fatalf("warnings %v, want one", c.Warnings)
	}
	const lineOfTracker = 7
	warning := c.Warnings[0]
	if warning.Line != lineOfTracker || !strings.Contains(warning.Message, "no tracker can move") {
		t.Errorf("the warning is %v", warning)
	}
}

func TestLowPrioritiesWithSurprisingEffectCauseWarnings(t *testing.T) {
	const (
		floor      = "weights lower the other node only to 2"
		lastResort = "1 marks a last resort"
	)
	weight := func(n int) string {
		return fmt.Sprintf("track = [{ process = \"named\", weight = %d }]\n", n)
	}
	tests := []struct{ name, priority, more, want string }{
		{"weights end at the priority of the backup", "{ lvs1 = 150, lvs2 = 2 }", weight(-200), floor},
		{"they would just pass it", "{ lvs1 = 150, lvs2 = 2 }", weight(-149), floor},
		{"the backup is below their end", "{ lvs1 = 150, lvs2 = 1 }", weight(-200), floor},
		{"they are too small anyway", "{ lvs1 = 150, lvs2 = 2 }", weight(-148), ""},
		{"the backup is above their end", "{ lvs1 = 150, lvs2 = 3 }", weight(-200), ""},
		{"no weights", "{ lvs1 = 150, lvs2 = 2 }", "", ""},
		{"no preemption", "{ lvs1 = 150, lvs2 = 2 }", weight(-200) + "preempt = false\n", ""},
		{"2 in a file for each node", "2", weight(-200), floor},
		{"2 in a file for each node, without weights", "2", "", ""},
		{"1 in a file for each node", "1", "preempt = false\n", lastResort},
		{"1 in a table for each node", "{ lvs1 = 1 }", "preempt = false\n", lastResort},
		{"1 in a shared table", "{ lvs1 = 150, lvs2 = 1 }", "preempt = false\n", ""},
	}
	for _, test := range tests {
		text := minimal + "priority = " + test.priority + "\n" + test.more
		c := loadText(t, text, testHost())
		for _, warning := range []string{floor, lastResort} {
			warned := strings.Contains(c.Warnings.Error(), warning)
			expected := warning == test.want
			if warned != expected {
				t.Errorf("%s: warnings %v, want %q", test.name, c.Warnings, test.want)
			}
		}
		if test.want == floor && strings.Contains(c.Warnings.Error(), "use larger weights") {
			t.Errorf("%s: warnings %v, but larger weights would not help", test.name, c.Warnings)
		}
	}
}
