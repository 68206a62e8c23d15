package facts

import "testing"

func TestFirewallThatChangesDuringATestIsTestedAgain(t *testing.T) {
	cases := []struct {
		disturbed   int // the number of tests during which the firewall changes
		wantTests   int
		wantTrusted bool
	}{
		{disturbed: 0, wantTests: 1, wantTrusted: true},
		{disturbed: 1, wantTests: 2, wantTrusted: true},
		{disturbed: 2, wantTests: 2, wantTrusted: false},
	}
	for _, c := range cases {
		tests := 0
		s := repeatIfDisturbed(func() *Segment {
			tests++
			return &Segment{Disturbed: tests <= c.disturbed}
		})
		trusted := s.Untraced == ""
		if tests != c.wantTests || trusted != c.wantTrusted {
			t.Errorf("%+v: %d tests, with the doubt %q", c, tests, s.Untraced)
		}
	}
}
