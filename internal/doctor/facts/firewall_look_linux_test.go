package facts

import "testing"

func TestFirewallThatChangesDuringATestIsTestedAgain(t *testing.T) {
	for _, c := range []struct {
		disturbed, tests int
		trusted          bool
	}{{0, 1, true}, {1, 2, true}, {2, 2, false}} {
		tests := 0
		s := undisturbed(func() *Segment {
			tests++
			return &Segment{Disturbed: tests <= c.disturbed}
		})
		if tests != c.tests || (s.Untraced == "") != c.trusted {
			t.Errorf("%+v: %d tests, with the doubt %q", c, tests, s.Untraced)
		}
	}
}
