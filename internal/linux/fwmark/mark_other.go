//go:build !linux

package fwmark

import (
	"context"
	"errors"
	"fmt"
)

// Set requires Linux.
func Set(context.Context, []Rule) (changed bool, err error) {
	return false, fmt.Errorf("marking packets requires Linux: %w", errors.ErrUnsupported)
}
