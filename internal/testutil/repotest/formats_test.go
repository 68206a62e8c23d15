package repotest

import (
	"regexp"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/formats"
)

// stateFileNames match the name of a JSON file, and any name that is passed to statefile.NewFile.
var stateFileNames = []*regexp.Regexp{
	regexp.MustCompile(`"([\w.-]+\.jsonl?)"`),
	regexp.MustCompile(`statefile\.NewFile\[.*\]\([\w.]+, "([^"]+)"`),
}

func TestEveryStateFileIsInTheListOfFields(t *testing.T) {
	listed := make(map[string]bool)
	for _, field := range formats.Listed() {
		listed[field.Format] = true
	}
	for _, f := range tree(t) {
		if f.test || under(f.dir, "internal/lab", "test", "internal/testutil") {
			continue
		}
		for _, pattern := range stateFileNames {
			for _, match := range pattern.FindAllSubmatch(f.source, -1) {
				if name := string(match[1]); !listed[name] {
					t.Errorf("%s: nothing guards the fields of %s. Pass its type to formats.Check", f.name, name)
				}
			}
		}
	}
}
