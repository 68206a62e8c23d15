package doctor

import (
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/lists"
)

// include appends the items that the list lacks.
func include[T comparable](list []T, items ...T) []T {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(list, item)
		}
	}
	return list
}

// join joins the texts of all items.
func join[T any](list []T, separator string, text func(T) string) string {
	return strings.Join(lists.Map(list, text), separator)
}
