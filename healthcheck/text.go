package healthcheck

import (
	"strings"
	"unicode/utf8"

	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// detailLimit is the number of bytes of a server's reply that a detail may quote.
const detailLimit = 120

// shorten returns text as one short printable line, because the replies of servers end up in logs and on
// terminals.
func shorten(text string) string { return safetext.Line(text, detailLimit) }

// quoted is like shorten for bytes, and adds quotation marks.
func quoted(got []byte) string {
	const enough = detailLimit + utf8.UTFMax // so that shorten sees the last character whole
	if len(got) > enough {
		got = got[:enough]
	}
	return `"` + shorten(string(got)) + `"`
}

func hasNUL(text string) bool { return strings.ContainsRune(text, 0) }

// isHost reports whether text is a valid value for the Host header or the :authority pseudo-header.
func isHost(text string) bool {
	isForbidden := func(r rune) bool {
		visibleASCII := '!' <= r && r <= '~'
		return !visibleASCII || strings.ContainsRune(`/?#@\"<>`, r)
	}
	return !strings.ContainsFunc(text, isForbidden)
}
