package load

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// entry is one key in the reference.
type entry struct {
	key
	chapter
}

// allEntries returns the keys of all chapters, except for those that only stand for a table with a chapter of its own.
var allEntries = sync.OnceValue(func() (all []entry) {
	for _, c := range chapters() {
		for _, k := range c.keys {
			hasOwnChapter := k.sample == "" && strings.HasPrefix(k.kind.legal(), "[")
			if !hasOwnChapter {
				all = append(all, entry{k, c})
			}
		}
	}
	return all
})

// referencePage returns the reference in Markdown.
func referencePage(intro string) string {
	var b strings.Builder
	b.WriteString(intro + "\n## Tables\n\n")
	previousHeader := ""
	for _, c := range chapters() {
		if c.header != previousHeader {
			previousHeader = c.header
			anchor := strings.ReplaceAll(strings.ToLower(c.title), " ", "-")
			header := strings.Replace(c.header, trackHeader, "track", 1)
			fmt.Fprintf(&b, "- [%s](#%s): `%s`\n", c.title, anchor, header)
		}
	}
	title := ""
	for _, e := range allEntries() {
		if e.title != title {
			title = e.title
			fmt.Fprintf(&b, "\n## %s\n\n%s\n", title, markdown(e.intro))
		}
		if e.repeats {
			continue
		}
		meaning, fallback, _ := strings.Cut(e.help, " Default: ")
		fmt.Fprintf(&b, "\n### %s\n\n%s\n\n", e.heading(), markdown(meaning))
		fmt.Fprintf(&b, "- Type: %s\n", markdown(e.typeInWords()))
		types := e.checkTypes()
		onlySomeTypes := len(types) > 0 && len(types) < len(checkTypes())
		if onlySomeTypes {
			fmt.Fprintf(&b, "- Check types: %s\n", commaList(types))
		}
		switch {
		case e.traits.has(mandatory):
			b.WriteString("- Required\n")
		case e.preset != "":
			fmt.Fprintf(&b, "- Default: `%s`\n", e.preset)
		default:
			inWords := cmp.Or(strings.TrimSuffix(fallback, "."), "none")
			fmt.Fprintf(&b, "- Default: %s\n", markdown(inWords))
		}
		fmt.Fprintf(&b, "- Example: %s\n", e.shownExample())
	}
	return b.String()
}

// heading returns the full name of the key. If types of check use that name differently, it adds the first type.
func (e entry) heading() string {
	heading := strings.Trim(e.header, "[]") + "." + e.name
	namesake := func(o entry) bool {
		return o.header == e.header && o.name == e.name && o.title != e.title
	}
	if slices.ContainsFunc(allEntries(), namesake) {
		heading += " (" + e.types[0] + ")"
	}
	return heading
}

// zeroInWords says what "0s" does, where the short form in error messages doesn't fit after "for".
var zeroInWords = map[string]string{
	"off":                     "to turn it off",
	"none":                    "to turn it off",
	"never":                   "to turn it off",
	"close them immediately":  "to close connections immediately",
	"the value of the kernel": "to keep the kernel's value",
}

func (e entry) typeInWords() string {
	words := func(all []string) string {
		quoted := slicesx.Map(all, strconv.Quote)
		if len(quoted) <= 2 {
			return strings.Join(quoted, " or ")
		}
		return "one of " + commaList(quoted)
	}
	text := e.kind.legal()
	switch k := e.kind.(type) {
	case boolean:
		text = "true or false"
	case integer:
		text = "an integer from " + text
	case span:
		text = strings.Replace(text, ": "+k.zero, " "+cmp.Or(zeroInWords[k.zero], "for "+k.zero), 1)
	case oneOf:
		text = words(k)
	case either:
		text = words(k[:])
	default:
		if text == nameLegal {
			text = "a name (see Syntax)"
		} else if text[0] == '1' { // it begins with a length, as in "1 to 63 ASCII letters"
			text = "a string of " + text
		}
	}
	return cmp.Or(e.form, text)
}

// checkTypes returns the types of health check that the entry is for, or nil if it is not about health checks.
func (e entry) checkTypes() []string {
	if e.header != checkKeys.header {
		return nil
	}
	return slicesx.Filter(checkTypes(), func(name string) bool {
		k := kindOfCheck(name)
		switch {
		case len(e.types) > 0:
			return slices.Contains(e.types, name) && slices.Contains(k.keys, e.name)
		case e.name == "port":
			return !k.portless
		case e.name == "via":
			return k.supportsViaVIP()
		case e.name == "source":
			return slices.Contains(healthcheck.SourcedTypes(), name)
		case e.name == "reset_connections":
			return slices.Contains(healthcheck.ResettingTypes(), name)
		}
		return true
	})
}

// example returns the value in the example. That of a boolean is the opposite of its default.
func (e entry) example() string {
	opposite := map[string]string{"true": "false", "false": "true"}
	return cmp.Or(e.sample, opposite[e.preset], e.preset)
}

// lines returns the keys that the example needs, and then the key itself with this value, unless the value is empty.
func (e entry) lines(value string) []string {
	var lines []string
	if len(e.types) > 0 {
		firstType := e.checkTypes()[0]
		lines = append(lines, "type = "+strconv.Quote(firstType))
	}
	if e.with != "" {
		lines = append(lines, strings.Split(e.with, "\n")...)
	}
	if value != "" {
		lines = append(lines, e.name+" = "+value)
	}
	return lines
}

func (e entry) shownExample() string {
	lines := e.lines(e.example())
	if e.header == trackHeader {
		return "`track = [{ " + commaList(lines) + " }]`"
	}
	last := len(lines) - 1
	needed, own := lines[:last], lines[last]
	text := "`" + own + "`"
	if len(needed) > 0 {
		text += " with `" + strings.Join(needed, "` and `") + "`"
	}
	return text
}

// markup matches the parts of a text that markdown formats.
var markup = regexp.MustCompile("`[^`]*`" + // code that is already marked
	`|docs/[a-z/-]+\.md` + // a page
	`|(\b[a-z_]+ = )?"[^"]*"` + // a string, with or without its key
	`|\b[a-z_]+ = \w+` + // a key with a number or a boolean
	`|\[\[?[a-z_.]+\]\]?` + // the header of a table
	`|\b[A-Za-z]+_\w+`) // a name with an underscore

// markdown turns the names of pages into links, and marks code.
func markdown(text string) string {
	return markup.ReplaceAllStringFunc(text, func(found string) string {
		if page, ok := strings.CutPrefix(found, "docs/"); ok {
			return "[" + found + "](../" + page + ")"
		}
		return "`" + strings.Trim(found, "`") + "`"
	})
}
