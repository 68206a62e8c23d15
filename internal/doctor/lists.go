package doctor

import (
	"strings"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// join joins the texts of all items.
func join[T any](list []T, separator string, text func(T) string) string {
	return strings.Join(slicesx.Map(list, text), separator)
}
