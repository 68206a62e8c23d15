//go:build !linux

package relay

import (
	"context"
	"errors"
	"fmt"
)

var errLinux = fmt.Errorf("a linger requires Linux: %w", errors.ErrUnsupported)

// Set requires Linux.
func Set(context.Context, []Relay) (changed bool, err error) { return false, errLinux }

// Hide requires Linux.
func Hide(context.Context, []Hidden) (changed bool, err error) { return false, errLinux }

// Try requires Linux.
func Try() error { return errLinux }

// Received requires Linux.
func Received(Hidden) (uint64, error) { return 0, errLinux }

// Relayed requires Linux.
func Relayed(Relay) (uint64, error) { return 0, errLinux }
