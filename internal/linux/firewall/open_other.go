//go:build !linux

package firewall

import (
	"context"
	"errors"
)

// HowToOpen requires Linux.
func HowToOpen(context.Context, ...Path) (string, error) { return "", errors.ErrUnsupported }

// WatchAbsence requires Linux.
func WatchAbsence(context.Context, <-chan struct{}, func()) {}
