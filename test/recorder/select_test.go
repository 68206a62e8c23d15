package recorder

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/formats"
)

func TestEveryStoryIsRecordedAndUncoveredFieldsAreReported(t *testing.T) {
	names, withoutStory := storiesOf("2.0.0", []formats.Field{
		{Release: "1.0.0", Format: "old.json", Shape: "$ int"},
		{Release: "2.0.0", Format: "leaving.json", Shape: "$[].new int"},
		{Release: "2.0.0", Format: "new.json", Shape: "$ int"},
	})
	for _, story := range []string{mainStory, "removed", "members"} {
		if !slices.Contains(names, story) {
			t.Errorf("the stories are %v, want %s among them", names, story)
		}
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
