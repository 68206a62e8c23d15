package load

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// These patterns match examples in a page. The first group is the text to load.
var (
	anyExample     = regexp.MustCompile("(?s)```toml\n(.*?)```")
	checkExample   = regexp.MustCompile("(?s)```toml\n\\[service.check\\]\n(.*?)```")
	serviceExample = regexp.MustCompile("(?s)```toml\n(\\[\\[service\\]\\]\n.*?)```")
)

// captures returns the first group of each match.
func captures(pattern *regexp.Regexp, text string) (all []string) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	return all
}

// TestDocumentedChecks loads the examples of the guide and the reference, which must have one for each type.
func TestDocumentedChecks(t *testing.T) {
	text := testenv.Page(t, "docs/healthchecks.md") + testenv.Page(t, "docs/reference/checks.md")
	var types []string
	for _, example := range captures(checkExample, text) {
		file := withCheck("", example)
		file = strings.Replace(file, "type = \"\"\n", "", 1) // the example decides the type
		c := loadText(t, file, testHost())
		types = append(types, c.Services[0].Checks[0].Type)
	}
	for _, kind := range checkTypes() {
		if !slices.Contains(types, kind) {
			t.Errorf("there is no example of type %s", kind)
		}
	}
	for _, example := range captures(serviceExample, text) {
		before, _, _ := strings.Cut(withCheck("", ""), "[[service]]")
		c := loadText(t, before+example, testHost())
		types = append(types, c.Services[0].Name)
	}
	if n := strings.Count(text, "```toml"); n != len(types) {
		t.Errorf("%d of %d examples were tested", len(types), n)
	}
}

// TestDocumentedStandby loads the recipe for one server at a time.
func TestDocumentedStandby(t *testing.T) {
	_, section, _ := strings.Cut(testenv.Page(t, "docs/ipvs.md"), "## One server at a time")
	c := loadText(t, minimal+captures(serviceExample, section)[0], testHost())
	s := c.Services[0]
	if len(s.Real) != 1 || !s.Pool.Derived.CutsSorry || len(c.Warnings) > 0 {
		t.Errorf("the service is %+v, with the warnings %v", s, c.Warnings)
	}
}

// TestDocumentedOptions checks that the options in the tables of docs/reference/vrrp.md exist.
func TestDocumentedOptions(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/vrrp.md")
	if err != nil {
		t.Fatal(err)
	}
	keyInFirstColumn := regexp.MustCompile("(?m)^\\| `([a-z_]+)`")
	options := captures(keyInFirstColumn, string(text))
	if len(options) < 5 {
		t.Errorf("found %d options", len(options))
	}
	for _, option := range options {
		if headerOf(option) != "[[vrrp]]" {
			t.Errorf("docs/reference/vrrp.md documents %s, which is no key of [[vrrp]]", option)
		}
	}
}

// TestDocumentedTrackingAndNotifications loads the examples of both pages.
func TestDocumentedTrackingAndNotifications(t *testing.T) {
	for _, page := range []string{"tracking", "notify"} {
		text, err := os.ReadFile("../../../docs/" + page + ".md")
		if err != nil {
			t.Fatal(err)
		}
		examples := captures(anyExample, string(text))
		if len(examples) == 0 {
			t.Errorf("docs/%s.md has no example", page)
		}
		for _, example := range examples {
			doc := withCheck("tcp", "")
			doc = strings.Replace(doc, "[[service]]", example+"\n[[service]]", 1)
			const group = "[[sync_group]]\nname = \"both\"\nmembers = [\"edge\", \"inside\"]\n[sync_group.notify]"
			doc = strings.Replace(doc, "[sync_group.notify]", insideRouter+group, 1)
			if strings.HasPrefix(example, "[[sync_group]]") {
				doc = strings.Replace(doc, "[[sync_group]]", insideRouter+"[[sync_group]]", 1)
			}
			if strings.HasPrefix(example, "[[vrrp]]") { // a complete configuration
				doc = example
			}
			loadText(t, doc, testHost())
		}
	}
}

// TestREADME loads the quick start's config, and the one that the README's command for LVS writes.
func TestREADME(t *testing.T) {
	on := testHost()
	on.Node = "web1"
	examples := captures(anyExample, testenv.Page(t, "README.md"))
	if len(examples) != 1 {
		t.Fatalf("the README has %d configs, want 1", len(examples))
	}
	balancing := testenv.InitConfig(t, strings.TrimSpace(testenv.Commands(t, "README.md", "--real")))
	for services, text := range []string{examples[0], balancing} {
		c := loadText(t, text, on)
		if len(c.VRRP) != 1 || len(c.Services) != services {
			t.Fatalf("%d virtual routers, %d services, want 1 and %d", len(c.VRRP), len(c.Services), services)
		}
		if len(c.Warnings) > 0 {
			t.Errorf("warnings %q", c.Warnings)
		}
	}
	c := loadText(t, examples[0], on)
	tracker := c.VRRP[0].Track[1] // the port check
	timeToNotice := tracker.Check.Every + time.Duration(tracker.Check.Fall-1)*tracker.Check.EveryDoubt
	if !c.KnowsServers(c.VRRP[0]) || timeToNotice > time.Second {
		t.Errorf("the tracker %v does not notice within a second that the proxy does not answer", tracker)
	}
}

