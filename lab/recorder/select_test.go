package recorder

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/formats"
)

func TestOnlyStoriesWithNewFieldsAreRepeated(t *testing.T) {
	names, withoutStory := storiesOf("2.0.0", []formats.Field{
		{Release: "1.0.0", Format: "failed.json", Shape: "$[].old int"},
		{Release: "2.0.0", Format: "leaving.json", Shape: "$[].new int"},
		{Release: "2.0.0", Format: "new.json", Shape: "$ int"},
	})
	if want := []string{"drill", "main", "refused", "removed"}; !slices.Equal(names, want) {
		t.Errorf("the stories are %v, want %v", names, want)
	}
	if want := []string{"new.json $ int"}; !slices.Equal(withoutStory, want) {
		t.Errorf("without a story: %q, want %q", withoutStory, want)
	}
}

func TestSubjectsAreInTheListOfFields(t *testing.T) {
	for story, list := range subjects {
		for _, subject := range list {
			matches := func(f formats.Field) bool { return strings.HasPrefix(f.Format+" "+f.Shape, subject) }
			if !slices.ContainsFunc(formats.Listed(), matches) {
				t.Errorf("%s: no line begins with %q", story, subject)
			}
		}
	}
}
