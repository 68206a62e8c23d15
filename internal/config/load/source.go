package load

import (
	"io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// source is the text of one file and its rank in the order of reading.
type source struct {
	name     string
	rank     int
	nameLine func(line int) string // see Options.NameLine
	syntax.Source
	mode fs.FileMode // zero if the text is not from a file
	// readErr is the error from reading the file, if any.
	readErr error
}

// part is the part of a node that a place refers to.
type part uint8

const (
	theValue part = iota
	theKey
	theBlock // like theValue, but messages do not show the value
)

// place is a position in a file.
type place struct {
	src  *source
	node *syntax.Node // nil for the whole file
	part part
}

// as returns the place of another part of the same node.
func (p place) as(part part) place {
	p.part = part
	return p
}

func (p place) offset() int {
	switch {
	case p.node == nil:
		return 0
	case p.part == theKey:
		return int(p.node.KeyAt)
	}
	return int(p.node.Start)
}

// relativeTo formats p for a message about q: "line 7", or "file:7" if the files differ.
func (p place) relativeTo(q place) string {
	line := p.src.Line(p.offset())
	if p.src.nameLine != nil {
		return p.src.nameLine(line)
	}
	if p.src == q.src {
		return "line " + strconv.Itoa(line)
	}
	return p.src.name + ":" + strconv.Itoa(line)
}

// firstPlaces maps each thing to the place where it first occurs.
type firstPlaces[K comparable] map[K]place

// claim records the place of a thing. If the thing already has a place, claim reports the given problem, mentions the
// earlier place in it, and returns false.
func (f firstPlaces[K]) claim(thing K, at place, report *findings, prob problem) bool {
	if first, taken := f[thing]; taken {
		prob.message += ", at " + first.relativeTo(at)
		report.add(at, prob)
		return false
	}
	f[thing] = at
	return true
}

// severity is the effect of a finding on the configuration; see rules.
type severity uint8

const (
	severityError   severity = iota // the configuration cannot be used
	severityFault                   // haldir check and a reload refuse the configuration, but a node starts with it
	severityWarning                 // valid, but probably a mistake
)

// finding is one problem and where it is.
type finding struct {
	place
	problem
	severity severity
}

// problem describes an error in a value, without its place. The zero value means that there is none.
type problem struct {
	message    string      // what is wrong; empty if nothing is
	legal      string      // what is allowed instead; may be empty
	suggestion string      // the text that the user probably meant; may be empty
	risk       config.Risk // the outage that a warning predicts on this host; may be empty
}

type findings []finding

// add records an error.
func (f *findings) add(p place, prob problem) { *f = append(*f, finding{p, prob, severityError}) }

// fault records an error that does not prevent a start.
func (f *findings) fault(p place, prob problem) { *f = append(*f, finding{p, prob, severityFault}) }

// warn records a warning.
func (f *findings) warn(p place, prob problem) { *f = append(*f, finding{p, prob, severityWarning}) }

func (f findings) haveErrors() bool {
	return slices.ContainsFunc(f, func(f finding) bool { return f.severity == severityError })
}

// diagnose returns the findings of one severity in the order of the files. It removes duplicates, which occur because a
// table is read again for each table that inherits from it.
func (f findings) diagnose(severity severity) config.Diagnostics {
	selected := slicesx.Filter(f, func(f finding) bool { return f.severity == severity })
	all := config.Diagnostics(slicesx.Map(selected, finding.diagnostic))
	sortDiagnostics(all)
	return slices.Compact(all)
}

// collector collects findings and secrets while the files are read. It marks the values that have an
// error, so that one mistake gets one message.
type collector struct {
	findings
	invalid      map[*syntax.Node]bool // the values that have an error
	secrets      secret.Values         // the secrets that the configuration uses, by placeholder
	known        secret.Values         // secrets from an earlier load, which are not read again; see Options.Known
	secretErrors findings              // a finding for each secret that could not be read
}

// add records an error, and marks its value as invalid.
func (c *collector) add(p place, prob problem) {
	if p.node != nil {
		c.invalid[p.node] = true
	}
	c.findings.add(p, prob)
}

// accept returns true if the given problem is the zero value. Otherwise it adds the problem as an error.
func (c *collector) accept(p place, prob problem) bool {
	if prob.message == "" {
		return true
	}
	c.add(p, prob)
	return false
}

// diagnostic converts f to the form that users see. It masks a value that may be a secret.
func (f finding) diagnostic() config.Diagnostic {
	d := config.Diagnostic{
		File:       f.src.name,
		Message:    f.message,
		Legal:      f.legal,
		Suggestion: f.suggestion,
		Rank:       f.src.rank,
		Risk:       f.risk,
	}
	if f.src.readErr == nil {
		d.Line, d.Column = f.src.Position(f.offset())
	}
	if f.node == nil {
		return d
	}
	d.Path = strings.TrimSpace(f.node.Path())

	isString := f.part == theValue && f.node.Kind == syntax.String
	if isString && f.severity == severityError {
		meant := strings.TrimSpace(syntax.Visible(f.node.Text))
		padded := meant != "" && meant != f.node.Text
		if name := syntax.FirstInvisible(f.node.Text); name != "" {
			d.Message += "; there is " + name + " in it, which is invisible"
			d.Suggestion = strconv.Quote(meant)
		} else if padded && d.Suggestion == "" && !isTemplate(meant) {
			d.Message += "; it starts or ends with a space"
			d.Suggestion = strconv.Quote(meant)
		}
	}

	if f.part == theValue {
		d.Value = syntax.Shorten(f.src.Text[f.node.Start:f.node.End])
	}
	showsContent := len(d.Value) > len("{}")
	mayContainSecret := showsContent && f.node.Holds(syntax.Table) && f.node.Holds(syntax.String)
	if mayContainSecret {
		d.Value = "{…}"
		if f.node.Kind == syntax.Array {
			d.Value = "[…]"
		}
	}
	if len(d.Value) > 0 && mayBeSecret(f.node) {
		d.Value = secret.Mask
		d.Suggestion = ""
	}
	return d
}
