package clientwatch

import "testing"

func TestGuessNeverOverridesAnExemptionFromTheRealInterface(t *testing.T) {
	const guess, real = true, false
	var e exemptions[string]
	for i, step := range []struct{ isGuess, decided, want bool }{
		{guess, true, true},
		{guess, false, false},
		{real, true, true},
		{guess, false, true},
		{real, false, false},
		{guess, true, false},
	} {
		e.decide(map[string]bool{"web": step.decided}, func(string) bool { return step.isGuess })
		if e.all["web"] != step.want {
			t.Fatalf("after step %d, the exemption is %v", i, e.all["web"])
		}
	}
}
