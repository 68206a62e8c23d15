package load

import (
	"fmt"
	"strings"
	"testing"
)

func TestWeightWithPreemptDelayCausesWarning(t *testing.T) {
	const (
		pair  = "{ lvs1 = 150, lvs2 = 100 }"
		delay = "preempt_delay = '90s'\n"
		group = "[[sync_group]]\nname = 'both'\nmembers = ['edge', 'inside']\n"

		warning = "adds 90 s to an outage, because the backup also waits when a tracker with a weight fails on the " +
			"master: process named (allowed: keep_if_all_down = true instead of the weight, or no preempt_delay)"
	)
	track := func(trackers ...string) string { return "track = [" + strings.Join(trackers, ", ") + "]\n" }
	named := func(weight int) string { return fmt.Sprintf("{ process = 'named', weight = %d }", weight) }
	weighted := track(named(-60))
	tests := []struct{ name, priority, more, want string }{
		{"negative weight", pair, delay + weighted, warning},
		{"positive weight", pair, delay + track(named(51)), warning},
		{"sum of weights", pair, delay + track(named(-30), "{ interface = 'eth1', weight = 30 }"), "named, interface"},
		{"a file for each node", "150", delay + track(named(2)), warning},
		{"second and third node", "{ lvs1 = 250, lvs2 = 100, lvs3 = 50 }", delay + weighted, warning},
		{"tracker of the group", pair, delay + insideRouter + group + weighted, warning},
		{"tracker of another member", pair, delay + insideRouter + weighted + group, warning},
		{"longest delay of a group", pair, "preempt_delay = '5s'\n" + insideRouter + delay + group + weighted, warning},

		{"no delay", pair, weighted, ""},
		{"the remedy", pair, delay + track("{ process = 'named' }") + "keep_if_all_down = true\n", ""},
		{"weight too small", pair, delay + track(named(-50)), ""},
		{"backup at the floor", "{ lvs1 = 50, lvs2 = 2 }", delay + weighted, ""},
		{"owner", "{ lvs1 = 255, lvs2 = 250 }", delay + weighted, ""},
		{"file", pair, delay + track("{ file = '/run/drain', up_when = 'absent', weight = -60 }"), ""},
		{"number", pair, delay + track("{ file = '/run/shift', number = true }"), ""},
		{"preference", pair, delay + track("{ check = { port = 80 } }", "{ check = { port = 81 }, weight = 60 }"), ""},
		{"leader", pair, delay + "preempt = true\n" + track(named(-60), "{ process = 'db', leader = true }"), ""},
		{"member that does not preempt", pair, delay + weighted + insideRouter + "preempt = false\n" + group, ""},
		{"tracker of an unrelated block", pair, delay + insideRouter + weighted, ""},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := loadText(t, minimal+"priority = "+test.priority+"\n"+test.more, testHost())
			var got []string
			for line := range strings.Lines(c.Warnings.Error()) {
				if strings.Contains(line, "to an outage") {
					got = append(got, line)
				}
			}
			if len(got) > 1 || !matchesMessage(strings.Join(got, ""), test.want) {
				t.Errorf("warnings %q, want %q", got, test.want)
			}
		})
	}
}
