// Package nldump reads complete lists from the kernel. Netlink sends a list in parts. A change in
// between can cause missing or duplicate entries. The kernel marks most such lists as
// interrupted, but not those of IPVS.
package nldump

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
)

// ErrInterrupted means that the list changed while it was read.
var ErrInterrupted = errors.New("the list changes faster than it can be read")

// Attempts limits how often Whole calls read. At the highest rate of change that was measured, 60% of the lists were
// interrupted.
const Attempts = 30

// Whole calls read until a call is not interrupted, and returns its result.
func Whole[T any](ctx context.Context, read func() (T, error)) (T, error) {
	var none T
	for range Attempts {
		if err := ctx.Err(); err != nil {
			return none, err
		}
		all, err := read()
		if err == nil {
			return all, nil
		}
		// The netlink library's error for an interrupted list matches EINTR.
		interrupted := errors.Is(err, ErrInterrupted) || errors.Is(err, syscall.EINTR)
		if !interrupted {
			return none, err
		}
	}
	return none, fmt.Errorf("%w (%d attempts)", ErrInterrupted, Attempts)
}

// Unique removes entries with the same key as an earlier one. It modifies list.
func Unique[T any, K comparable](list []T, key func(T) K) []T {
	seen := make(map[K]bool, len(list))
	return slices.DeleteFunc(list, func(entry T) bool {
		k := key(entry)
		duplicate := seen[k]
		seen[k] = true
		return duplicate
	})
}
