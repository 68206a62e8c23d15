package load

import (
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/spelling"
)

// nearestQuoted returns, in quotes, the candidate that word is probably a misspelling of. It returns an empty string
// if there is none.
func nearestQuoted(word string, candidates []string) string {
	if near := spelling.Nearest(word, candidates); near != "" {
		return strconv.Quote(near)
	}
	return ""
}

// commaList joins words as a readable list: a, b, c.
func commaList(words []string) string { return strings.Join(words, ", ") }
