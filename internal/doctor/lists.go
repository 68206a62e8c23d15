package doctor

import (
	"strings"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// join formats each item in list with text, and joins the results with separator.
func join[T any](list []T, separator string, text func(T) string) string {
	return strings.Join(slicesx.Map(list, text), separator)
}
