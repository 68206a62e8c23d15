package syntax

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// leaves returns "path=text" for each single value below n.
func leaves(n *Node) (found []string) {
	if n.Kind != Table && n.Kind != Array {
		return []string{n.Path() + "=" + n.Text + " is " + n.Kind.String()}
	}
	for _, c := range n.Children {
		found = append(found, leaves(c)...)
	}
	return found
}

// The decoder refuses each of these texts or loses a value, if it reads the whole text in one call.
func TestValuesThatTheDecoderAloneLoses(t *testing.T) {
	tests := map[string][]string{
		"[[a]]\nb = []\n[[a]]\nb.c = 'x'\nb.d = 'y'": {"a[1].b.c=x is a string", "a[1].b.d=y is a string"},
		"[a]\nb.c = 1\nb.d.e = true\n[a.b]\nf = 'x'": {
			"a.b.c=1 is a number", "a.b.d.e=true is true or false", "a.b.f=x is a string",
		},
		"a = [-9_223_372_036_854_775_809, 'x']": {"a[0]=-9_223_372_036_854_775_809 is a number", "a[1]=x is a string"},
	}
	for text, want := range tests {
		root, err := Parse(text, anyKeys{})
		if err != nil {
			t.Errorf("%q: %v", text, err)
			continue
		}
		if diff := cmp.Diff(want, leaves(root)); diff != "" {
			t.Errorf("%q (-want +got):\n%s", text, diff)
		}
	}
}

func TestErrorsHaveTheirPlaceAndCause(t *testing.T) {
	tests := map[string]string{
		"[a]\n[b] [c]":                      "2:1 not a valid table header",
		"a = 'x' [b]":                       "1:5 unexpected text after the value",
		"[[a]]\n[a\n":                       "2:1 not a valid table header",
		"a = 1\na\n":                        "2:2 neither a setting nor a comment",
		"a = x\na = 2":                      "1:5 a string needs quotes",
		"[a]\n\x1bb = 1":                    "2:1 there is a control character",
		"\ufeffa = 1":                       "1:1 there is a zero-width character",
		"[a]\nb = '''x\nc = 1\n":            "2:5 this string is never closed",
		"[a]\nb = [1":                       "2:7 the file ends in the middle of a setting",
		"a = 1\nb = { = 1 }":                "2:7 expected the name of a setting",
		"a = [{ '' = 1 }]":                  "1:8 the name of this setting is empty",
		"a = 0xffffffffffffffffff":          "1:5 this number is too large",
		"a = 99999999999999999999\nb = 1 c": "2:5 a string needs quotes",

		"a = [" + strings.Repeat("1,", 5000) + "1 2]": "1:10008 a comma is missing",
		"a = x\nb = " + strings.Repeat("[", 40):       "1:5 a string needs quotes",
		strings.Repeat("a", 257) + " = {}":            "1:261 the name of this table or list is longer",
		"a = " + strings.Repeat("{a.a.a.a = ", 10):    "1:93 nested more than 32 levels deep",
	}
	for text, want := range tests {
		_, err := Parse(text, anyKeys{})
		if err == nil {
			t.Errorf("%q: accepted", text)
			continue
		}
		line, column := (&Source{Text: text}).Position(err.Start)
		got := fmt.Sprintf("%d:%d %s", line, column, err.Message)
		if !strings.HasPrefix(got, want) || err.Legal == "" {
			t.Errorf("%q: got %s (allowed: %s), want %s", text, got, err.Legal, want)
		}
	}
}

func TestDecodersMessagesLoseTheirContent(t *testing.T) {
	values := []string{
		"secret", `"secret\u12"`, `"secret\x"`, `"\ud800"`, "01234", "12.34.5", "1234-5", "0x", "-isecret",
	}
	for _, value := range values {
		_, refused := decode("a = " + value)
		if refused == nil {
			t.Fatalf("%s: accepted", value)
		}
		got := withoutContent(refused.message)
		if strings.Contains(got, "secret") || strings.ContainsAny(got, "0123") {
			t.Errorf("%s: %s", value, got)
		}
	}
}

