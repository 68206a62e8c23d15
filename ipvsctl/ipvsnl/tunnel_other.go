//go:build !linux

package ipvsnl

import (
	"context"
	"errors"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// SupportsTunnel fails, because IPVS is a part of Linux.
func SupportsTunnel(context.Context, ipvsctl.Tunnel) (bool, error) {
	return false, errors.ErrUnsupported
}