// TestComingFromKeepalived loads the example of docs/keepalived.md, and checks that the keys in the table of keywords
// exist.
func TestComingFromKeepalived(t *testing.T) {
	text, err := os.ReadFile("../../../docs/keepalived.md")
	if err != nil {
		t.Fatal(err)
	}
	examples := captures(anyExample, string(text))
	if len(examples) == 0 {
		t.Fatal("it has no example")
	}
	c := loadText(t, examples[0], testHost())
	if len(c.VRRP) != 1 || len(c.Warnings) != 1 {
		t.Errorf("%d virtual routers, warnings %q, want one of each: the password's", len(c.VRRP), c.Warnings)
	}
	reference := testenv.Page(t, "docs/reference/keepalived.md")
	_, table, _ := strings.Cut(reference, "| keepalived | haldir |")
	table, _, _ = strings.Cut(table, "\n\n")
	lastColumn := regexp.MustCompile(`(?m)^\| .* \| (.*) \|$`)
	quotedKey := regexp.MustCompile("`([a-z_]+)`")
	keys := 0
	for _, cell := range captures(lastColumn, table) {
		for _, key := range captures(quotedKey, cell) {
			keys++
			if headerOf(key) == "" {
				t.Errorf("there is no key %s", key)
			}
		}
	}
	if keys < 30 {
		t.Errorf("found %d keys", keys)
	}
}

// withoutSettings removes the settings that a piece of a page names in backticks. The config must have each of them.
func withoutSettings(t *testing.T, file, instruction string) string {
	t.Helper()
	names := captures(regexp.MustCompile("`([a-z_]+)`"), instruction)
	if len(names) == 0 {
		t.Fatalf("%q names no setting", instruction)
	}
	for _, name := range names {
		const value = ` *=.*\n(?:[ \]].*\n)*` // including the remaining lines of a list
		setting := regexp.MustCompile(`(?m)^` + name + value)
		if !setting.MatchString(file) {
			t.Fatalf("the page says to remove %s, but the config doesn't have it:\n%s", name, file)
		}
		file = setting.ReplaceAllString(file, "")
	}
	return file
}

// removals returns each instruction of the form "remove `a` and `b`" in a text.
func removals(text string) []string {
	return regexp.MustCompile("remove `[a-z_]+` and `[a-z_]+`").FindAllString(text, -1)
}

// TestSettingsAfterAnImport applies the two rounds of changes in docs/keepalived.md to its imported config.
func TestSettingsAfterAnImport(t *testing.T) {
	page := testenv.Page(t, "docs/keepalived.md")
	_, section, _ := strings.Cut(page, "\n## Settings to add afterward\n")
	section, _, _ = strings.Cut(section, "\n## ")
	additions, remove := captures(anyExample, section), removals(section)
	if len(additions) != 1 || len(remove) != 1 {
		t.Fatalf("found %d examples and %d removals, want one of each", len(additions), len(remove))
	}
	imported := captures(anyExample, page)[0]

	file := withoutSettings(t, imported, regexp.MustCompile("replace the `\\w+` line").FindString(section)) + additions[0]
	c := loadText(t, file, testHost())
	if v := c.VRRP[0]; v.Linger == 0 || v.Preempt || !c.KeepsIfAllDown(v) || !c.KnowsServers(v) {
		t.Errorf("a setting from the quick start is missing in:\n%s", file)
	}

	file = withoutSettings(t, file, remove[0])
	c = loadText(t, file, testHost())
	if v := c.VRRP[0]; v.Interval != 100*time.Millisecond || v.MaxPause == 0 || len(c.Warnings) > 0 {
		t.Errorf("interval is %v and max_pause %v, with the warnings %q", v.Interval, v.MaxPause, c.Warnings)
	}
}

// TestUnitsOnTopOfTheQuickStart applies the instructions in docs/units.md to the README's config. The config must be
// valid after each of them, because only the first applies to every reader.
func TestUnitsOnTopOfTheQuickStart(t *testing.T) {
	page := testenv.Page(t, "docs/units.md")
	on := testHost()
	on.Node = "web1"
	file := captures(anyExample, testenv.Page(t, "README.md"))[0] + captures(anyExample, page)[0]
	expectValid := func() {
		t.Helper()
		if c := loadText(t, file, on); len(c.VRRP[0].Units) == 0 || len(c.Warnings) > 0 {
			t.Errorf("units %q, warnings %q in:\n%s", c.VRRP[0].Units, c.Warnings, file)
		}
	}
	for _, instruction := range removals(page) {
		file = withoutSettings(t, file, instruction)
		expectValid()
	}
}

// TestComingFromPacemaker loads the example in that section of docs/scripts.md.
func TestComingFromPacemaker(t *testing.T) {
	_, section, _ := strings.Cut(testenv.Page(t, "docs/scripts.md"), "\n## Coming from Pacemaker\n")
	examples := captures(anyExample, section)
	if len(examples) != 1 {
		t.Fatalf("found %d examples, want 1", len(examples))
	}
	on := testHost()
	on.Node = "mail1"
	c := loadText(t, examples[0], on)
	if v := c.VRRP[0]; len(v.Routes) != 1 || len(v.Units) != 1 || len(c.Warnings) > 0 {
		t.Errorf("routes %v, units %q, warnings %q", v.Routes, v.Units, c.Warnings)
	}
}

const insideRouter = `[[vrrp]]
name = "inside"
interface = "eth10"
router_id = 52
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["10.1.0.1/16"]
`
