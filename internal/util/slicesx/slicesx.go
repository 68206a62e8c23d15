// Package slicesx provides the functions on slices that package slices lacks. They never change their arguments.
package slicesx

import "slices"

// Map returns the results of convert for all values. It returns nil if there are none.
func Map[T, U any](values []T, convert func(T) U) []U {
	results := slices.Grow([]U(nil), len(values)) // unlike make, this yields nil for no values
	for _, v := range values {
		results = append(results, convert(v))
	}
	return results
}

// Filter returns the values that match. It returns nil if there are none.
func Filter[T any](values []T, matches func(T) bool) (kept []T) {
	for _, v := range values {
		if matches(v) {
			kept = append(kept, v)
		}
	}
	return kept
}

// Find returns the first value that matches, or the zero value.
func Find[T any](values []T, matches func(T) bool) (first T, found bool) {
	if i := slices.IndexFunc(values, matches); i >= 0 {
		return values[i], true
	}
	return first, false
}

// Include returns the slice values, extended by each further argument that it does not contain yet.
func Include[T comparable](values []T, further ...T) []T {
	for _, v := range further {
		if !slices.Contains(values, v) {
			values = append(slices.Clip(values), v) // Clip keeps append from writing to the caller's array
		}
	}
	return values
}
