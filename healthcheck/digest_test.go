package healthcheck

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestDigestConfirmsOnlyOlderVerdicts(t *testing.T) {
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	verdicts := map[string]Verdict{
		"old":   {ID: "old", Status: Up, Since: at(1), Checked: at(1), Reason: ReasonConnected, Duration: time.Second},
		"later": {ID: "later", Status: Down, Checked: at(9), Duration: time.Second},
	}
	var d Digest
	for _, id := range []string{"old", "later", "unknown"} {
		d.add(Verdict{ID: id, Checked: at(5), Duration: 3 * time.Millisecond})
	}
	d.IDs = append(d.IDs, "old") // an invalid digest, whose lists differ in length
	d.Confirm(verdicts)
	want := map[string]Verdict{
		"old": {
			ID:       "old",
			Status:   Up,
			Since:    at(1),
			Checked:  at(5),
			Reason:   ReasonConnected,
			Duration: 3 * time.Millisecond,
		},
		"later": {ID: "later", Status: Down, Checked: at(9), Duration: time.Second},
	}
	if d := cmp.Diff(want, verdicts); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

// A changed verdict is reported separately, as soon as it is due.
func TestDigestContainsOnlyUnchangedVerdicts(t *testing.T) {
	sim := newSimulation(t, 10)
	sim.digests = true
	sim.assign(target("a"), target("b"))
	if got := sim.check("a", pass); len(got) != 1 {
		t.Fatalf("the first verdict is given out %d times, want once", len(got))
	}
	sim.check("b", pass)
	sim.digest()
	sim.check("a", pass)
	sim.check("a", pass)
	if got := sim.check("a", pass); len(got) != 0 {
		t.Errorf("an unchanged verdict is given out %d times, want never", len(got))
	}
	confirmed := sim.digest().IDs
	slices.Sort(confirmed)
	if !slices.Equal(confirmed, []string{"a", "b"}) {
		t.Errorf("the digest has %v, want each target once", confirmed)
	}
	if d := sim.digest(); len(d.IDs) != 0 {
		t.Errorf("the next digest has %v again", d.IDs)
	}
	sim.check("a", pass)
	other := pass
	other.Detail = "in other words"
	if got := sim.checkReported("a", other); got.Detail != other.Detail {
		t.Errorf("another detail: given out %+v, want it", got)
	}
	sim.check("a", refuse)
	sim.assign(target("b"))
	for _, id := range sim.digest().IDs {
		if id == "a" {
			t.Error("the digest has a target that is gone")
		}
	}
}
