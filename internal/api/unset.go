package api

import (
	"net/netip"
	"time"
)

// AddressText returns an address as text, and an empty string for the zero address.
func AddressText(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

// OptionalTime returns a pointer to t, or nil for the zero time.
func OptionalTime(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return &t
}
