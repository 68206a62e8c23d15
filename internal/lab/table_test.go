package lab

import "testing"

func TestTableAlignsItsColumns(t *testing.T) {
	got := table([][]string{{"what", "ms"}, {"a crash", "12"}, {"Ä", "3"}})
	want := "  what     ms\n" +
		"  ───────  ──\n" +
		"  a crash  12\n" +
		"  Ä        3\n"
	if got != want {
		t.Errorf("table =\n%s, want\n%s", got, want)
	}
}
