package phrase

import "testing"

func TestCutRemedyUndoesRemedy(t *testing.T) {
	for _, step := range []string{"", "start it", "accept VRRP (IP protocol 112) there", "stay below 90 %"} {
		text := "port 80 (web) is closed" + Remedy(step) + ": refused (twice)"
		problem, got := CutRemedy(text)
		if problem != "port 80 (web) is closed: refused (twice)" || got != step {
			t.Errorf("CutRemedy(%q) = %q, %q", text, problem, got)
		}
	}
}

func TestRemedyKeepsItsFormat(t *testing.T) {
	if got, want := Remedyf("open port %d", 80), " (remedy: open port 80)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
