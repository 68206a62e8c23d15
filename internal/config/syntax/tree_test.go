package syntax

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// anyKeys is a schema that knows nothing about keys, and has no secrets.
type anyKeys struct{}

func (anyKeys) Wants(string) Kind    { return 0 }
func (anyKeys) Showable(string) bool { return true }
func (anyKeys) Repeats(string) bool  { return false }

// flatten lists "path line:column text" of every node below n.
func flatten(src *Source, path string, n *Node, out map[string]string) {
	line, column := src.Position(int(n.KeyAt))
	out[path] = fmt.Sprintf("%d:%d %s", line, column, src.Text[n.Start:n.End])
	for _, c := range n.Children {
		if n.Kind == Array {
			flatten(src, fmt.Sprintf("%s[%d]", path, c.index), c, out)
		} else {
			flatten(src, path+"."+c.Key, c, out)
		}
	}
}

func TestTree(t *testing.T) {
	text := strings.Join([]string{
		`top = 1 # comment`,                 // 1
		`[ a . "b c" ]`,                     // 2
		`  x.y = "é # ] \" "`,               // 3
		`"\u0065" = 1979-05-27 07:32:00`,    // 4
		`[[s]]`,                             // 5
		`l = [ 'one', # two`,                // 6
		`  [2, 3.5], { k = true, m.n = """`, // 7
		`a"b""""" } ]`,                      // 8
		`[[s.r]]`,                           // 9
		`[[s.r]]`,                           // 10
		`w = 7`,                             // 11
		`[s.c]`,                             // 12
		`[[s]]`,                             // 13
		`[[s.r]]`,                           // 14
		`é = {}`,                            // 15: not a valid bare key, so the scan ends here
	}, "\n")
	valid := strings.TrimSuffix(text, "é = {}")

	got := map[string]string{}
	root, parseErr := Parse(valid, anyKeys{})
	if parseErr != nil {
		t.Fatal(parseErr)
	}
	flatten(&Source{Text: valid}, "", root, got)
	want := map[string]string{
		"":               "1:1 ",
		".top":           "1:1 1",
		".a":             "2:1 ",
		".a.b c":         "2:1 ",
		".a.b c.x":       "3:3 ",
		".a.b c.x.y":     `3:5 "é # ] \" "`,
		".a.b c.e":       "4:1 1979-05-27 07:32:00",
		".s":             "5:1 ",
		".s[0]":          "5:1 ",
		".s[0].l":        "6:1 " + excerpt(valid, "[ 'one'", "\n[[s.r]]"),
		".s[0].l[0]":     "6:7 'one'",
		".s[0].l[1]":     "7:3 [2, 3.5]",
		".s[0].l[1][0]":  "7:4 2",
		".s[0].l[1][1]":  "7:7 3.5",
		".s[0].l[2]":     "7:13 " + excerpt(valid, "{ k", " ]\n[[s.r]]"),
		".s[0].l[2].k":   "7:15 true",
		".s[0].l[2].m":   "7:25 ",
		".s[0].l[2].m.n": "7:27 \"\"\"\na\"b\"\"\"\"\"",
		".s[0].r":        "9:1 ",
		".s[0].r[0]":     "9:1 ",
		".s[0].r[1]":     "10:1 ",
		".s[0].r[1].w":   "11:1 7",
		".s[0].c":        "12:1 ",
		".s[1]":          "13:1 ",
		".s[1].r":        "14:1 ",
		".s[1].r[0]":     "14:1 ",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("tree differs (-want +got):\n%s", diff)
	}
	lastLine := len(text) - len("é = {}")
	_, parseErr = Parse(text, anyKeys{})
	if parseErr == nil || parseErr.Start != lastLine {
		t.Errorf("an invalid key: %+v", parseErr)
	}
}

// excerpt returns the part of a text that begins with first, and ends before next.
func excerpt(text, first, next string) string {
	start := strings.Index(text, first)
	end := strings.Index(text, next)
	return text[start:end]
}

// TestTreeDepth checks that the depth of the recursion is limited.
func TestTreeDepth(t *testing.T) {
	tests := map[string]string{
		"lists":        "x = " + strings.Repeat("[", 1000),
		"tables":       "x = " + strings.Repeat("{a=", 1000),
		"dotted key":   strings.Repeat("a.", 1000) + "a = 1",
		"dotted table": "[" + strings.Repeat("a.", 1000) + "a]",
	}
	for name, text := range tests {
		if _, parseErr := Parse(text, anyKeys{}); parseErr == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	nested := "x = " + strings.Repeat("[", 20) + strings.Repeat("]", 20)
	if _, parseErr := Parse(nested, anyKeys{}); parseErr != nil {
		t.Errorf("20 levels: %v", parseErr)
	}
}

func TestTableWithManyKeysFindsEach(t *testing.T) {
	var text strings.Builder
	for i := range 2 * fewKeys {
		fmt.Fprintf(&text, "k%d = %[1]d\n", i)
	}
	root, parseErr := Parse(text.String(), anyKeys{})
	if parseErr != nil {
		t.Fatal(parseErr.Message)
	}
	for i := range 2 * fewKeys {
		c := root.Child(fmt.Sprint("k", i))
		if c == nil || c.Text != fmt.Sprint(i) {
			t.Errorf("k%d is %+v", i, c)
		}
	}
}
