//go:build !linux

package firewall

import (
	"context"
	"errors"
)

// HowToOpen requires Linux.
func HowToOpen(context.Context, ...Path) (string, error) { return "", errors.ErrUnsupported }

// Closing requires Linux.
func Closing(context.Context, Path) ([]Blocker, error) { return nil, errors.ErrUnsupported }

// WatchAbsence requires Linux.
func WatchAbsence(context.Context, <-chan struct{}, func()) {}
