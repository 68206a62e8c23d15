//go:build !linux

package arp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"
)

var errOtherSystem = fmt.Errorf("ARP on a system other than Linux: %w", errors.ErrUnsupported)

// Open opens the port of an Ethernet interface. It is supported only on Linux.
func Open(string) (Port, error) { return nil, errOtherSystem }

// query always fails: Probe, Ask, Reach and ReachAll are supported only on Linux.
func query(context.Context, Question, []netip.Addr, func(Claim, time.Duration) bool) error {
	return errOtherSystem
}

// Claims detects address conflicts. It is supported only on Linux.
func (a *Announcer) Claims(context.Context, string, func(netip.Addr) bool, func(Claim)) error {
	return errOtherSystem
}
