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

// TestDocumentedChecks loads the examples of the guide and the reference, which must have one for each type.
func TestDocumentedChecks(t *testing.T) {
	text := testenv.Page(t, "docs/healthchecks.md") + testenv.Page(t, "docs/reference/checks.md")
	var types []string
	for _, m := range regexp.MustCompile("(?s)```toml\n\\[service.check\\]\n(.*?)```").FindAllStringSubmatch(text, -1) {
		c := load(t, write(t, "example.toml", strings.Replace(withCheck("", m[1]), "type = \"\"\n", "", 1)), testHost())
		types = append(types, c.Services[0].Checks[0].Type)
	}
	for _, kind := range checkTypes() {
		if !slices.Contains(types, kind) {
			t.Errorf("there is no example of type %s", kind)
		}
	}
	for _, m := range regexp.MustCompile("(?s)```toml\n(\\[\\[service\\]\\]\n.*?)```").FindAllStringSubmatch(text, -1) {
		before, _, _ := strings.Cut(withCheck("", ""), "[[service]]")
		c := load(t, write(t, "example.toml", before+m[1]), testHost())
		types = append(types, c.Services[0].Name)
	}
	if n := strings.Count(text, "```toml"); n != len(types) {
		t.Errorf("%d of %d examples were tested", len(types), n)
	}
}

// TestDocumentedOptions checks that the options in the tables of docs/vrrp.md exist.
func TestDocumentedOptions(t *testing.T) {
	text, err := os.ReadFile("../../../docs/vrrp.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := regexp.MustCompile("(?m)^\\| `([a-z_]+)`").FindAllStringSubmatch(string(text), -1)
	if len(rows) < 5 {
		t.Errorf("found %d options", len(rows))
	}
	for _, row := range rows {
		if headerOf(row[1]) != "[[vrrp]]" {
			t.Errorf("docs/vrrp.md documents %s, which is no key of [[vrrp]]", row[1])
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
		examples := regexp.MustCompile("(?s)```toml\n(.*?)```").FindAllStringSubmatch(string(text), -1)
		if len(examples) == 0 {
			t.Errorf("docs/%s.md has no example", page)
		}
		for _, m := range examples {
			doc := strings.Replace(withCheck("tcp", ""), "[[service]]", m[1]+"\n[[service]]", 1)
			const group = "[[sync_group]]\nname = \"both\"\nmembers = [\"edge\", \"inside\"]\n[sync_group.notify]"
			doc = strings.Replace(doc, "[sync_group.notify]", other+group, 1)
			if strings.HasPrefix(m[1], "[[sync_group]]") {
				doc = strings.Replace(doc, "[[sync_group]]", other+"[[sync_group]]", 1)
			}
			if strings.HasPrefix(m[1], "[[vrrp]]") { // a complete configuration
				doc = m[1]
			}
			load(t, write(t, "example.toml", doc), testHost())
		}
	}
}

// TestREADME loads both files of the README: a pair with an address, and the same with a service.
func TestREADME(t *testing.T) {
	text, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	file := ""
	for services, m := range regexp.MustCompile("(?s)```toml\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		file += m[1] + "\n"
		on := testHost()
		on.Node = "web1"
		c := load(t, write(t, "haldir.toml", file), on)
		if len(c.VRRP) != 1 || len(c.Services) != services || len(c.Warnings) > 0 {
			t.Errorf("%d virtual routers, %d services, want 1 and %d; warnings %q",
				len(c.VRRP), len(c.Services), services, c.Warnings)
			continue
		}
		check := c.VRRP[0].Track[0].Check
		if !c.KnowsServers(c.VRRP[0]) || time.Duration(check.Fall)*check.Every > time.Second {
			t.Errorf("the tracker %v does not notice within a second that the proxy does not answer", c.VRRP[0].Track[0])
		}
	}
	if file == "" {
		t.Error("it has no example")
	}
}

// TestComingFromKeepalived loads the example of docs/keepalived.md, and checks that the keys in the table of keywords
// exist.
func TestComingFromKeepalived(t *testing.T) {
	text, err := os.ReadFile("../../../docs/keepalived.md")
	if err != nil {
		t.Fatal(err)
	}
	example := regexp.MustCompile("(?s)```toml\n(.*?)```").FindStringSubmatch(string(text))
	if example == nil {
		t.Fatal("it has no example")
	}
	c := load(t, write(t, "example.toml", example[1]), testHost())
	if len(c.VRRP) != 1 || len(c.Warnings) != 1 {
		t.Errorf("%d virtual routers, warnings %q, want one of each: the password's", len(c.VRRP), c.Warnings)
	}
	_, table, _ := strings.Cut(testenv.Page(t, "docs/reference/keepalived.md"), "| keepalived | haldir |")
	table, _, _ = strings.Cut(table, "\n\n")
	keys := 0
	for _, row := range regexp.MustCompile(`(?m)^\| .* \| (.*) \|$`).FindAllStringSubmatch(table, -1) {
		for _, key := range regexp.MustCompile("`([a-z_]+)`").FindAllStringSubmatch(row[1], -1) {
			keys++
			if headerOf(key[1]) == "" {
				t.Errorf("there is no key %s", key[1])
			}
		}
	}
	if keys < 30 {
		t.Errorf("found %d keys", keys)
	}
}

const other = `[[vrrp]]
name = "inside"
interface = "eth10"
router_id = 52
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["10.1.0.1/16"]
`
