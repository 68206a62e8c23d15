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
	b := newTable(t, 10)
	b.digests = true
	b.assign(target("a"), target("b"))
	if got := b.check("a", pass); len(got) != 1 {
		t.Fatalf("the first verdict is given out %d times, want once", len(got))
	}
	b.check("b", pass)
	b.digest()
	b.check("a", pass)
	b.check("a", pass)
	if got := b.check("a", pass); len(got) != 0 {
		t.Errorf("an unchanged verdict is given out %d times, want never", len(got))
	}
	confirmed := b.digest().IDs
	slices.Sort(confirmed)
	if !slices.Equal(confirmed, []string{"a", "b"}) {
		t.Errorf("the digest has %v, want each target once", confirmed)
	}
	if d := b.digest(); len(d.IDs) != 0 {
		t.Errorf("the next digest has %v again", d.IDs)
	}
	b.check("a", pass)
	other := pass
	other.Detail = "in other words"
	if got := b.checkReported("a", other); got.Detail != other.Detail {
		t.Errorf("another detail: given out %+v, want it", got)
	}
	b.check("a", refuse)
	b.assign(target("b"))
	for _, id := range b.digest().IDs {
		if id == "a" {
			t.Error("the digest has a target that is gone")
		}
	}
}
