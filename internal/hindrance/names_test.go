package hindrance

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestNamesSurviveJSON(t *testing.T) {
	long := strings.Repeat("x", 2*maxName)
	sent := Of(Tracker, "a and b", "", "two\nlines", long)
	data, err := json.Marshal(sent)
	if err != nil {
		t.Fatal(err)
	}
	var got Hindrance
	if err := json.Unmarshal(data, &got); err != nil || got != sent {
		t.Errorf("%s was read as %#v, error %v", data, got, err)
	}
	names := got.Subjects
	if len(names.All()) != 3 || names.Has("a") {
		t.Errorf("the names are %q, want three whole ones", names.All())
	}
	if !names.Has(long) || !names.Has("two\nlines") {
		t.Errorf("the names are %q, want the long one and that with two lines", names.All())
	}
}

func TestWithinKeepsWholeNames(t *testing.T) {
	tests := map[int]Names{
		0:  NamesOf("one"),
		8:  NamesOf("one", "two"),
		99: NamesOf("one", "two", "three"),
	}
	all := NamesOf("one", "two", "three")
	for bytes, want := range tests {
		if got := all.Within(bytes); got != want {
			t.Errorf("within %d bytes: %q, want %q", bytes, got.All(), want.All())
		}
	}
}
