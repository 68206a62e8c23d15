//go:build !linux

package privilege

import (
	"errors"
	"fmt"
)

// Check returns an error, because only Linux is supported.
func Check() error { return fmt.Errorf("running a director: %w", errors.ErrUnsupported) }

// TryNamespaces returns an error, because only Linux has them.
func TryNamespaces() error {
	return fmt.Errorf("setting up network namespaces: %w", errors.ErrUnsupported)
}
