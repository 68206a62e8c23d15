package vrrp

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// Protocol is the IP protocol number of VRRP.
const Protocol = 112

const (
	typeAdvert   = 1
	headerLen    = 8
	authLen      = 8      // version 2: authentication data after the addresses
	intervalMask = 0x0fff // the other four bits are reserved
	centisecond  = 10 * time.Millisecond
)

// Offsets of the fields in the header, see Packet.
const (
	vridStart      = 1
	priorityStart  = 2
	countStart     = 3
	intervalStart  = 4 // version 3
	authTypeStart  = 4 // version 2
	interval2Start = 5 // version 2
	checksumStart  = 6
)

// versionOf and typeOf return the two halves of the first byte of a message.
func versionOf(message []byte) uint8 { return message[0] >> 4 }
func typeOf(message []byte) uint8    { return message[0] & 0xf }

// Packet is a decoded advert: an ADVERTISEMENT message of VRRPv3 (RFC 9568, section 5) or VRRPv2 (RFC 3768, section 5).
//
//	 0                   1                   2                   3
//	 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
//	+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//	|Version| Type  | Virtual Rtr ID|   Priority    |IPvX Addr Count|
//	+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//	|Reserve| Max Advertise Interval|          Checksum             |
//	+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//	|                       IPvX Address(es)                        |
//	+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//
// In version 2 the fifth byte is Auth Type and the sixth the interval in seconds, and 8 bytes of authentication data
// follow the addresses.
type Packet struct {
	Version  uint8 // 2 or 3; Append also takes 0 for 3
	VRID     uint8
	Priority uint8 // 0 means that the master resigns
	// Interval is Max Advertise Interval, 10 ms..40.95 s in steps of 10 ms; in
	// version 2 the Advertisement Interval, 1..255 s in steps of 1 s.
	Interval  time.Duration
	Addresses []netip.Addr // the VIPs, of the same family as the IP packet
	// Checksum is the form of the checksum in version 3 over IPv4. Parse leaves it empty for
	// other packets.
	Checksum Checksum
	// Authentication is the simple-text password of version 2, at most 8 bytes. Parse leaves it empty: ParseFor
	// compares it with the configured one.
	Authentication string
	// number is the HMAC sequence number of a signed advert, or zero if it isn't signed.
	number uint64
	// key is the HMACKey.ID of the key that signed the advert, or zero if it isn't signed.
	key uint8
	// signatureFailure says why the advert failed the signature check, or is Accepted if it didn't. It lets a router
	// that doesn't enforce signatures report the failure while still accepting the advert.
	signatureFailure DropReason
}

// Append encodes the message and appends it to b. Depending on version, family and
// p.Checksum, the checksum covers the source and destination addresses.
func (p *Packet) Append(b []byte, source, destination netip.Addr) ([]byte, error) {
	family := FamilyOf(source)
	if !isPlainPair(source, destination) {
		return nil, fmt.Errorf("encoding an advert from %v to %v: both must be IPv4 or both IPv6 addresses",
			source, destination)
	}
	bad := func(format string, args ...any) error {
		return fmt.Errorf("encoding an advert of VRID %d: %w", p.VRID, fmt.Errorf(format, args...))
	}
	version, err := effectiveVersion(p.Version, family)
	if err != nil {
		return nil, bad("%w", err)
	}
	if p.VRID == 0 {
		return nil, bad("VRID 0 is not legal")
	}
	if n := len(p.Addresses); n == 0 || n > MaxAddresses {
		return nil, bad("%d addresses: must be 1..%d", n, MaxAddresses)
	}
	if err := checkInterval(version, p.Interval); err != nil {
		return nil, bad("%w", err)
	}
	if err := checkAuthentication(version, p.Authentication); err != nil {
		return nil, bad("%w", err)
	}

	start := len(b)
	versionAndType := version<<4 | typeAdvert
	b = append(b, versionAndType, p.VRID, p.Priority, byte(len(p.Addresses)))
	if version == 2 {
		seconds := byte(p.Interval / time.Second)
		b = append(b, authType(p.Authentication), seconds)
	} else {
		centiseconds := uint16(p.Interval / centisecond)
		b = binary.BigEndian.AppendUint16(b, centiseconds)
	}
	b = append(b, 0, 0) // the checksum, see below
	for _, a := range p.Addresses {
		if !isPlain(a) || FamilyOf(a) != family {
			return nil, bad("address %v: must be an %v address", a, family)
		}
		b, _ = a.AppendBinary(b) // never fails
	}
	if version == 2 {
		data := authData(p.Authentication)
		b = append(b, data[:]...)
	}

	message := b[start:]
	pseudo := uint32(0)
	messageOnly := family == IPv4 && p.Checksum == ChecksumRFC9568
	if version == 3 && !messageOnly {
		pseudo = pseudoHeader(source, destination, len(message))
	}
	writeChecksum(message, pseudo)
	return b, nil
}

// writeChecksum writes the checksum into the message m. The checksum includes pseudo, the sum of the pseudo-header.
func writeChecksum(m []byte, pseudo uint32) {
	m[checksumStart] = 0
	m[checksumStart+1] = 0
	sum := rawip.Fold(rawip.Sum(pseudo, m))
	binary.BigEndian.PutUint16(m[checksumStart:], ^sum)
}

// pseudoHeader sums the pseudo-header of either family: both addresses, zero, protocol and
// length of the message (RFC 5798, section 5.2.8, which refers to RFC 793, and RFC 8200,
// section 8.1). The length of a VRRP message always fits into 16 bits.
func pseudoHeader(source, destination netip.Addr, length int) uint32 {
	sum := Protocol + uint32(length)
	if source.Is4() {
		src := source.As4()
		dst := destination.As4()
		sum = rawip.Sum(sum, src[:])
		return rawip.Sum(sum, dst[:])
	}
	src := source.As16()
	dst := destination.As16()
	sum = rawip.Sum(sum, src[:])
	return rawip.Sum(sum, dst[:])
}
