//go:build !linux

package privilege

import (
	"errors"
	"fmt"
)

// Check returns an error, because only Linux is supported.
func Check() error { return fmt.Errorf("running a director: %w", errors.ErrUnsupported) }
