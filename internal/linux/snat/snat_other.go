//go:build !linux

package snat

import (
	"context"
	"errors"
	"fmt"
)

var errLinux = fmt.Errorf("source NAT requires Linux: %w", errors.ErrUnsupported)

// Set requires Linux.
func Set(context.Context, []Rule) (changed bool, err error) { return false, errLinux }

// Try requires Linux.
func Try([]Rule) error { return errLinux }
