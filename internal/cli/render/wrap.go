package render

import (
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Screen is a terminal. It fits the text of each write to its width.
type Screen struct {
	Raw   io.Writer
	Width func() int
}

func (s Screen) Write(text []byte) (int, error) {
	fitted := Fit(string(text), s.Width())
	if _, err := io.WriteString(s.Raw, fitted); err != nil {
		return 0, err
	}
	return len(text), nil
}

// Raw returns a writer that changes nothing, for text that programs read or that moves the cursor.
func Raw(w io.Writer) io.Writer {
	if s, ok := w.(Screen); ok {
		return s.Raw
	}
	return w
}

// Fit wraps each line, and gives a remedy that phrase.Remedy has marked a line of its own. The last column of a table
// wraps within that column.
func Fit(text string, width int) string { return fit(text, width, wrap) }

// FitWords is like Fit, but fills each line with as many words as fit. It never breaks one of the given commands.
func FitWords(text string, width int, commands []string) string {
	return fit(glued(text, commands), width, wrapWords)
}

// wrapper breaks one line, and indents the continuations.
type wrapper func(line string, width, indent int) string

func fit(text string, width int, wrap wrapper) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		line, remedy := phrase.CutRemedy(line)
		lines[i] = fitLine(line, width, wrap) + remedyLine(remedy, indentOf(line)+2, width)
	}
	return unglued(strings.Join(lines, "\n"))
}

// remedyLine returns a line break and a remedy with its label, or nothing if there's no remedy. The result has glue.
func remedyLine(remedy string, indent, width int) string {
	if remedy == "" {
		return ""
	}
	label := strings.Repeat(" ", indent) + "Remedy: "
	return "\n" + wrap(label+pasteable(remedy), width, len(label))
}

// glue stands for a space at which a line must not break. It's a private use character, and Fit replaces it.
const glue = "\ue000"

// glued keeps each of the commands together wherever it occurs in a text.
func glued(text string, commands []string) string {
	longestFirst := func(a, b string) int { return len(b) - len(a) }
	for _, command := range slices.SortedFunc(slices.Values(commands), longestFirst) {
		text = strings.ReplaceAll(text, command, strings.ReplaceAll(command, " ", glue))
	}
	return text
}

func unglued(text string) string { return strings.ReplaceAll(text, glue, " ") }

