package load

import (
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/spelling"
)

func nearestQuoted(word string, candidates []string) string {
	if near := spelling.Nearest(word, candidates); near != "" {
		return strconv.Quote(near)
	}
	return ""
}

// list joins words as a readable list: a, b, c.
func list(words []string) string { return strings.Join(words, ", ") }
