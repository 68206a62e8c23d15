package keepalived

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"pgregory.net/rapid"
)

// listEntry is a line of a list in keepalived.conf. It contains %d, which makes each entry of a list unique.
type listEntry struct {
	line   string
	reason string // part of the reason why haldir refuses it; empty if it's valid
}

// lists has valid and invalid entries for each kind of list.
var lists = []struct {
	keyword string
	entries []listEntry
}{
	{"virtual_routes", []listEntry{
		{line: "198.51.100.%d/32 via 192.0.2.254"},
		{line: "198.51.100.%d/32 dev eth0 table 7"},
		{line: "198.51.100.%d/32 dev eth0 onlink", reason: "onlink"},
		{line: "198.51.100.%d/32 dev eth0 metric many", reason: "metric"},
	}},
	{"virtual_rules", []listEntry{
		{line: "from 198.51.100.%d/32 table 7 priority 100"},
		{line: "from 198.51.100.%d/32 table 7 priority 100 fwmark red", reason: "fwmark"},
		{line: "from 198.51.100.%d/32 table 7 priority first", reason: "priority"},
	}},
	{"virtual_ipaddress", []listEntry{
		{line: "198.51.100.%d/32"},
		{line: "224.0.0.%d/32", reason: "no host"},
		{line: "198.51.100.%d/32 scope galaxy", reason: "scope"},
	}},
}

// importList imports an instance that has a list with these lines.
func importList(t rapid.TB, keyword string, lines []string) *Result {
	list := keyword + " {\n" + joinLines(lines...) + "}"
	file := &fstest.MapFile{Data: []byte(withLines(instance, list))}
	result, err := Import(fstest.MapFS{"a": file, "b": file}, filesOfPair)
	if err != nil {
		t.Fatalf("%v, for\n%s", err, list)
	}
	return result
}

func TestOnlyTheInvalidEntriesOfAListAreDropped(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		list := rapid.SampledFrom(lists).Draw(t, "list")
		entries := rapid.SliceOfN(rapid.SampledFrom(list.entries), 1, 30).Draw(t, "entries")
		var lines, addresses []string
		for i, entry := range entries {
			line := fmt.Sprintf(entry.line, i+101)
			lines = append(lines, line)
			addresses = append(addresses, fmt.Sprintf(".%d", i+101))
		}

		result := importList(t, list.keyword, lines)

		settings := comments().ReplaceAllString(result.Text, "")
		for i, entry := range entries {
			if kept := strings.Contains(settings, addresses[i]); kept != (entry.reason == "") {
				t.Fatalf("%q is kept: %v\n%s", lines[i], kept, result.Text)
			}
			var reasons []string
			for _, note := range result.Notes {
				isAbout := func(about string) bool { return strings.Contains(about, addresses[i]) }
				if slices.ContainsFunc(note.About, isAbout) {
					reasons = append(reasons, note.Text)
				}
			}
			switch {
			case entry.reason == "" && len(reasons) > 0:
				t.Fatalf("the valid %q is reported: %q", lines[i], reasons)
			case entry.reason != "" && (len(reasons) != 1 || !strings.Contains(reasons[0], entry.reason)):
				t.Fatalf("%q is reported with %q, want one reason about %q", lines[i], reasons, entry.reason)
			}
		}
	})
}

func TestAValidEntrySurvivesThousandsOfInvalidOnes(t *testing.T) {
	var lines []string
	for i := range 3000 {
		lines = append(lines, fmt.Sprintf("10.%d.%d.0/24 dev eth0 onlink", i/256, i%256))
	}
	result := importList(t, "virtual_routes", append(lines, "default via 192.0.2.254"))
	if !strings.Contains(result.Text, `routes = ["default via 192.0.2.254"]`) {
		t.Errorf("the default route is missing, or isn't the only one:\n%.1000s", result.Text)
	}
}
