package keepalived

import (
	"fmt"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
)

// cases are common configurations, with the nodes of each. A node has a file or only a priority.
var cases = map[string][]Source{
	"haproxy-killall":             {{Node: "lb1"}, {Node: "lb2", Name: "keepalived.peer.conf"}},
	"kubeadm-control-plane":       {{Node: "cp1"}, {Node: "cp2", Priority: 100}, {Node: "cp3", Priority: 100}},
	"kolla-nopreempt":             {{}},
	"lvs-dr-web":                  {{Node: "lvs1"}, {Node: "lvs2", Priority: 90}},
	"lvs-nat-sync-group":          {{Node: "n1"}, {Node: "n2", Priority: 100}},
	"shipped-sample":              {{Node: "lvs1"}, {Node: "lvs2", Priority: 90}},
	"octavia-amphora":             {{Node: "amp1"}, {Node: "amp2", Priority: 90}},
	"cloud-notify":                {{Node: "lvs1"}, {Node: "lvs2", Priority: 100}},
	"dual-stack":                  {{Node: "w1"}, {Node: "w2", Priority: 100}},
	"one-file-conditions-include": {{}},
	"strict-with-password":        {{Node: "lvs1"}, {Node: "lvs2", Priority: 100}},
	"master-without-priority":     {{Node: "lvs1"}, {Node: "lvs2", Name: "keepalived.peer.conf"}},
	"typos-that-run":              {{Node: "b"}, {Node: "a", Priority: 100}},
}

// TestCases compares the result for each case with a file that was written by hand, and checks the report.
func TestCases(t *testing.T) {
	folders, err := os.ReadDir("testdata/cases")
	if err != nil {
		t.Fatal(err)
	}
	if len(folders) != len(cases) {
		t.Fatalf("%d folders for %d cases", len(folders), len(cases))
	}
	for name, sources := range cases {
		t.Run(name, func(t *testing.T) {
			sources = slices.Clone(sources)
			for i := range sources {
				if sources[i].Name == "" {
					sources[i].Name = "keepalived.conf"
				}
				sources[i].Path = "/" + sources[i].Name
			}
			folder := path.Join("testdata/cases", name)
			result, err := Import(os.DirFS(folder), sources)
			if err != nil {
				t.Fatal(err)
			}
			want, err := os.ReadFile(path.Join(folder, "haldir.toml"))
			if err != nil {
				t.Fatal(err)
			}
			byHand := loadConfig(t, string(want))
			imported := loadConfig(t, result.Text)
			if byHand.Digest() != imported.Digest() {
				changes := strings.Join(load.Changes(byHand, imported), "\n")
				t.Errorf("the result differs from the file written by hand:\n%s\n%s", changes, result.Text)
			}
			must, err := os.ReadFile(path.Join(folder, "must-say"))
			if err != nil {
				t.Fatal(err)
			}
			report := reportOf(result)
			// Each line has a part of the subject of a note, a tab, and a part of its text.
			for l := range strings.Lines(string(must)) {
				about, text, _ := strings.Cut(strings.TrimSpace(l), "\t")
				const note = `(?m)^[\w./:-]+: .*%s.*: .*%s` // place: subject: text
				pattern := fmt.Sprintf(note, regexp.QuoteMeta(about), regexp.QuoteMeta(text))
				if !regexp.MustCompile(pattern).MatchString(report) {
					t.Errorf("the report lacks %s: %s\n%s", about, text, report)
				}
			}
		})
	}
}

// loadConfig loads a configuration. It replaces the names of services, which do not matter.
func loadConfig(t *testing.T, text string) *config.Config {
	t.Helper()
	c, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: text}}, load.Options{Node: "lvs1"})
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	for i := range c.Services {
		c.Services[i].Name = fmt.Sprintf("service-%d", i)
	}
	return c
}

func reportOf(result *Result) string {
	var b strings.Builder
	for _, n := range result.Notes {
		b.WriteString(n.String() + "\n")
	}
	return b.String()
}
