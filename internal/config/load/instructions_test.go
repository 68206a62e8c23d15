package load

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Some settings depend on others. So wherever the manual says to remove settings that the
// quick start has, removing exactly those must leave a valid config.
func TestRemovingSettingsFromTheQuickStart(t *testing.T) {
	quickStart := captures(anyExample, testenv.Page(t, "README.md"))[0]
	instruction := regexp.MustCompile("(?i)\\b(?:remove|leave out|drop|omit) (`\\w+`(?:(?:, | and )`\\w+`)*)")
	isElsewhere := func(name string) bool { return !strings.Contains(quickStart, "\n"+name+" ") }
	on := testHost()
	on.Node = "web1"
	var followed []string
	for _, page := range testenv.UserPages(t) {
		for _, names := range captures(instruction, testenv.Page(t, page)) {
			if slices.ContainsFunc(captures(regexp.MustCompile("`(\\w+)`"), names), isElsewhere) {
				continue
			}
			followed = append(followed, page)
			if _, err := tryLoadText(t, withoutSettings(t, quickStart, names), on); err != nil {
				t.Errorf("%s says to remove %s, but then: %v", page, names, err)
			}
		}
	}
	for _, page := range []string{"docs/recipes.md", "docs/tracking.md", "docs/units.md"} {
		if !slices.Contains(followed, page) {
			t.Errorf("found no such instruction in %s", page)
		}
	}
}

func TestLeaderOnTopOfTheQuickStart(t *testing.T) {
	_, section, _ := strings.Cut(testenv.Page(t, "docs/tracking.md"), "\n## Following a leader\n")
	file := captures(anyExample, testenv.Page(t, "README.md"))[0]
	file = withoutSettings(t, file, regexp.MustCompile("remove `.*`").FindString(section))
	file += captures(anyExample, section)[0]
	on := testHost()
	on.Node = "web1"
	if c := loadText(t, file, on); !c.VRRP[0].Track[0].Leader || len(c.Warnings) > 0 {
		t.Errorf("warnings %q in:\n%s", c.Warnings, file)
	}
}
