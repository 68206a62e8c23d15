package syntax

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// generator writes TOML texts in all the forms that the grammar allows.
type generator struct {
	*rand.Rand
	// collide makes keys repeat, so that many texts define a table or a key twice. Without it, all texts are valid.
	collide bool
	keys    int
}

var scalars = []string{
	`true`, `false`, `0`, `-0`, `+17`, `1_000`, `0xdead_BEEF`, `0o755`, `0b1_01`,
	`9223372036854775807`, `-9223372036854775808`,
	`3.5`, `-0.0`, `+1e3`, `6.02_2E-2_3`, `inf`, `-inf`, `nan`, `+nan`, `-nan`,
	`1979-05-27`, `07:32:00.5`, `1979-05-27 07:32:00`, `1979-05-27T07:32:00Z`, `1979-05-27t00:32:00-07:00`,
	`""`, `''`, `"a # ] } , ="`, `"é \u00e9 \U0001F600 \t \" \\"`, `'C:\dir "x"'`, `"""a"b"""""`, `''''a''b''''`,
	"\"\"\"\nline\r\n  joined \\\n\n  here\"\"\"", "'''\n# [no]\n'''",
	`"\e \x41"`, `07:32`, // TOML 1.1
}

// fragments are what mutate inserts.
var fragments = slices.Concat(
	strings.Split("[]{}=,.#\"'\\ \t\n\r_-+:0189abeExo\x00\x7f\u00a0é", ""), // single characters
	[]string{"\xff", "[[", "]]", `"""`, "'''", "\r\n", "e999"},
)

func (g *generator) pick(choices ...string) string { return choices[g.IntN(len(choices))] }

// oneIn returns true with a probability of 1/n.
func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) space() string { return g.pick("", "", " ", "\t ") }

func (g *generator) lineEnd() string { return g.pick("\n", "\n", "\r\n", " # ] } \" é\n", "\n\n") }

// gap returns what may stand between the elements of an array or, since TOML 1.1, of an inline table.
func (g *generator) gap() string { return g.pick(g.space(), g.space(), g.lineEnd()) }

// key returns a key of one to three parts.
func (g *generator) key() string {
	dots := g.IntN(2) * g.IntN(3) // 0 to 2, and mostly 0
	parts := make([]string, 1+dots)
	for i := range parts {
		g.keys++
		if g.collide {
			parts[i] = g.pick("a", "a", "b", `"a"`, "'b'", "c")
		} else {
			format := g.pick("k%d", "%d", "K_-%d", `"é.[%d"`, `'# %d'`, `"\u006b%d"`)
			parts[i] = fmt.Sprintf(format, g.keys)
		}
	}
	return strings.Join(parts, g.space()+"."+g.space())
}

func (g *generator) pair(depth int) string {
	return g.key() + g.space() + "=" + g.space() + g.value(depth)
}

func (g *generator) value(depth int) string {
	if depth == 3 || !g.oneIn(3) {
		return g.pick(scalars...)
	}
	text := "["
	end := "]"
	element := g.value
	if g.oneIn(2) {
		text = "{"
		end = "}"
		element = g.pair
	}
	for left := g.IntN(4); left > 0; left-- {
		text += g.gap() + element(depth+1) + g.gap()
		isLast := left == 1
		if !isLast || g.oneIn(3) {
			text += ","
		}
	}
	return text + g.gap() + end
}

// document returns keys and tables. A header may continue the one before it, or repeat it in an array of tables.
func (g *generator) document() string {
	text := ""
	header := ""
	array := false
	for range 1 + g.IntN(8) {
		text += g.space()
		if !g.oneIn(3) {
			text += g.pair(0) + g.lineEnd()
			continue
		}
		switch {
		case array && g.oneIn(2): // repeat the header
		case header != "" && g.oneIn(2):
			header = header + "." + g.key()
			array = g.oneIn(2)
		default:
			header = g.key()
			array = g.oneIn(2)
		}
		line := "[" + g.space() + header + g.space() + "]"
		if array {
			line = "[" + line + "]"
		}
		text += line + g.lineEnd()
	}
	return text
}

// mutate makes one mistake in a text, which may still be valid afterwards.
func (g *generator) mutate(text string) string {
	at := g.IntN(len(text) + 1)
	before := text[:at]
	after := text[at:]
	skip := func(n int) string { return after[min(n, len(after)):] }
	switch g.IntN(5) {
	case 0: // insert a fragment
		return before + g.pick(fragments...) + after
	case 1: // replace a byte
		return before + g.pick(fragments...) + skip(1)
	case 2: // delete one to three bytes
		count := 1 + g.IntN(3)
		return before + skip(count)
	case 3: // truncate
		return before
	}
	// Repeat the line at the end.
	lineStart := strings.LastIndexByte(before, '\n') + 1
	line, _, _ := strings.Cut(text[lineStart:], "\n")
	return text + "\n" + line
}
