package keepalived

import (
	"maps"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/spelling"
)

// statement is a keyword with its arguments and block. A nil *statement stands for a keyword that is absent: the
// methods that look up its block or its arguments accept nil, and return nothing.
type statement struct {
	Place
	name  string // the keyword, or the first word of a line in a list
	args  []string
	block []*statement

	hasBraces bool              // a block follows the keyword, even if it is empty
	known     map[string]string // the keywords that its block may contain, from the table keywords; nil for a list
	used      bool              // it was translated or reported, so reportUntranslated does not report it
	order     int               // the number of statements before it in the configuration
}

// parse builds the tree of statements as keepalived does. If a word that has no block is followed by an opening brace,
// keepalived ignores the brace, and the next closing brace ends the enclosing block.
func parse(lines []line, ns *notes) *statement {
	root := &statement{hasBraces: true, known: keywords[""]}
	stack := []*statement{root}
	count := 0
	var last *statement // the statement to which an opening brace belongs
	for _, l := range lines {
		tokens, complete := split(l.text)
		switch {
		case complete:
		case len(tokens) == 0:
			ns.todo(l.Place, l.text, "has an unpaired quotation mark, so keepalived ignores the line")
		default:
			ns.todo(l.Place, l.text, "has an unpaired quotation mark, so keepalived ignores the line from there on")
		}
		var words []string
		endStatement := func() {
			if len(words) == 0 {
				return
			}
			top := stack[len(stack)-1]
			last = &statement{Place: l.Place, name: words[0], args: words[1:], order: count}
			count++
			words = nil
			_, isKeyword := top.known[last.name]
			inList := top.known == nil
			if isKeyword || inList {
				top.block = append(top.block, last)
			} else {
				top.reportUnknown(last, ns)
			}
		}
		for _, t := range tokens {
			if !t.brace {
				words = append(words, t.text)
				continue
			}
			endStatement()
			top := stack[len(stack)-1]
			awaitsBlock := last != nil && !last.hasBraces && top.takesBlock(last.name)
			switch {
			case t.text == "{" && awaitsBlock:
				last.hasBraces = true
				listsFiles := last.name == "track_file" && top != root // at the top level, it defines a file
				if !listsFiles {
					last.known = keywords[last.name]
				}
				stack = append(stack, last)
			case t.text == "}" && len(stack) > 1:
				stack = stack[:len(stack)-1]
			}
			last = nil
		}
		endStatement()
	}
	if len(stack) > 1 {
		unclosed := stack[len(stack)-1]
		ns.todo(unclosed.Place, unclosed.text(), "the file ends inside this block: is it complete?")
	}
	return root
}

// reportUnknown reports a word that is not a keyword of the block.
func (s *statement) reportUnknown(c *statement, ns *notes) {
	_, takesRetry := s.known["retry"]
	if c.name == "nb_get_retry" && takesRetry {
		ns.todo(c.Place, c.name,
			"keepalived ignores this outside HTTP_GET and SSL_GET: if it should count, write retry, and import again")
		return
	}
	for _, known := range keywords {
		if _, ok := known[c.name]; ok {
			ns.todo(c.Place, c.name,
				"keepalived ignores this here: it is in the wrong block, or an earlier brace ended its block")
			return
		}
	}
	candidates := slices.Sorted(maps.Keys(s.known))
	meant := spelling.Nearest(c.name, candidates)
	if meant != "" {
		meant = " (did you mean " + meant + "?)"
	}
	ns.todo(c.Place, c.name, "unknown to keepalived, which ignores it%s", meant)
}

// takesBlock reports whether a keyword inside the block of s can be followed by a block of its own.
func (s *statement) takesBlock(name string) bool {
	if _, known := s.known[name]; !known {
		return false
	}
	return keywords[name] != nil || slices.Contains(listKeywords, name)
}

// named returns the statements with one of these names without marking them as used.
func (s *statement) named(names ...string) []*statement {
	if s == nil {
		return nil
	}
	return slicesx.Filter(s.block, func(c *statement) bool {
		return slices.Contains(names, c.name)
	})
}

// within returns the statements with a name at any depth, without marking them as used.
func (s *statement) within(name string) []*statement {
	found := s.named(name)
	for _, c := range s.block {
		found = append(found, c.within(name)...)
	}
	return found
}

// get returns the last statement with one of these names, or nil. In keepalived the last one counts. It marks all
// statements with these names as used.
func (s *statement) get(names ...string) *statement {
	if found := s.all(names...); len(found) > 0 {
		return found[len(found)-1]
	}
	return nil
}

// all returns the statements with one of these names, and marks them as used.
func (s *statement) all(names ...string) []*statement { return markUsed(s.named(names...)) }

// markUsed marks statements as used, and returns them.
func markUsed(all []*statement) []*statement {
	for _, c := range all {
		c.used = true
	}
	return all
}

// joined returns one statement with the contents of all blocks with the given name.
func (s *statement) joined(name string) *statement {
	all := &statement{}
	for _, c := range s.all(name) {
		all.block = append(all.block, c.block...)
	}
	return all
}

// entries returns the lines of all lists with the given name.
func (s *statement) entries(name string) []*statement {
	lists := slicesx.Map(s.all(name), (*statement).items)
	return slices.Concat(lists...)
}

// items returns the lines of a list, such as the addresses of virtual_ipaddress.
func (s *statement) items() []*statement {
	if s == nil {
		return nil
	}
	return markUsed(s.block)
}

// markAllUsed marks everything in the block as used, so that it is not reported again.
func (s *statement) markAllUsed() {
	for _, c := range s.items() {
		c.markAllUsed()
	}
}

// command returns the program and arguments in the first argument of the statement, or nil if they're invalid.
// keepalived decodes the quotes and escape sequences in that argument a second time.
func (s *statement) command() []string {
	if words, complete := command(s.arg(0)); complete {
		return words
	}
	return nil
}

// arg returns an argument, or "".
func (s *statement) arg(i int) string {
	if s == nil || i >= len(s.args) {
		return ""
	}
	return s.args[i]
}

// words returns the keyword and the arguments.
func (s *statement) words() queue { return append(queue{s.name}, s.args...) }

// text is the statement as written in the file, without its block.
func (s *statement) text() string { return strings.Join(s.words(), " ") }

// isOn reads a switch, which is on if it has no argument.
func (s *statement) isOn() bool {
	if s == nil {
		return false
	}
	value := strings.ToLower(s.arg(0))
	return !slices.Contains([]string{"off", "false", "no"}, value)
}