// numbered repeats a format with the numbers up to n.
func numbered(format string, n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

func TestLongTableIsDecodedInPieces(t *testing.T) {
	const lines = pieceLength / 4
	long := numbered("  t.k%06d = 'x' # comment\n", lines)

	b := newTreeBuilder(long, anyKeys{})
	if err := b.settings(b.root, scope{}); err != nil || b.at > 2*pieceLength {
		t.Errorf("the first piece has %d bytes (%v), want about %d", b.at, err, pieceLength)
	}

	root, err := Parse("[[a]]\n"+long+"[b]\nc = 1", anyKeys{})
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Split(numbered("a[0].t.k%06d=x is a string\n", lines)+"b.c=1 is a number", "\n")
	if diff := cmp.Diff(want, leaves(root)); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}

	fullLine := "a = '" + strings.Repeat("x", pieceLength) + "'"
	mistakes := map[string]int{ // with their lines
		long + "t.k000000 = 1":   lines + 1,
		long + "t = 1":           lines + 1,
		long + "u = x":           lines + 1,
		fullLine + " b = 1":      1,
		fullLine + ",\nb = 1":    1,
		fullLine + "\nb = 1 2\n": 2,
	}
	for text, want := range mistakes {
		end := text[len(text)-15:]
		_, err := Parse(text, anyKeys{})
		if err == nil {
			t.Errorf("...%q: accepted", end)
			continue
		}
		if line, _ := (&Source{Text: text}).Position(err.Start); line != want {
			t.Errorf("...%q: %s in line %d, want line %d", end, err.Message, line, want)
		}
	}
}

// hostileShapes write texts whose length is proportional to n.
var hostileShapes = map[string]func(n int) string{
	"dotted key":       func(n int) string { return strings.Repeat("a.", n) + "a = 1" },
	"dotted header":    func(n int) string { return "[" + strings.Repeat("a.", n) + "a]" },
	"many dotted keys": func(n int) string { return numbered("k%06d"+strings.Repeat(".a", 30)+" = 1\n", n/10) },
	"nested tables":    func(n int) string { return "a = " + strings.Repeat("{a=", n) + "1" + strings.Repeat("}", n) },
	"nested after a mistake": func(n int) string {
		return "a = [x, " + strings.Repeat("{a=", n) + "1" + strings.Repeat("}", n) + "]"
	},
	"long header": func(n int) string {
		return "[" + strings.Repeat("a", 10*n) + "]\n" + numbered("k%06d = 1\n", n)
	},
	"long name of list": func(n int) string {
		return strings.Repeat("a", 10*n) + " = [" + strings.Repeat("{},", n) + "]"
	},
	"many tables":   func(n int) string { return numbered("[t%06d]\n", n) },
	"many elements": func(n int) string { return strings.Repeat("[[a]]\n", n) },
	"quoted keys":   func(n int) string { return numbered("'k%06d' = 1\n", n) },
	"huge list":     func(n int) string { return "a = [" + strings.Repeat("1,", n) + "]" },
	"long integers": func(n int) string { return "a = [" + strings.Repeat("99999999999999999999,", n) + "]" },
	"list of words": func(n int) string { return "a = " + strings.Repeat("x,", n) },
}

func TestParseAllocatesInProportionToTheText(t *testing.T) {
	const (
		small      = 300
		large      = 10 * small
		mostGrowth = 25 // linear work grows tenfold, and quadratic work a hundredfold
	)
	allocated := func(text string) uint64 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, _ = Parse(text, anyKeys{})
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	for name, shape := range hostileShapes {
		allocated(shape(small)) // the first error compiles regular expressions
		few := allocated(shape(small))
		many := allocated(shape(large))
		if many > mostGrowth*few {
			t.Errorf("%s: %d bytes, and %d for ten times the text", name, few, many)
		}
	}
}

func TestHugeSettingIsRefusedBeforeItIsDecoded(t *testing.T) {
	text := "a = 1\nb = {" + numbered("k%06d"+strings.Repeat(".a", 29)+" = 1,", 15_000) + "}"
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := Parse(text, anyKeys{})
	runtime.ReadMemStats(&after)
	if err == nil || err.Start != strings.Index(text, "b") {
		t.Errorf("got %v, want an error at the start of b", err)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 50<<20 {
		t.Errorf("that took %d bytes", allocated)
	}
}

func TestLimitsLeaveRoomForALongList(t *testing.T) {
	const servers = 150_000
	b := newTreeBuilder("real = ["+strings.Repeat(`{ address = "192.0.2.1", weight = 3 },`, servers)+"]", anyKeys{})
	if err := b.settings(b.root, scope{}.below("service")); err != nil {
		t.Error(err)
	}
}

func TestNumberOfValuesIsLimited(t *testing.T) {
	b := newTreeBuilder("a.b = [1]\nc = 1", anyKeys{})
	b.values = maxValues - 3
	if err := b.settings(b.root, scope{}); err == nil || err.Start != strings.Index(b.text, "c") {
		t.Errorf("got %v, want an error at c", err)
	}
}
