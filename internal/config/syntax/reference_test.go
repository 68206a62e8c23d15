package syntax

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/BurntSushi/toml"

	"github.com/haldir-lb/haldir/internal/testutil/configcases"
)

// outcome is how Parse agrees with the reference about a text, or the known way in which they differ. The reference is
// BurntSushi/toml decoding the whole text in one call. docs/decisions/toml-parser.md lists the differences.
type outcome string

const (
	accepted outcome = "both accept it, with the same values"
	refused  outcome = "both refuse it"

	longNumber outcome = "only Parse accepts an integer that does not fit 64 bits"
	lateHeader outcome = "the reference refuses a header for a table that a dotted key has created, " +
		"or loses its values"
	staleList     outcome = "the reference loses values of a table whose name was a list in an earlier element"
	overLimit     outcome = "only the reference accepts deep nesting or a long name"
	emptyKey      outcome = "only the reference accepts an empty key"
	byteOrderMark outcome = "only the reference accepts a byte order mark"
	redefinition  outcome = "only the reference accepts a key or table that is defined twice"
)

// compare holds Parse against the reference. It returns an error for any difference that is not known.
func compare(text string) (outcome, error) {
	root, parseErr := Parse(text, anyKeys{})
	var values map[string]any
	_, err := toml.Decode(text, &values)
	switch {
	case parseErr == nil && err == nil:
		err = sameValue(text, root, values)
		if err != nil && hasLateHeader(text, root) {
			return lateHeader, nil
		}
		if err != nil && hasStaleList(root, map[string]bool{}) {
			return staleList, nil
		}
		return accepted, err
	case parseErr != nil && err != nil:
		return refused, nil
	case parseErr == nil:
		return classifyOnlyParsed(text, root, err)
	case hasByteOrderMark(text):
		return byteOrderMark, nil
	case parseErr.Legal == withinLimits:
		return overLimit, nil
	case parseErr.Message == noName:
		return emptyKey, nil
	}
	_, err = parse(text, anyKeys{})
	if _, isGrammar := errors.AsType[*grammarError](err); !isGrammar {
		return redefinition, nil
	}
	return "", fmt.Errorf("only Parse refuses it: %s", parseErr.Message)
}

// classifyOnlyParsed is compare for a text that Parse accepts, and that the reference refuses.
func classifyOnlyParsed(text string, root *Node, refusal error) (outcome, error) {
	if mended := withoutLongNumbers(text, root); mended != text {
		rest, err := compare(mended)
		if err != nil {
			return rest, err
		}
		if rest == refused {
			return rest, fmt.Errorf("refused as %q", mended)
		}
		return longNumber, nil
	}
	if strings.Contains(refusal.Error(), "has already been defined") && hasLateHeader(text, root) {
		return lateHeader, nil
	}
	return "", fmt.Errorf("only the reference refuses it: %w", refusal)
}

func hasByteOrderMark(text string) bool {
	inUTF8 := strings.HasPrefix(text, "\ufeff")
	inUTF16 := strings.HasPrefix(text, "\xff\xfe") || strings.HasPrefix(text, "\xfe\xff")
	return inUTF8 || inUTF16
}

// hasLateHeader reports whether a table below n got a value from a dotted key above its header.
func hasLateHeader(text string, n *Node) bool {
	return slices.ContainsFunc(n.Children, func(c *Node) bool {
		aboveHeader := n.Origin == Explicit && c.KeyAt < n.KeyAt
		byDottedKey := aboveHeader && text[c.KeyAt] != '['
		return byDottedKey || hasLateHeader(text, c)
	})
}

// hasStaleList reports whether a table below n has the same header as an earlier list, which it records in lists.
func hasStaleList(n *Node, lists map[string]bool) bool {
	if n.Kind == Array && n.Origin == Inline {
		lists[n.Header()] = true
		return false
	}
	if n.Kind == Table && lists[n.Header()] {
		return true
	}
	return slices.ContainsFunc(n.Children, func(c *Node) bool { return hasStaleList(c, lists) })
}

