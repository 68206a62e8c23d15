package vrrp

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"time"
)

// A signed advert ends with a trailer that proves that the sender knows a shared key (draft-cassen-vrrp-auth-hmac, as
// implemented by keepalived 2.4.2):
//
//	 0                   1                   2                   3
//	 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
//	+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//	|  Scheme (1)   |    Key ID     |           Reserved            |
//	+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//	|                  Sequence number (8 octets)                   |
//	+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//	|              HMAC-SHA256, the first 16 octets                 |
//	+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
//
// Only the length of the packet shows whether there is a trailer.
const (
	trailerLen = 28
	macLen     = 16
	schemeHMAC = 1
)

// Offsets of the fields in an HMAC trailer.
const (
	trailerScheme   = 0
	trailerKeyID    = 1
	trailerReserved = 2
	trailerNumber   = 4
	trailerMAC      = trailerLen - macLen
)

// HMACMode says whether a router signs its adverts and whether it requires signatures. To turn on signing without an
// outage, go through the modes in the order below. Set each mode on all nodes before you go on to the next.
type HMACMode string

const (
	// HMACReceive checks the adverts of others, accepts all of them, and sends unsigned ones.
	HMACReceive HMACMode = "receive"
	// HMACPermissive is like HMACReceive, but signs the adverts that it sends.
	HMACPermissive HMACMode = "permissive"
	// HMACEnforce drops adverts that are not signed with one of the keys.
	HMACEnforce HMACMode = "enforce"
)

// HMAC configures how a router signs its adverts and verifies those of other nodes, in keepalived's auth_hmac format.
type HMAC struct {
	Mode HMACMode `json:"mode"`
	// Keys are the accepted keys. The first one is used for signing. An old key and its replacement may have the same
	// ID.
	Keys []HMACKey `json:"keys"`
}

// HMACKey is a shared secret for signing adverts. Each signed advert carries the key's ID in clear text.
type HMACKey struct {
	ID     uint8  `json:"id"`     // 1..255
	Secret []byte `json:"secret"` // 32 to 64 bytes
}

func (h *HMAC) validate() error {
	switch {
	case h == nil:
		return nil
	case h.Mode != HMACReceive && h.Mode != HMACPermissive && h.Mode != HMACEnforce:
		return fmt.Errorf("HMAC mode %q: must be %q, %q or %q", h.Mode, HMACReceive, HMACPermissive, HMACEnforce)
	case len(h.Keys) == 0 && h.Mode != HMACReceive:
		return fmt.Errorf("HMAC mode %q needs a key", h.Mode)
	}
	for _, k := range h.Keys {
		switch {
		case k.ID == 0:
			return fmt.Errorf("HMAC key 0: the number must be 1..255")
		case len(k.Secret) < 32 || len(k.Secret) > 64:
			return fmt.Errorf("HMAC key %d: %d octets: must be 32 to 64", k.ID, len(k.Secret))
		}
	}
	return nil
}

// signs reports whether the router signs the adverts that it sends. h may be nil.
func (h *HMAC) signs() bool { return h != nil && h.Mode != HMACReceive }

// enforced reports whether the router drops adverts that lack a valid signature. h may be nil.
func (h *HMAC) enforced() bool { return h != nil && h.Mode == HMACEnforce }

// sign returns a copy of advert with an HMAC trailer appended, using the first key and the given sequence number.
func (h *HMAC) sign(advert []byte, source, destination netip.Addr, number uint64) []byte {
	key := &h.Keys[0]
	b := make([]byte, 0, len(advert)+trailerLen)
	b = append(b, advert...)
	b = append(b, schemeHMAC, key.ID)
	b = append(b, 0, 0) // reserved
	b = binary.BigEndian.AppendUint64(b, number)
	b = append(b, key.mac(b, source)...)
	// Only over IPv6 does the checksum include the trailer.
	if source.Is6() {
		writeChecksum(b, pseudoHeader(source, destination, len(b)))
	}
	return b
}

// mac computes the truncated HMAC-SHA256 for an advert from source. b is the whole message, including the trailer up to
// the HMAC field.
func (k *HMACKey) mac(b []byte, source netip.Addr) []byte {
	var address [16]byte // an IPv4 address is followed by zeros
	copy(address[:], source.AsSlice())
	family := byte(FamilyOf(source))

	h := hmac.New(sha256.New, k.Secret)
	h.Write([]byte{family, versionOf(b), b[vridStart], 0})
	h.Write(address[:])
	h.Write(b[:checksumStart])
	h.Write([]byte{0, 0}) // in place of the checksum
	h.Write(b[headerLen:])
	h.Write(make([]byte, macLen)) // in place of the HMAC
	return h.Sum(nil)[:macLen]
}

// authenticate verifies the HMAC trailer that starts at b[end]. It returns the advert's sequence number and Accepted,
// or 0 and the check that failed.
func (h *HMAC) authenticate(b []byte, end int, source netip.Addr) (number uint64, reason DropReason) {
	trailer := b[end:]
	if len(trailer) == 0 {
		return 0, DropUnsigned
	}
	reserved := binary.BigEndian.Uint16(trailer[trailerReserved:])
	if trailer[trailerScheme] != schemeHMAC || reserved != 0 {
		return 0, DropTrailer
	}

	signed := b[:len(b)-macLen]
	reason = DropKey // unless a key has the ID in the trailer
	for i := range h.Keys {
		key := &h.Keys[i]
		if key.ID != trailer[trailerKeyID] {
			continue
		}
		if hmac.Equal(key.mac(signed, source), trailer[trailerMAC:]) {
			return binary.BigEndian.Uint64(trailer[trailerNumber:]), Accepted
		}
		reason = DropHMAC
	}
	return 0, reason
}

// A sequence number encodes a time. The first 32 bits count seconds since 1970, and the next 16 bits count units of
// 1/65536 second. The last 16 bits are a counter, which is 0 unless two adverts would get the same number or the
// clock went back.

// numberAt returns the HMAC sequence number that encodes t, with a counter of 0.
func numberAt(t time.Time) uint64 {
	seconds := uint32(t.Unix())
	fraction := uint64(t.Nanosecond()) * 65536 / uint64(time.Second)
	return uint64(seconds)<<32 | fraction<<16
}

// isNewer reports whether sequence number a comes after b. The two numbers might encode the same nanosecond.
func isNewer(a, b uint64) bool { return int64(a-b) > 0 } // the numbers overflow in 2106

// timeAhead returns how far the time encoded in sequence number a is ahead of the one in b. It's negative if a is
// behind.
func timeAhead(a, b uint64) time.Duration {
	difference := int64(a - b)
	seconds := difference >> 32
	fraction := uint32(difference) // in units of 1/2^32 second
	nanoseconds := (uint64(fraction) * uint64(time.Second)) >> 32
	return time.Duration(seconds)*time.Second + time.Duration(nanoseconds)
}
