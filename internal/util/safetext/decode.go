package safetext

import (
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Decode removes a byte order mark from the text of a file, and decodes UTF-16 if the mark says so. Text without a mark
// stays as it is, byte for byte.
func Decode(text string) string {
	decoded, _, _ := transform.String(unicode.BOMOverride(transform.Nop), text) // these transformers never fail
	return decoded
}

// lineEnds lists CRLF first, so that only a carriage return on its own is replaced.
var lineEnds = strings.NewReplacer("\r\n", "\r\n", "\r", "\n")

// Newlines replaces each carriage return that isn't part of a CRLF with a newline. Use it only for formats in which
// such a carriage return can't be data, so never for a password.
func Newlines(text string) string { return lineEnds.Replace(text) }
