//go:build !linux

package connsync

import (
	"context"
	"errors"
	"fmt"
)

// Send requires Linux.
func (Copy) Send(context.Context) (sent int, err error) {
	return 0, fmt.Errorf("the connection sync requires Linux: %w", errors.ErrUnsupported)
}
