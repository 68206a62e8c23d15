package load

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// TestReferenceIsCurrent compares the reference with the descriptions of the keys. With -update it writes the
// reference.
func TestReferenceIsCurrent(t *testing.T) {
	intro, err := os.ReadFile("testdata/reference-intro.md")
	if err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "../../../docs/reference/keys.md", referencePage(string(intro)))
}

func TestReferenceDescribesEachKeyOfTheSchema(t *testing.T) {
	for _, s := range sections() {
		aboutSection := func(c chapter) bool { return c.header == s.header }
		if !slices.ContainsFunc(chapters(), aboutSection) {
			t.Errorf("chapters lacks %s", s.header)
		}
	}
	for _, e := range allEntries() {
		if e.help == "" || e.example() == "" {
			t.Errorf("%s needs help and a sample", e.heading())
		}
	}
}

// The page describes a name once, in its introduction.
func TestReferenceDefinesAName(t *testing.T) {
	intro, err := os.ReadFile("testdata/reference-intro.md")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(string(intro), nameLegal) {
		t.Errorf("the introduction doesn't say that a name has %s", nameLegal)
	}
}

func TestExamplesOfReferenceLoad(t *testing.T) {
	for _, e := range allEntries() {
		text := e.documentWith(e.example())
		if _, err := tryLoadText(t, text, testHost()); err != nil {
			t.Errorf("%s: %v", e.heading(), err)
		}
	}
}

// A file that states a default has the same meaning as one without the key.
func TestDefaultsOfReferenceAreTheRealOnes(t *testing.T) {
	for _, e := range allEntries() {
		if e.preset == "" {
			continue
		}
		if e.name == "by" {
			e.with, _, _ = strings.Cut(e.with, "\n") // only the example needs an interface
		}
		without := loadText(t, e.documentWith(""), testHost())
		stated := loadText(t, e.documentWith(e.preset), testHost())
		if diff := cmp.Diff(canonicalText(without), canonicalText(stated)); diff != "" {
			t.Errorf("%s has a different default (-real +reference):\n%s", e.heading(), diff)
		}
	}
}

const unknownKey = "zzzzzzzzzzzz = 1\n"

// legalKeys returns the keys that the decoder lists in its error for unknownKey.
func legalKeys(t *testing.T, document string) []string {
	t.Helper()
	_, err := tryLoadText(t, document, testHost())
	_, legal, found := strings.Cut(fmt.Sprint(err), "zzzzzzzzzzzz: unknown setting (allowed: ")
	if !found {
		t.Fatalf("error %v for\n%s", err, document)
	}
	legal, _, _ = strings.Cut(legal, ")")
	return strings.Split(legal, ", ")
}

func checkSameKeys(t *testing.T, of string, described, decoded []string) {
	t.Helper()
	want := slices.Sorted(slices.Values(described))
	got := slices.Sorted(slices.Values(decoded))
	got = slices.Compact(got)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s: the decoder knows other keys (-described +decoder):\n%s", of, diff)
	}
}

func TestDecoderKnowsTheKeysOfTheSchema(t *testing.T) {
	for _, s := range sections() {
		doc := s.header + "\n" + unknownKey
		path := strings.Trim(s.header, "[]")
		parent, _, nested := strings.Cut(path, ".")
		if nested && parent != "ipvs" {
			doc = "[[" + parent + "]]\n" + doc
		}
		checkSameKeys(t, s.header, s.names, legalKeys(t, doc))
	}
}

func TestReferenceHasTheKeysOfEachCheck(t *testing.T) {
	for _, kind := range checkTypes() {
		entries := slicesx.Filter(allEntries(), func(e entry) bool {
			return slices.Contains(e.checkTypes(), kind)
		})
		described := slicesx.Map(entries, func(e entry) string { return e.name })
		decoded := legalKeys(t, withCheck(kind, unknownKey))
		checkSameKeys(t, kind, described, decoded)
	}
	types := checkTypes()
	slices.Sort(types)
	if diff := cmp.Diff(healthcheck.Types(), types); diff != "" {
		t.Errorf("other types can be checked (-healthcheck +config):\n%s", diff)
	}
}

func TestReferenceHasTheKeysOfEachTracker(t *testing.T) {
	var described, decoded []string
	for _, e := range allEntries() {
		if e.header != trackHeader {
			continue
		}
		described = append(described, e.name)
		if slices.Contains(trackSubjects(), e.name) {
			lines := e.lines(e.example())
			text := e.document(append(lines, unknownKey))
			decoded = append(decoded, legalKeys(t, text)...)
		}
	}
	decoded = append(decoded, trackSubjects()...)
	checkSameKeys(t, trackHeader, described, decoded)
}

// documentWith returns a valid configuration in which the key has this value. An empty value omits the key.
func (e entry) documentWith(value string) string { return e.document(e.lines(value)) }

// document returns a valid configuration that has these lines in the table of the entry.
func (e entry) document(lines []string) string {
	text := insideRouter
	for _, header := range e.neededTables() {
		all := slices.Concat(e.requiredLines(header), e.supportingLines(header))
		if header == vrrpKeys.header {
			all = append(all, "priority = { lvs1 = 150, lvs2 = 100 }")
		}
		if header == e.header {
			all = append(all, lines...)
		}
		body := strings.Join(lastLineOfEachKey(all), "\n")
		text += header + "\n" + body + "\n"
	}
	return strings.ReplaceAll(text, `interface = "eth1"`, `interface = "eth10"`) // the second interface of testHost
}

