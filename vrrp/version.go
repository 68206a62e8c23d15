package vrrp

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// Checksum is a way of computing the VRRPv3 checksum over IPv4. There's more than one because RFC 9568 leaves out the
// pseudo-header that implementations of RFC 5798 include.
type Checksum string

const (
	// ChecksumRFC5798 covers the message and a pseudo-header. keepalived and FRR send it.
	ChecksumRFC5798 Checksum = "rfc5798"
	// ChecksumRFC9568 covers only the message (RFC 9568, section 5.2.8).
	ChecksumRFC9568 Checksum = "rfc9568"
	// ChecksumGroup is like ChecksumRFC5798, but uses the multicast group as the destination. keepalived up to 1.3.6
	// sends it to unicast peers. This package accepts it, but never sends it.
	ChecksumGroup Checksum = "rfc5798-group"
)

// version returns the router's VRRP version, with the default of 3 filled in.
func (c *RouterConfig) version() uint8 { return cmp.Or(c.Version, 3) }

// effectiveVersion replaces the default 0 by 3, and rejects unsupported versions.
func effectiveVersion(version uint8, family Family) (uint8, error) {
	switch {
	case version == 0 || version == 3:
		return 3, nil
	case version != 2:
		return 0, fmt.Errorf("version %d: must be 2 or 3", version)
	case family != IPv4:
		return 0, fmt.Errorf("version 2: supports only IPv4")
	}
	return version, nil
}

// checkInterval returns an error if the given VRRP version can't encode d as an advert interval.
func checkInterval(version uint8, d time.Duration) error {
	lowest := MinInterval
	highest := MaxInterval
	if version == 2 {
		lowest = time.Second
		highest = MaxInterval2
	}
	inRange := lowest <= d && d <= highest
	if !inRange || d%lowest != 0 {
		return fmt.Errorf("interval %v: must be a multiple of %v from %v to %v", d, lowest, lowest, highest)
	}
	return nil
}

// checkAuthentication returns an error if password can't be used with the given VRRP version. An empty one always can.
func checkAuthentication(version uint8, password string) error {
	switch {
	case password == "":
		return nil
	case version != 2:
		return fmt.Errorf("authentication: version 3 does not support it")
	case len(password) > authLen:
		return fmt.Errorf("authentication: %d octets: must be at most %d", len(password), authLen)
	case strings.Contains(password, "\x00"):
		return fmt.Errorf("authentication: must not contain NUL, which is used as padding")
	}
	return nil
}

// authType returns Auth Type: 0 for none, 1 for Simple Text Password (RFC 2338, section
// 5.3.6; reserved in RFC 3768).
func authType(password string) byte {
	if password == "" {
		return 0
	}
	return 1
}

// authData returns the password as version 2's authentication data field, padded with zeros.
func authData(password string) (data [authLen]byte) {
	copy(data[:], password)
	return data
}
