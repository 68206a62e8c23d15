package safetext

import "unicode/utf8"

// Fit returns text as one printable line of at most the given number of bytes, including any ellipsis. Text that is
// such a line stays as it is, so two programs that pass a name on agree on the result.
func Fit(text string, maxBytes int) string {
	if len(text) <= maxBytes && utf8.ValidString(text) && IsLine(text) {
		return text
	}
	return Line(text, maxBytes-len("…"))
}
