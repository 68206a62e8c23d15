package syntax

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/BurntSushi/toml"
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
	root, slip := Parse(valid, anyKeys{})
	if slip != nil {
		t.Fatal(slip)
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
		".s[0].l":        "6:1 " + valid[strings.Index(valid, "[ 'one'"):strings.Index(valid, "\n[[s.r]]")],
		".s[0].l[0]":     "6:7 'one'",
		".s[0].l[1]":     "7:3 [2, 3.5]",
		".s[0].l[1][0]":  "7:4 2",
		".s[0].l[1][1]":  "7:7 3.5",
		".s[0].l[2]":     "7:13 " + valid[strings.Index(valid, "{ k"):strings.Index(valid, " ]\n[[s.r]]")],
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
	if _, slip := Parse(text, anyKeys{}); slip == nil || slip.Start != len(text)-len("é = {}") {
		t.Errorf("an invalid key: %+v", slip)
	}
}

// TestTreeDepth checks that the depth of the recursion is limited.
func TestTreeDepth(t *testing.T) {
	for name, text := range map[string]string{
		"lists":        "x = " + strings.Repeat("[", 1000),
		"tables":       "x = " + strings.Repeat("{a=", 1000),
		"dotted key":   strings.Repeat("a.", 1000) + "a = 1",
		"dotted table": "[" + strings.Repeat("a.", 1000) + "a]",
	} {
		if _, slip := Parse(text, anyKeys{}); slip == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if _, slip := Parse("x = "+strings.Repeat("[", 20)+strings.Repeat("]", 20), anyKeys{}); slip != nil {
		t.Errorf("20 levels: %v", slip)
	}
}

// checkTree compares a tree with the data that another library decoded. Keys and number of elements must be equal, and
// each position must have the text of the value.
func checkTree(t *testing.T, src *Source, path string, n *Node, data any) {
	t.Helper()
	if list, ok := data.([]map[string]any); ok {
		elements := make([]any, len(list))
		for i := range list {
			elements[i] = list[i]
		}
		data = elements
	}
	switch data := data.(type) {
	case map[string]any:
		for key, value := range data {
			if c := n.Child(key); c != nil {
				checkTree(t, src, path+"."+key, c, value)
			} else {
				t.Errorf("%s: the tree has no key %q", path, key)
			}
		}
		if n.Kind != Table || len(n.Children) != len(data) {
			t.Errorf("%s: the tree has %d keys, the document %d", path, len(n.Children), len(data))
		}
	case []any:
		if n.Kind != Array || len(n.Children) != len(data) {
			t.Errorf("%s: the tree has %d elements, the document %d", path, len(n.Children), len(data))
			return
		}
		for _, c := range n.Children {
			checkTree(t, src, fmt.Sprintf("%s[%d]", path, c.index), c, data[c.index])
		}
	default:
		if text, ok := data.(string); ok && (n.Kind != String || n.Text != text) {
			t.Errorf("%s: the text is %q, want %q", path, n.Text, text)
		}
		var again struct {
			V any `toml:"v"`
		}
		if _, err := toml.Decode("v = "+src.Text[n.Start:n.End], &again); err != nil {
			t.Errorf("%s: the text %q of the value: %v", path, src.Text[n.Start:n.End], err)
		} else if !sameScalar(again.V, data) {
			t.Errorf("%s: the text %q is %v, the value %v", path, src.Text[n.Start:n.End], again.V, data)
		}
	}
}

func sameScalar(a, b any) bool {
	if x, ok := a.(float64); ok && math.IsNaN(x) {
		y, ok := b.(float64)
		return ok && math.IsNaN(y)
	}
	if x, ok := a.(time.Time); ok {
		y, ok := b.(time.Time)
		return ok && x.Equal(y)
	}
	return reflect.DeepEqual(a, b)
}

// FuzzTree checks that no text causes a panic, and that the tree agrees with another library if that accepts the text.
func FuzzTree(f *testing.F) {
	addCorpus(f)
	for _, text := range []string{
		"a.b.c = 1\na.b.d = [[], [{x=1}]]\n[e.f]\n", "x = '''a''b'''''\ny=\"\"\"\\\"\"\"\"\n", "d = 1979-05-27 07:32:00 # c",
		"[[a]]\n[[a.b]]\n[a.b.c]\nx=1\n[[a.b]]\n", "\"\" = 1\r\n'q.q'.z = -inf\n", "x = [1,\n#c\n2,]", "i = {a.b=1, a.c=2,}",
		"[a.b]\n[a]\nb.c = 1", "a = [{b = {c = 1}}, {b = {c = 2}}]",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if strings.HasPrefix(text, "\ufeff") {
			return // the loader removes a byte order mark first
		}
		root, slip := Parse(text, anyKeys{})
		values := map[string]any{}
		if _, err := toml.Decode(text, &values); err != nil {
			return
		}
		if slip == nil {
			checkTree(t, &Source{Text: text}, "", root, values)
		} else if !strings.Contains(slip.Message, "already") && !strings.Contains(slip.Message, "nested") && !strings.Contains(slip.Message, "UTF-8") {
			t.Fatalf("the other library accepts %q: %v", text, slip)
		}
	})
}

func TestTableWithManyKeysFindsEach(t *testing.T) {
	var text strings.Builder
	for i := range 2 * fewKeys {
		fmt.Fprintf(&text, "k%d = %[1]d\n", i)
	}
	root, slip := Parse(text.String(), anyKeys{})
	if slip != nil {
		t.Fatal(slip.Message)
	}
	for i := range 2 * fewKeys {
		if c := root.Child(fmt.Sprint("k", i)); c == nil || c.Text != fmt.Sprint(i) {
			t.Errorf("k%d is %+v", i, c)
		}
	}
}

// addCorpus seeds a fuzz target with the files of testdata and the reference.
func addCorpus(f *testing.F) {
	for _, pattern := range []string{"../load/testdata/*/*.toml", "../../../etc/*.toml", "../../../etc/examples/*.toml"} {
		files, err := filepath.Glob(pattern)
		if err != nil {
			f.Fatal(err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				f.Fatal(err)
			}
			f.Add(string(text))
		}
	}
}
