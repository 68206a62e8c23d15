//go:build !linux

package nft

import (
	"context"
	"errors"
	"net/netip"
)

// Watch requires Linux.
func Watch(context.Context, func()) error { return errors.ErrUnsupported }

// Generation requires Linux.
func Generation() (uint32, error) { return 0, errors.ErrUnsupported }

// DropRefusals requires Linux.
func DropRefusals([]netip.Addr) error { return errors.ErrUnsupported }