// supportingLines returns the lines that a table needs so that the example of the entry is valid.
func (e entry) supportingLines(header string) []string {
	needs := map[string][]string{
		vrrpKeys.header:          {`addresses = ["192.0.2.100/24"]`},
		serviceKeys.header:       {`listen = ["192.0.2.100:80"]`, `real = [{ address = "192.0.2.21", weight = 9 }]`},
		anycastNotifyKeys.header: {`any = ["/bin/true"]`},
		vrrpNotifyKeys.header:    {`stop = ["/bin/true"]`},
		groupNotifyKeys.header:   {`stop = ["/bin/true"]`},
		serviceNotifyKeys.header: {`real_up = ["/bin/true"]`},
	}
	switch {
	case e.header == realKeys.header:
		needs[serviceKeys.header] = needs[serviceKeys.header][:1] // without the key real
	case e.header == tunnelKeys.header:
		needs[serviceKeys.header] = append(needs[serviceKeys.header], `forward = "tun"`)
	case e.name == "listen" && e.header == serviceKeys.header:
		needs[vrrpKeys.header] = nil // both families
		needs[serviceKeys.header] = []string{`real = [{ address = "192.0.2.21" }, { address = "2001:db8::21" }]`}
	case e.name == "persistence_prefix":
		needs[vrrpKeys.header] = nil
		needs[serviceKeys.header] = []string{`listen = ["[2001:db8::100]:80"]`, `real = [{ address = "2001:db8::21" }]`}
	}
	return needs[header]
}

// neededTables returns the headers of a virtual router, a service, the entry's parent table and its own, each once.
func (e entry) neededTables() []string {
	headers := []string{vrrpKeys.header, serviceKeys.header}
	path := strings.Trim(e.header, "[]")
	parent, _, _ := strings.Cut(path, ".")
	parentHeader := "[[" + parent + "]]"
	isParent := func(s *section) bool { return s.header == parentHeader }
	hasParent := slices.ContainsFunc(sections(), isParent)
	if hasParent && !slices.Contains(headers, parentHeader) {
		headers = append(headers, parentHeader)
	}
	if !slices.Contains(headers, e.header) {
		headers = append(headers, e.header)
	}
	return headers
}

// requiredLines returns the mandatory keys of a table with their samples.
func (e entry) requiredLines(header string) (lines []string) {
	for _, r := range allEntries() {
		isRequired := r.header == header && r.traits.has(mandatory)
		ofOtherChapter := header == e.header && r.chapter.title != e.chapter.title
		if isRequired && !ofOtherChapter {
			lines = append(lines, r.name+" = "+r.sample)
		}
	}
	return lines
}

// lastLineOfEachKey lets later lines replace earlier ones with the same key. The result is sorted.
func lastLineOfEachKey(lines []string) []string {
	last := map[string]string{}
	for _, line := range lines {
		name, _, _ := strings.Cut(line, " ")
		last[name] = line
	}
	return slices.Sorted(maps.Values(last))
}

// The installed file is valid, but makes no machine a node until it is edited.
func TestInstalledFile(t *testing.T) {
	const installed = "../../../etc/haldir.toml"
	c := load(t, installed, testHost())
	if len(c.Warnings) > 0 || len(c.VRRP) != 1 {
		t.Errorf("%d virtual routers, warnings %v", len(c.VRRP), c.Warnings)
	}
	on := testHost()
	on.Node = "debian"
	if _, err := Files(installed, on); err == nil || !strings.Contains(err.Error(), "debian") {
		t.Errorf("a machine with another name gets the error %v", err)
	}
	text, err := os.ReadFile(installed)
	if err != nil {
		t.Fatal(err)
	}
	disabledLine := regexp.MustCompile(`(?m)^#(\S)`)
	enabled := disabledLine.ReplaceAllString(string(text), "$1")
	c = loadText(t, enabled, testHost())
	if len(c.Warnings) > 0 {
		t.Errorf("with its disabled lines: warnings %v", c.Warnings)
	}
	if len(c.Services) != 1 || len(c.VRRP[0].Track) != 3 {
		t.Errorf("with its disabled lines: %d services, trackers %v", len(c.Services), c.VRRP[0].Track)
	}
	if v := c.VRRP[0]; v.Linger == 0 || v.Preempt || !v.KeepIfAllDown {
		t.Errorf("with its disabled lines, it lacks a setting of the quick start: %+v", v)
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
		first := "lvs1"
		firstNode := regexp.MustCompile(`priority = \{ (\w+)`)
		named := firstNode.FindStringSubmatch(string(text))
		if named != nil {
			first = named[1]
		}
		c := load(t, file, Options{Node: first})
		if len(c.Warnings) > 0 {
			t.Errorf("%s: warnings: %v", file, c.Warnings)
		}
		forward, _, _ := strings.Cut(filepath.Base(file), "-")
		for _, s := range c.Services {
			if string(s.Forward) != forward {
				t.Errorf("%s: service %s has forward %q", file, s.Name, s.Forward)
			}
		}
	}
}
