package config

import (
	"fmt"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Diagnostic is a problem in a configuration. Only File and Message are always set.
type Diagnostic struct {
	File       string `json:"file"`
	Line       int    `json:"line,omitempty"`       // from 1; zero for the whole file
	Column     int    `json:"column,omitempty"`     // from 1, in characters
	Path       string `json:"path,omitempty"`       // the key with its block's name: service "web" real[1].address
	Value      string `json:"value,omitempty"`      // as written, shortened
	Message    string `json:"message"`              // what is wrong
	Legal      string `json:"legal,omitempty"`      // the valid values
	Suggestion string `json:"suggestion,omitempty"` // what the user probably meant

	Rank int  `json:"-"` // the position of File in the order of reading, from 0
	Risk Risk `json:"-"` // empty unless the doctor repeats this warning
}

// Risk is a kind of outage that a warning predicts from a node's networks. Its value is the ID of the doctor's finding.
type Risk string

// The risks.
const (
	RiskReturnPath Risk = "return-path"       // the replies of real servers do not follow the master
	RiskUnwatched  Risk = "network-unwatched" // a master that loses the real servers stays master
	RiskMismatch   Risk = "network-mismatch"  // an address, route, peer or interface does not fit this host
)

// Error formats d on one line:
// "file:line:column: path = value: message (allowed: …; did you mean …?)".
func (d Diagnostic) Error() string {
	text := d.File
	if d.Line > 0 {
		text += fmt.Sprintf(":%d:%d", d.Line, d.Column)
	}
	if d.Path != "" {
		text += ": " + d.Path + optionText(d.Value != "", "=", d.Value)
	}
	text += ": " + d.Message
	var hints []string
	if d.Legal != "" {
		hints = append(hints, "allowed: "+d.Legal)
	}
	if d.Suggestion != "" {
		hints = append(hints, "did you mean "+d.Suggestion+"?")
	}
	if len(hints) > 0 {
		text += " (" + strings.Join(hints, "; ") + ")"
	}
	return text
}

// Diagnostics are several problems in the order of the files.
type Diagnostics []Diagnostic

// MostShown is the number of problems that are shown. Further ones are usually of the same kind.
const MostShown = 100

// Error formats each problem on its own line. After the first MostShown problems, it prints only how many remain.
func (ds Diagnostics) Error() string {
	shown := ds[:min(len(ds), MostShown)]
	lines := slicesx.Map(shown, Diagnostic.Error)
	if more := len(ds) - MostShown; more > 0 {
		lines = append(lines, "… "+phrase.More(more))
	}
	return strings.Join(lines, "\n")
}

// Unwrap lets errors.As find each Diagnostic.
func (ds Diagnostics) Unwrap() []error { return slicesx.Map(ds, func(d Diagnostic) error { return d }) }

// optionText returns " name value" for an option that is set, and otherwise an empty string.
func optionText(set bool, name, value string) string {
	if !set {
		return ""
	}
	return " " + name + " " + value
}
