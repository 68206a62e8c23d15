package recorder

import (
	"maps"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/testutil/formats"
)

// mainStory is recorded at the top of the release's directory, and the others below it.
const mainStory = "main"

// general lists the stories that cover what package formats' list of fields doesn't describe: the config's digest, the
// names of checks, the status, and the messages between processes.
var general = []string{mainStory, "drill", "refused"}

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
	"lost-route": {
		"policy.json $.routers", "datagram $.routers[].routes", "datagram $.routers[].no_routes",
		"datagram $.routers[].vanished_routes",
	},
	"missing-port": {"verdict.json $.silent", "datagram $.routers[].needed", "datagram $.routers[].missing"},
	"serving":      {"datagram $.routers[].unloaded", "datagram $.routers[].follows", "events.jsonl $.name"},
}

// storiesOf returns the stories to record for a release. That's all of them, because the tests only read the last
// release's messages. It also returns the fields that are new in that release and that no story covers.
func storiesOf(release string, listed []formats.Field) (names, withoutStory []string) {
	for _, field := range listed {
		line := field.Format + " " + field.Shape
		if field.Release == release && !hasStory(line) {
			withoutStory = append(withoutStory, line)
		}
	}
	names = slices.AppendSeq(slices.Clone(general), maps.Keys(subjects))
	slices.Sort(names)
	return names, withoutStory
}

// hasStory reports whether a story covers a line of package formats' list.
func hasStory(line string) bool {
	begins := func(subject string) bool { return strings.HasPrefix(line, subject) }
	for _, list := range subjects {
		if slices.ContainsFunc(list, begins) {
			return true
		}
	}
	return false
}
