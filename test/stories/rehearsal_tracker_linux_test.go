package stories

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestADrillInWhichATrackerFailsIsNotMeasured lets a tracker fail on each node, after the backup has
// taken over. The pair has no key, so d1 doesn't get the events of d2.
func TestADrillInWhichATrackerFailsIsNotMeasured(t *testing.T) {
	spec := forSlowMachine(lab.DefaultSpec(lab.ForwardNone))
	spec.Lab.Extra = "track = [{ interface = \"lo\" }]\n"
	p := newPair(t, spec)
	for i, n := range []*lab.Node{p.d1, p.d2} {
		p.awaitHealthy()
		said := make(chan string, 1)
		go func() { said <- p.drill("failover", "--no-probe", "--for", "5s") }()
		p.awaitState(p.d2, "master")
		p.awaitState(p.d1, "backup")
		p.awaitHolders(p.d2)
		testenv.Await(t, "the handover to finish", func() bool { // a failure before that would abort it instead
			events, _ := p.d1.Haldir(timeoutContext(t, patience), "events", "--run-dir", p.d1.RunDir())
			return strings.Count(events, "operator failover: handed over") > i
		})
		p.setUplink(n, false)
		got := <-said
		p.setUplink(n, true)
		text := strings.Join(strings.Fields(got), " ")
		cause := []string{" went down", "left the election of lab (interface lo is down"}[i]
		if !strings.Contains(text, "Not measured: ") || !strings.Contains(text, cause) {
			t.Errorf("a tracker of %s failed, but the output of the drill is %q", n.Name, got)
		}
		// Depending on timing, d1's failback is either refused, or accepted and completed once the tracker is back.
		ending := "taken back"
		if n == p.d1 && strings.Contains(text, "run haldir failback") {
			ending = "not taken back"
			p.awaitHealthy()
			_, err := p.d1.Haldir(timeoutContext(t, patience), "failback", "--run-dir", p.d1.RunDir())
			p.must(err)
		}
		p.awaitState(p.d1, "master")
		p.awaitHolders(p.d1)
		happened, err := p.d1.Haldir(timeoutContext(t, patience), "events", "--run-dir", p.d1.RunDir())
		p.must(err)
		for _, want := range []string{"began", ending, "not measured"} {
			if !strings.Contains(happened, "drill failover: "+want) {
				t.Errorf("the journal of d1 lacks %q:\n%s", want, happened)
			}
		}
	}
}

// d1 learns only afterwards that d2 lost its link, from its events.
func TestADrillInWhichTheOtherNodeIsCutOffIsNotMeasured(t *testing.T) {
	p := newKeyed(t, forSlowMachine(lab.DefaultSpec(lab.ForwardNone)))
	p.writeKeys(p.newKey(), p.d1, p.d2)
	for _, fault := range []string{"interface", "node"} {
		p.awaitHealthy()
		p.awaitSharing()
		said := make(chan string, 1)
		go func() { said <- p.drill(fault, "--no-probe", "--for", "10s") }()
		p.awaitState(p.d2, "master")
		p.waitAtLeast(3 * time.Second)
		p.must(p.d2.Cut())
		p.awaitState(p.d2, "init")
		p.must(p.d2.Restore())
		got := <-said
		text := strings.Join(strings.Fields(got), " ")
		namesLink := strings.Contains(text, "ink of lab went down on d2") // "Link" or "link"
		if !strings.Contains(text, "Not measured: ") || !namesLink {
			t.Errorf("d2 was cut off during the drill %s, whose output is %q", fault, got)
		}
		p.awaitState(p.d1, "master")
	}
}
