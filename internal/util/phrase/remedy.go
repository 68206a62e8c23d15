package phrase

import (
	"fmt"
	"strings"
)

// remedyOpening is a format: problems travel as plain text in errors, events, JSON and messages between nodes. Only the
// layout of a terminal or of the status page may depend on it, never a decision.
const remedyOpening = " (remedy: "

// Remedy returns the clause that joins a remedy to the text of its problem. An empty remedy stays empty.
func Remedy(step string) string { return IfSet(remedyOpening+"%s)", step) }

// Remedyf is like Remedy, with the arguments of fmt.Sprintf.
func Remedyf(format string, args ...any) string { return Remedy(fmt.Sprintf(format, args...)) }

// CutRemedy separates a problem from its first remedy, which is empty if there is none.
func CutRemedy(text string) (problem, step string) {
	before, after, _ := strings.Cut(text, remedyOpening)
	depth := 0
	for i, r := range after {
		switch {
		case r == '(':
			depth++
		case r == ')' && depth == 0:
			return before + after[i+1:], after[:i]
		case r == ')':
			depth--
		}
	}
	return text, ""
}
