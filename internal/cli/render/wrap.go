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

// Fit wraps each line between words, and gives a remedy a line of its own. The last column of a table wraps within that
// column. A command is never broken, so that it can be pasted: if it is too long, its line is wider than the terminal.
func Fit(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		line, remedy := cutRemedy(line)
		lines[i] = fitLine(line, width)
		if remedy != "" {
			indent := indentOf(line) + 2
			label := strings.Repeat(" ", indent) + "Remedy: "
			wrapped := wrap(label+remedy, width, len(label))
			lines[i] += "\n" + wrapped
		}
	}
	return strings.Join(lines, "\n")
}

// fitLine wraps one line. If a table's last column has too little room, the whole cell moves to the next line, because
// its first word would be stranded at the right edge.
func fitLine(line string, width int) string {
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

// Paragraphs rewraps the paragraphs of a text to a width. Indented lines stay as they are.
func Paragraphs(text string, width int) string {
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
			lines[i] = wrap(line, width, 0)
		}
	}
	return strings.Join(lines, "\n")
}

// cutRemedy removes the remedy from a line. A verdict ends with "Remedy: …", and other messages contain "(remedy: …)".
func cutRemedy(line string) (rest, remedy string) {
	if before, after, found := strings.Cut(line, " Remedy: "); found {
		return before, after
	}
	return phrase.CutRemedy(line)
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

// wrap breaks one line at spaces, and indents the continuations.
func wrap(line string, width, indent int) string {
	if widthOf(line) <= width {
		return line
	}
	var b strings.Builder
	column := 0
	for _, piece := range pieces(line) {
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
	// programName matches the first word of the commands that haldir prints.
	programName = lazyregexp.New("^[(`]?(haldir|chmod|chown|echo|ethtool|firewall-cmd|ip|ip6?tables[a-z-]*|ipvsadm|" +
		"journalctl|modprobe|networkctl|nft|nmcli|ss|sysctl|systemctl|timedatectl|ufw)$")
	// proseWords lists the words with which a sentence continues after a command, or after the name of a program.
	proseWords = strings.Fields(
		"a again an and applies as at can cannot does finds for has here if in is lists may must " +
			"now of on or runs says shows so stops tests that the then there to unless was when which will with would")
)

// pieces splits a line into the parts that stay together: words and commands, each with the spaces before it.
func pieces(line string) (all []string) {
	words := wordPattern().FindAllString(line, -1)
	for len(words) > 0 {
		n := max(1, commandLength(words))
		all = append(all, strings.Join(words[:n], ""))
		words = words[n:]
	}
	return all
}

// commandLength returns how many of the first words are a command. It ends at punctuation, a column or prose.
func commandLength(words []string) int {
	word := func(i int) string { return strings.TrimSpace(uncoloured(words[i])) }
	isProgram := func(i int) bool { return programName().MatchString(word(i)) }
	if !isProgram(0) {
		return 0
	}
	isUFW := word(0) == "ufw" // the rules of ufw read like prose
	quoted := false
	for i := 1; i < len(words); i++ {
		w := word(i)
		if w == "#" && !quoted { // a shell would run the rest of a broken comment
			return len(words)
		}

		isMaintenanceOn := w == "on" && word(i-1) == "maintenance"
		isArgument := isUFW || isMaintenanceOn
		if !quoted {
			beginsColumn := strings.HasPrefix(words[i], "  ")
			endsCommand := w == "" || beginsColumn || w[0] == '('
			isProse := !isArgument && slices.Contains(proseWords, w)
			if endsCommand || isProse {
				return i
			}
		}

		hasUnpairedQuote := strings.Count(w, "'")%2 == 1
		switch {
		case hasUnpairedQuote && quoted:
			quoted = false
		case hasUnpairedQuote && w[0] == '\'':
			quoted = true
		}
		if quoted {
			continue
		}

		last := w[len(w)-1:]
		endsInPunctuation := strings.ContainsAny(last, ",;.:)`")
		if !endsInPunctuation {
			continue
		}
		hasNext := i+1 < len(words)
		chained := last == ";" && hasNext && isProgram(i+1)
		if !chained {
			return i + 1
		}
	}
	return len(words)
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
