package load

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
)

const reference = "../../../etc/haldir.toml"

// TestReference loads the reference file, and checks that the defaults in it are the real ones.
func TestReference(t *testing.T) {
	c := load(t, reference, testHost())
	if len(c.Warnings) > 0 {
		t.Errorf("warnings: %v", c.Warnings)
	}
	text, err := os.ReadFile(reference)
	if err != nil {
		t.Fatal(err)
	}
	defaults := regexp.MustCompile(`(?m)^#([a-z_]+ = )`)
	if n := len(defaults.FindAll(text, -1)); n < 15 {
		t.Errorf("the reference shows %d defaults", n)
	}
	stated := load(t, write(t, "stated.toml", defaults.ReplaceAllString(string(text), "$1")), testHost())
	if diff := cmp.Diff(canonicalText(c), canonicalText(stated)); diff != "" {
		t.Errorf("a default in the reference is another (-default +reference):\n%s", diff)
	}
}

// TestReferenceComplete checks that the reference file documents each key of the schema, and that the decoder knows
// exactly the same keys.
func TestReferenceComplete(t *testing.T) {
	text, err := os.ReadFile(reference)
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string][]string{}
	header := ""
	headers, keys := regexp.MustCompile(`^(?:# )?(\[.*\])$`), regexp.MustCompile(`^#? ?([a-z_]+) = `)
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if m := headers.FindStringSubmatch(line); m != nil {
			header = m[1]
		} else if m := keys.FindStringSubmatch(line); m != nil {
			documented[header] = append(documented[header], m[1])
		}
	}
	for _, s := range sections() {
		for _, k := range s.keys {
			if k.preset == "" && k.sample == "" {
				continue // a table, or see TestReferenceChecks
			}
			if !slices.Contains(documented[s.header], k.name) {
				t.Errorf("the reference does not document %s of %s", k.name, s.header)
			}
		}
	}

	// The decoder lists the valid keys in the error for an unknown one.
	for _, s := range sections() {
		table := strings.Trim(s.header, "[]")
		unknown := "zzzzzzzzzzzz = 1\n"
		doc := s.header + "\n" + unknown
		if parent, _, ok := strings.Cut(table, "."); ok && parent != "ipvs" {
			doc = "[[" + parent + "]]\n" + doc
		}
		_, err := Files(write(t, "a.toml", doc), testHost())
		if err == nil {
			t.Fatalf("an unknown key in %s is accepted", s.header)
		}
		_, legal, _ := strings.Cut(err.Error(), "zzzzzzzzzzzz: unknown key (legal: ")
		legal, _, _ = strings.Cut(legal, ")")
		got, want := strings.Split(legal, ", "), slices.Clone(s.names)
		slices.Sort(got)
		slices.Sort(want)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s: the decoder knows other keys (-listed +decoder):\n%s", s.header, diff)
		}
	}
}

// TestReferenceChecks loads the reference file's example of each type of check. It must have all keys that the decoder
// accepts for the type.
func TestReferenceChecks(t *testing.T) {
	text, err := os.ReadFile(reference)
	if err != nil {
		t.Fatal(err)
	}
	shown := regexp.MustCompile(`(?m)^# ([a-z_]+ = )`)
	for _, k := range checkKinds() {
		t.Run(k.name, func(t *testing.T) {
			_, block, found := strings.Cut(string(text), "\n# type = \""+k.name+"\"\n")
			if !found {
				t.Fatal("the reference does not show this type")
			}
			block, _, _ = strings.Cut(block, "\n\n")
			for _, key := range k.keys {
				if !regexp.MustCompile(`\b` + key + `\b`).MatchString(block) {
					t.Errorf("the reference does not document %s", key)
				}
			}
			load(t, write(t, "check.toml", withCheck(k.name, shown.ReplaceAllString(block, "$1"))), testHost())

			_, err := Files(write(t, "unknown.toml", withCheck(k.name, "zzzzzzzzzzzz = 1")), testHost())
			_, legal, _ := strings.Cut(fmt.Sprint(err), "zzzzzzzzzzzz: unknown key (legal: ")
			legal, _, _ = strings.Cut(legal, ")")
			got, want := strings.Split(legal, ", "), append(commonCheckKeys(), k.keys...)
			if !k.portless {
				want = append(want, "port")
			}
			if k.passable() {
				want = append(want, "via")
			}
			if slices.Contains(healthcheck.SourcedTypes(), k.name) {
				want = append(want, "source")
			}
			if slices.Contains(healthcheck.ResettingTypes(), k.name) {
				want = append(want, "reset_connections")
			}
			slices.Sort(got)
			slices.Sort(want)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("the decoder knows other keys (-listed +decoder):\n%s", diff)
			}
		})
	}
	if diff := cmp.Diff(healthcheck.Types(), slices.Sorted(slices.Values(checkTypes()))); diff != "" {
		t.Errorf("other types can be checked (-healthcheck +config):\n%s", diff)
	}
}

