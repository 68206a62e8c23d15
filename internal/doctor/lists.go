package doctor

import (
	"strings"

	"github.com/haldir-lb/haldir/internal/lists"
)

// join joins the texts of all items.
func join[T any](list []T, separator string, text func(T) string) string {
	return strings.Join(lists.Map(list, text), separator)
}
