package recorder

import (
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/testutil/formats"
)

// mainStory is recorded at the top of the release's directory, and the others below it.
const mainStory = "main"

// ofEachRelease lists the stories that every release records. They cover what package formats' list of fields doesn't
// describe: the config's digest, the names of checks, the status, and the messages between processes.
var ofEachRelease = []string{mainStory, "drill", "refused"}

// subjects says which fields each of the other stories covers. A field is given as a prefix of its line in package
// formats' list.
var subjects = map[string][]string{
	"handed":     {"policy.json $.routers", "datagram $.routers[].wait"},
	"busy":       {"policy.json $.trackers"},
	"patient":    {"policy.json $.trackers"},
	"many":       {"datagram $.alike"},
	"crash-loop": {"verdict.json"},
	"conntrack":  {"datagram $.conntrack"},
	"failed":     {"failed.json", "health.json"},
	"removed":    {"leaving.json"},
	"members":    {"partner/Members"},
	"paused":     {"policy.json $.routers"},
	"anycast":    {"anycast.json"},
}

// storiesOf returns the stories to record for a release. It also returns the fields that are new in that release and
// that no story covers.
func storiesOf(release string, listed []formats.Field) (names, withoutStory []string) {
	names = slices.Clone(ofEachRelease)
	for _, field := range listed {
		if field.Release != release {
			continue
		}
		line := field.Format + " " + field.Shape
		about := storiesAbout(line)
		names = append(names, about...)
		if len(about) == 0 {
			withoutStory = append(withoutStory, line)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), withoutStory
}

func storiesAbout(line string) (names []string) {
	begins := func(subject string) bool { return strings.HasPrefix(line, subject) }
	for name, list := range subjects {
		if slices.ContainsFunc(list, begins) {
			names = append(names, name)
		}
	}
	return names
}