// withCheck returns a configuration with a check of this type.
func withCheck(kind, keys string) string {
	return `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24"]
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
real = [{ address = "192.0.2.11" }]
[service.check]
type = "` + kind + "\"\n" + keys + "\n"
}

func TestExamples(t *testing.T) {
	files, err := filepath.Glob("../../../etc/examples/*.toml")
	if err != nil || len(files) < 3 {
		t.Fatalf("found %d files, error %v", len(files), err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		first := regexp.MustCompile(`priority = \{ (\w+)`).FindStringSubmatch(string(text))[1]
		c := load(t, file, Options{Node: first})
		if len(c.Warnings) > 0 {
			t.Errorf("%s: warnings: %v", file, c.Warnings)
		}
		forward, _, _ := strings.Cut(filepath.Base(file), "-")
		for _, s := range c.Services {
			if s.Forward != forward {
				t.Errorf("%s: service %s has forward %q", file, s.Name, s.Forward)
			}
		}
	}
}

// TestReferenceTrack loads the trackers of the reference file, which must have every kind and every key.
func TestReferenceTrack(t *testing.T) {
	text, err := os.ReadFile(reference)
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(text), "\n# track = [\n")
	block, _, found := strings.Cut(block, "\n# ]\n")
	if !found {
		t.Fatal("the reference shows no trackers")
	}
	list := "track = [\n" + regexp.MustCompile("(?m)^# ").ReplaceAllString(block, "") + "\n]\n"
	c := load(t, write(t, "track.toml", strings.Replace(withCheck("tcp", ""), "[[service]]", list+"[[service]]", 1)), testHost())
	kinds := map[string]bool{}
	for _, tracker := range c.VRRP[0].Track {
		kinds[tracker.Kind] = true
	}
	for _, kind := range []string{config.TrackInterface, config.TrackScript, config.TrackFile, config.TrackNumber, config.TrackProcess, config.TrackARP, config.TrackService} {
		if !kinds[kind] {
			t.Errorf("the reference shows no tracker of kind %s", kind)
		}
	}
	for _, key := range []string{"weight", "down_delay", "up_delay", "script", "every", "timeout", "fall", "rise", "user",
		"up_when", "number", "process", "arguments", "at_least", "gateway", "by", "service", "below", "leader"} {
		if !regexp.MustCompile(`\b` + key + `\b`).MatchString(block) {
			t.Errorf("the reference does not show %s", key)
		}
	}
}

// TestReferenceText checks that the reference file describes each key in the words of the schema. With -update it writes
// these descriptions.
func TestReferenceText(t *testing.T) {
	text, err := os.ReadFile(reference)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, reference, describeKeys(string(text)))
}

// describeKeys rewrites the comment above each key of a file.
func describeKeys(text string) string {
	headers, keys := regexp.MustCompile(`^(?:# )?(\[.*\])$`), regexp.MustCompile(`^#? ?([a-z_0-9]+) = `)
	var out []string
	var at *section
	comment := 0 // first line of the comment above this line
	described := map[*key]bool{}
	for line := range strings.SplitSeq(text, "\n") {
		if m := headers.FindStringSubmatch(line); m != nil {
			at = nil
			for _, s := range sections() {
				if s.header == m[1] {
					at = s
				}
			}
		} else if m := keys.FindStringSubmatch(line); m == nil {
			if line == "" || !strings.HasPrefix(line, "# ") {
				comment = len(out) + 1
			}
			out = append(out, line)
			continue
		} else if at != nil {
			if k := at.find(m[1]); k != nil && k.help != "" {
				if out = out[:comment]; !described[k] {
					out = append(out, wrapped(k.describe())...)
				}
				described[k] = true
			}
		}
		out = append(out, line)
		comment = len(out)
	}
	return strings.Join(out, "\n")
}

// describe returns the comment of a key in the reference.
func (k *key) describe() string {
	text := k.help
	switch k.kind.(type) {
	case special, boolean, group:
	case oneOf, either:
		text += " One of " + k.kind.legal() + "."
	default:
		legal := k.kind.legal()
		text += " " + strings.ToUpper(legal[:1]) + legal[1:] + "."
	}
	switch {
	case k.traits&must != 0:
		text += " Required."
	case k.preset == "" && !strings.Contains(strings.ToLower(text), "default"):
		text += " Default: none."
	}
	return text
}

func wrapped(text string) []string {
	lines := []string{"#"}
	for _, word := range strings.Fields(text) {
		if last := len(lines) - 1; len(lines[last])+len(word) < 88 {
			lines[last] += " " + word
		} else {
			lines = append(lines, "# "+word)
		}
	}
	return lines
}
