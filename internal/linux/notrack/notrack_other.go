//go:build !linux

package notrack

import (
	"context"
	"errors"
	"fmt"
)

// Set requires Linux.
func Set(context.Context, []Rule) (changed bool, err error) {
	return false, fmt.Errorf("nftables requires Linux: %w", errors.ErrUnsupported)
}
