//go:build !linux

package nft

import (
	"context"
	"errors"
	"net/netip"
)

// Watch requires Linux.
func Watch(context.Context, func()) error { return errors.ErrUnsupported }

// DropRefusals requires Linux.
func DropRefusals([]netip.Addr) error { return errors.ErrUnsupported }