// withoutLongNumbers replaces each integer below n that doesn't fit 64 bits by a string of the same length.
func withoutLongNumbers(text string, n *Node) string {
	if _, fits := n.Integer(); n.Kind == Integer && !fits {
		filler := strings.Repeat("x", len(n.Text)-len("''"))
		return text[:n.Start] + "'" + filler + "'" + text[n.End:]
	}
	for _, c := range n.Children {
		text = withoutLongNumbers(text, c)
	}
	return text
}

func decodeValue(text string) (any, error) {
	var values map[string]any
	_, err := toml.Decode("v = "+text, &values)
	return values["v"], err
}

// sameValue compares a tree with the data that the reference decoded. The position of each single value must also have
// the text of that value.
func sameValue(text string, n *Node, data any) error {
	switch data := data.(type) {
	case map[string]any:
		if n.Kind != Table || len(n.Children) != len(data) {
			break
		}
		for _, c := range n.Children {
			if err := sameValue(text, n.Child(c.Key), data[c.Key]); err != nil {
				return err
			}
		}
		return nil
	case []map[string]any:
		return sameElements(text, n, data)
	case []any:
		return sameElements(text, n, data)
	default:
		typeAndValue := func(v any) string { return fmt.Sprintf("%T %v", v, v) }
		written, err := decodeValue(text[n.Start:n.End])
		if err != nil || typeAndValue(written) != typeAndValue(data) {
			return fmt.Errorf("%s: its position has %q, want %v", n.Path(), text[n.Start:n.End], data)
		}
		if sameScalar(n, data) {
			return nil
		}
	}
	return fmt.Errorf("%s is %v with the text %q and %d children, want %#v",
		n.Path(), n.Kind, n.Text, len(n.Children), data)
}

func sameElements[T any](text string, n *Node, data []T) error {
	if n.Kind != Array || len(n.Children) != len(data) {
		return fmt.Errorf("%s is %v with %d children, want %#v", n.Path(), n.Kind, len(n.Children), data)
	}
	for i, c := range n.Children {
		if err := sameValue(text, c, data[i]); err != nil {
			return err
		}
	}
	return nil
}

func sameScalar(n *Node, data any) bool {
	switch data := data.(type) {
	case string:
		return n.Kind == String && n.Text == data
	case bool:
		return n.Kind == Bool && n.Text == fmt.Sprint(data)
	case int64:
		i, ok := n.Integer()
		return ok && i == data
	case float64:
		if math.IsNaN(data) {
			return n.Kind == Float && math.IsNaN(n.Float())
		}
		return n.Kind == Float && n.Float() == data
	case time.Time:
		return n.Kind == DateTime
	}
	return false
}

// repositoryFiles returns all TOML files of the repository, including those in archives.
func repositoryFiles(tb testing.TB) (paths, texts []string) {
	const root = "../../.."
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		hidden := path != root && strings.HasPrefix(entry.Name(), ".")
		switch {
		case entry.IsDir() && hidden:
			return fs.SkipDir
		case !entry.IsDir() && filepath.Ext(path) == ".toml":
			text, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			paths = append(paths, path)
			texts = append(texts, string(text))
		case filepath.Ext(path) == ".txtar":
			for _, c := range configcases.Read(tb, path).Cases {
				paths = append(paths, path+":"+c.Name)
				texts = append(texts, c.Text())
			}
		}
		return nil
	})
	if err != nil || len(paths) < 500 {
		tb.Fatalf("found %d files, error %v", len(paths), err)
	}
	return paths, texts
}

