//go:build !linux

package vipprobe

import (
	"context"
	"net/netip"
	"time"
)

func probeServer(context.Context, Way, netip.AddrPort, netip.AddrPort, time.Time) (replies, error) {
	return replies{}, errNotApplicable
}
