package lab

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

// TestADrillInWhichATrackerFailsIsNotMeasured lets a tracker fail on each node, after the backup has
// taken over.
func TestADrillInWhichATrackerFailsIsNotMeasured(t *testing.T) {
	spec := patient(DefaultSpec(ForwardNone))
	spec.Lab.Extra = "track = [{ interface = \"lo\" }]\n"
	p := newPair(t, spec)
	for _, n := range []*Node{p.d1, p.d2} {
		p.well()
		said := make(chan string, 1)
		go func() { said <- p.drill("failover", "--no-probe", "--for", "5s") }()
		p.state(p.d2, "master")
		p.state(p.d1, "backup")
		p.holds(p.d2)
		p.uplink(n, false)
		got := <-said
		p.uplink(n, true)
		text := strings.Join(strings.Fields(got), " ")
		namesTracker := strings.Contains(text, "tracker ") && strings.Contains(text, " went down")
		if !strings.Contains(text, "Not measured: ") || !namesTracker {
			t.Errorf("a tracker of %s failed, but the output of the drill is %q", n.Name, got)
		}
		p.state(p.d1, "master")
		p.holds(p.d1)
		happened, err := p.d1.Haldir(bound(t, patience), "events", "--run-dir", p.d1.RunDir())
		p.must(err)
		for _, want := range []string{"began", "taken back", "not measured"} {
			if !strings.Contains(happened, fmt.Sprintf("drill failover: %s", want)) {
				t.Errorf("the journal of d1 lacks %q:\n%s", want, happened)
			}
		}
	}
}

// d1 learns only afterwards that d2 lost its link.
func TestADrillInWhichTheOtherNodeIsCutOffIsNotMeasured(t *testing.T) {
	p := newPair(t, patient(DefaultSpec(ForwardNone)))
	for _, fault := range []string{"interface", "node"} {
		p.well()
		said := make(chan string, 1)
		go func() { said <- p.drill(fault, "--no-probe", "--for", "10s") }()
		p.state(p.d2, "master")
		p.pass(3 * time.Second)
		p.must(p.d2.Cut())
		p.state(p.d2, "init")
		p.must(p.d2.Restore())
		got := <-said
		text := strings.Join(strings.Fields(got), " ")
		if !strings.Contains(text, "Not measured: ") || !strings.Contains(text, "ink of lab went down on d2") {
			t.Errorf("d2 was cut off during the drill %s, whose output is %q", fault, got)
		}
		p.state(p.d1, "master")
	}
}