func TestReferenceAgreesOnFilesOfRepository(t *testing.T) {
	paths, texts := repositoryFiles(t)
	for i, text := range texts {
		got, err := compare(text)
		if err != nil {
			t.Errorf("%s: %v", paths[i], err)
			continue
		}
		agree := got == accepted || got == refused
		folder := filepath.Base(filepath.Dir(paths[i]))
		if !agree && folder != "bad" {
			t.Errorf("%s: %s", paths[i], got)
		}
	}
}

func TestReferenceAgreesOnGeneratedTexts(t *testing.T) {
	const rounds = 3000
	_, files := repositoryFiles(t)
	tests := map[string]func(*generator) string{
		"valid":         (*generator).document,
		"mutated":       func(g *generator) string { return g.mutate(g.document()) },
		"mutated files": func(g *generator) string { return g.mutate(g.pick(files...)) },
		"repeated keys": func(g *generator) string {
			g.collide = true
			return g.document()
		},
	}
	for name, generate := range tests {
		t.Run(name, func(t *testing.T) {
			counts := map[outcome]int{}
			for seed := range uint64(rounds) {
				random := rand.New(rand.NewPCG(seed, 0))
				text := generate(&generator{Rand: random})
				got, err := compare(text)
				validNotAccepted := name == "valid" && got != accepted
				if err != nil || validNotAccepted {
					t.Fatalf("seed %d: %q: %s: %v", seed, text, got, err)
				}
				counts[got]++
			}
			rarer := min(counts[accepted], counts[refused])
			if name != "valid" && rarer < rounds/10 {
				t.Errorf("too few texts of one kind: %v", counts)
			}
		})
	}
}

// If one of these fails after an update of the library, update docs/decisions/toml-parser.md too.
func TestKnownDifferencesFromReference(t *testing.T) {
	tests := map[string]outcome{
		"a = 9223372036854775808":                 longNumber,
		"[[a]]\nb = [1]\n[[a]]\nb.c = 1\nb.d = 2": staleList,
		"[[a]]\nb = [1]\n[[a]]\nb.c.d = 1\n[a.b]": lateHeader,
		"[a]\nb.c = 1\nb.d.e = 1\n[a.b]":          lateHeader,
		"'' = 1":                                  emptyKey,
		"a.b = 1\na = 2":                          redefinition,
		"a = {}\na.b = 1":                         redefinition,
		"\ufeffa = 1":                             byteOrderMark,
		strings.Repeat("a.", 33) + "a=1":          overLimit,
		"[" + strings.Repeat("a", 257) + "]":      overLimit,
		// Both read TOML 1.1.
		"a = {\n b = \"\\e\\x41\", # c\n d = 07:32,\n}": accepted,
		// TOML forbids these, but their meaning is clear.
		"[a.b.c]\n[a]\nb.c.d = 1": accepted,
		"[[a.b]]\n[a]\nb.c = 1":   accepted,
	}
	for text, want := range tests {
		if got, err := compare(text); got != want || err != nil {
			t.Errorf("%q: %s (error %v), want: %s", text, got, err, want)
		}
	}
}

// FuzzTree checks that no text causes a panic, or an unknown difference from the reference.
func FuzzTree(f *testing.F) {
	_, files := repositoryFiles(f)
	unusual := []string{
		"a.b.c = 1\na.b.d = [[], [{x=1}]]\n[e.f]\n",
		"x = '''a''b'''''\ny=\"\"\"\\\"\"\"\"\n",
		"d = 1979-05-27 07:32:00 # c",
		"[[a]]\n[[a.b]]\n[a.b.c]\nx=1\n[[a.b]]\n",
		"\"\" = 1\r\n'q.q'.z = -inf\n",
		"x = [1,\n#c\n2,]",
		"i = {a.b=1, a.c=2,}",
		"[a.b]\n[a]\nb.c = 1",
		"a = [{b = {c = 1}}, {b = {c = 2}}]",
	}
	for _, text := range append(files, unusual...) {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := compare(text); err != nil {
			t.Errorf("%q: %v", text, err)
		}
	})
}
