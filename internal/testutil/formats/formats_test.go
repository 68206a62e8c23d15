package formats

import (
	"reflect"
	"slices"
	"testing"
)

func TestChangedNamesAndTypesAreGone(t *testing.T) {
	type entry struct {
		Kept    bool   `json:"kept,omitempty"`
		Renamed bool   `json:"after"`
		Retyped string `json:"size"`
	}
	listed := []Field{
		{"0.1.0", "a.json", "$[].before bool"},
		{"0.1.0", "a.json", "$[].size int"},
		{"0.1.0", "a.json", "$[].kept bool"},
		{"0.1.0", "other.json", "$ int"},
	}
	gone, added := compare(listed, Types{"a.json": reflect.TypeFor[[]entry]()})
	if want := listed[:2]; !slices.Equal(gone, want) {
		t.Errorf("gone: %v, want %v", gone, want)
	}
	want := []Field{{Unreleased, "a.json", "$[].after bool"}, {Unreleased, "a.json", "$[].size string"}}
	if !slices.Equal(added, want) {
		t.Errorf("added: %v, want %v", added, want)
	}
}