// pasteable marks a remedy so that it only breaks where a shell wouldn't notice, whatever commands it holds: after a
// semicolon that comes before any quote or comment. The price is a line that's wider than the terminal if a step is.
func pasteable(remedy string) string {
	unquoted, rest := remedy, ""
	if i := strings.IndexAny(remedy, `'"#\`); i >= 0 {
		unquoted, rest = remedy[:i], remedy[i:]
	}
	together := func(text string) string { return strings.ReplaceAll(text, " ", glue) }
	return strings.ReplaceAll(together(unquoted), ";"+glue, "; ") + together(rest)
}

// pasteable marks a remedy that has a column of its own, if the text is going to be wrapped.
func (p Paint) pasteable(remedy string) string {
	if p.Width == 0 {
		return remedy
	}
	return pasteable(remedy)
}

// fitLine wraps one line. If a table's last column has too little room, the whole cell moves to the next line, because
// its first word would be stranded at the right edge.
func fitLine(line string, width int, wrap wrapper) string {
	indent := hangingIndent(line, width)
	gap := strings.LastIndex(line, "  ")
	if widthOf(line) <= width || gap < indentOf(line) {
		return wrap(line, width, indent)
	}
	before := strings.TrimRight(line[:gap], " ")
	moved := strings.Repeat(" ", indent) + line[gap+2:]
	cramped := widthOf(before) > indent && widthOf(before) <= width
	if !cramped || widthOf(moved) > width {
		return wrap(line, width, indent)
	}
	return before + "\n" + moved
}

// Paragraphs rewraps the paragraphs of a text to a width. Indented lines stay as they are, and so does each of the given
// commands.
func Paragraphs(text string, width int, commands []string) string {
	var lines []string
	isRunningText := func(line string) bool { return line != "" && indentOf(line) == 0 }
	for line := range strings.SplitSeq(text, "\n") {
		last := len(lines) - 1
		inParagraph := last >= 0 && isRunningText(lines[last])
		if inParagraph && isRunningText(line) {
			lines[last] += " " + line
		} else {
			lines = append(lines, line)
		}
	}
	for i, line := range lines {
		if isRunningText(line) {
			lines[i] = unglued(wrapWords(glued(line, commands), width, 0))
		}
	}
	return strings.Join(lines, "\n")
}

// narrowestColumn is the minimum width for wrapping within the last column of a table.
const narrowestColumn = 24

// hangingIndent returns where the continuation of a line begins: below its last column, or a little to the right.
func hangingIndent(line string, width int) int {
	const separator = "  " // between columns
	// Search from the right for a column that leaves enough room.
	plain := uncoloured(line)
	indent := indentOf(line)
	end := len(plain)
	for {
		gap := strings.LastIndex(plain[:end], separator)
		if gap < indent {
			return indent + 2
		}
		column := widthOf(plain[:gap]) + len(separator)
		room := width - column
		if room >= narrowestColumn {
			return column
		}
		earlierColumns := strings.TrimRight(plain[:gap], " ")
		end = len(earlierColumns)
	}
}

func wrapWords(line string, width, indent int) string { return fill(wordsOf(line), width, indent) }

// wrap is a wrapper that keeps each clause together if it fits on a line, so that a command in the middle of a sentence
// stays whole too.
func wrap(line string, width, indent int) string {
	if widthOf(line) <= width {
		return line
	}
	var pieces []string
	for i, clause := range clauses(line) {
		room := width - indent + indentOf(clause)
		if i == 0 {
			room = width
		}
		if widthOf(clause) <= room {
			pieces = append(pieces, clause)
		} else {
			pieces = append(pieces, wordsOf(clause)...)
		}
	}
	return fill(pieces, width, indent)
}

// fill puts as many pieces on each line as fit. Each piece includes the spaces before it.
func fill(pieces []string, width, indent int) string {
	var b strings.Builder
	column := 0
	for _, piece := range pieces {
		word := strings.TrimLeft(piece, " ")
		overflows := column+widthOf(piece) > width
		canBreak := column > 0 && word != ""
		if overflows && canBreak {
			column = indent
			stillOverflows := indent+widthOf(word) > width
			if stillOverflows {
				column = min(indent, 2)
			}
			b.WriteString("\n" + strings.Repeat(" ", column))
			piece = word
		}
		b.WriteString(piece)
		column += widthOf(piece)
	}
	return b.String()
}

var (
	wordPattern = lazyregexp.New(` *[^ ]+| +`)
	colours     = lazyregexp.New("\x1b\\[[0-9;]*m")
)

// wordsOf splits a text into its words, each with the spaces before it. A flag stays with the word that it follows.
func wordsOf(text string) (words []string) {
	for _, word := range wordPattern().FindAllString(text, -1) {
		if last := len(words) - 1; last >= 0 && strings.HasPrefix(word, " --") {
			words[last] += word
		} else {
			words = append(words, word)
		}
	}
	return words
}

// clauses splits a line between columns, before a parenthesis, and after a word that ends with punctuation. A shell
// command has no such place, except in quotes, braces or a comment, which stay together, and after a semicolon, where a
// line break does no harm. Each clause includes the spaces before it.
func clauses(line string) (all []string) {
	begins := true
	var open enclosures
	words := wordPattern().FindAllString(line, -1)
	for i, word := range words {
		plain := strings.TrimSpace(uncoloured(word))
		if plain == "#" && !open.any() && i > 0 {
			all[len(all)-1] += strings.Join(words[i:], "")
			break
		}
		apart := strings.HasPrefix(word, "  ") || strings.HasPrefix(plain, "(")
		if begins || (apart && !open.any()) {
			all = append(all, "")
		}
		all[len(all)-1] += word
		open.pass(plain)
		isArgument := plain == "." || strings.HasSuffix(plain, "::") // a directory, or an IPv6 address
		begins = !open.any() && !isArgument && strings.TrimRight(plain, ",;:.") != plain
	}
	return all
}

// enclosures tracks which quotes and braces are open.
type enclosures struct {
	single, double bool
	braces         int
}

func (e *enclosures) any() bool { return e.single || e.double || e.braces > 0 }

// pass moves past a word.
func (e *enclosures) pass(word string) {
	if strings.Count(word, "'")%2 == 1 {
		opens := word[0] == '\'' || strings.Contains(word, "='") // anywhere else, it's an apostrophe
		e.single = !e.single && opens
	}
	if strings.Count(word, `"`)%2 == 1 {
		e.double = !e.double
	}
	e.braces = max(0, e.braces+strings.Count(word, "{")-strings.Count(word, "}"))
}

func uncoloured(text string) string {
	if !strings.Contains(text, "\x1b") {
		return text
	}
	return colours().ReplaceAllString(text, "")
}

// widthOf returns how many columns of a terminal a text fills.
func widthOf(text string) int { return utf8.RuneCountInString(uncoloured(text)) }

func indentOf(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }
