package ipvsnl

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// errTruncated reports a reply that ends inside an attribute.
var errTruncated = errors.New("the reply of the kernel is truncated")

// attributes is an encoded sequence of attributes.
type attributes []byte

// each calls fn with every attribute. If fn fails, the returned error includes the attribute's number. Each attribute
// takes at least four bytes, so the loop terminates for any input.
func (a attributes) each(what string, fn func(typ uint16, v value) error) error {
	const flags = nested | networkOrder
	for len(a) > 0 {
		length := 0
		if len(a) >= attrHeaderLength {
			length = int(binary.NativeEndian.Uint16(a))
		}
		if length < attrHeaderLength || length > len(a) {
			return fmt.Errorf("reading a %s: %w", what, errTruncated)
		}
		typ := binary.NativeEndian.Uint16(a[2:]) &^ flags
		v := value(a[attrHeaderLength:length])
		if err := fn(typ, v); err != nil {
			return fmt.Errorf("reading a %s: attribute %d: %w", what, typ, err)
		}
		next := min(padded(length), len(a)) // the last attribute may lack its padding
		a = a[next:]
	}
	return nil
}

// padded rounds the length of an attribute up to a multiple of attrAlignment.
func padded(length int) int { return (length + attrAlignment - 1) &^ (attrAlignment - 1) }

// value is the value of an attribute.
type value []byte

// checkLength returns an error unless the value has exactly n bytes.
func (v value) checkLength(n int) error {
	if len(v) != n {
		return fmt.Errorf("%d bytes instead of %d", len(v), n)
	}
	return nil
}

// decodeFixed reads a value with a fixed size.
func (v value) decodeFixed[T any](size int, read func([]byte) T, to *T) error {
	if err := v.checkLength(size); err != nil {
		return err
	}
	*to = read(v)
	return nil
}

func (v value) u8(to *uint8) error {
	firstByte := func(b []byte) uint8 { return b[0] }
	return v.decodeFixed(1, firstByte, to)
}
func (v value) u16(to *uint16) error  { return v.decodeFixed(2, binary.NativeEndian.Uint16, to) }
func (v value) be16(to *uint16) error { return v.decodeFixed(2, binary.BigEndian.Uint16, to) }
func (v value) u32(to *uint32) error  { return v.decodeFixed(4, binary.NativeEndian.Uint32, to) }

// counter reads 32 or 64 bits.
func (v value) counter(to *uint64) error {
	if len(v) == 8 {
		*to = binary.NativeEndian.Uint64(v)
		return nil
	}
	var n uint32
	err := v.u32(&n)
	*to = uint64(n)
	return err
}

// text reads a NUL-terminated string.
func (v value) text(to *string) error {
	s, _, _ := bytes.Cut(v, []byte{0})
	*to = string(s)
	return nil
}

// address reads an address. The kernel sends 16 bytes for both families.
func address(v value, af uint16) (netip.Addr, error) {
	switch {
	case af == afInet && len(v) >= 4:
		return netip.AddrFrom4([4]byte(v[:4])), nil
	case af == afInet6 && len(v) >= 16:
		return netip.AddrFrom16([16]byte(v[:16])), nil
	}
	return netip.Addr{}, fmt.Errorf("no address: %d bytes for address family %d", len(v), af)
}

// eachNested calls fn with the attributes inside the top-level attribute typ of a generic netlink message.
func eachNested(message []byte, typ uint16, what string, fn func(typ uint16, v value) error) error {
	if len(message) < genlHeaderLength {
		return fmt.Errorf("reading a %s: %w", what, errTruncated)
	}
	var inner attributes
	topLevel := attributes(message[genlHeaderLength:])
	err := topLevel.each("message", func(t uint16, v value) error {
		if t == typ {
			inner = attributes(v)
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case inner == nil:
		return fmt.Errorf("reading a %s: missing from the reply of the kernel", what)
	}
	return inner.each(what, fn)
}

// rawService collects the attributes of a service. All attributes must be read before the address can be decoded,
// because the address format depends on the family.
type rawService struct {
	live                 ipvsctl.LiveService
	af, protocol, port   uint16
	mark, flags, timeout uint32
	address, netmask     value
	stats, stats64       attributes
}

func decodeService(message []byte) (ipvsctl.LiveService, error) {
	var raw rawService
	if err := eachNested(message, attrService, "service", raw.setAttr); err != nil {
		return ipvsctl.LiveService{}, err
	}
	key, err := raw.key()
	if err != nil {
		return ipvsctl.LiveService{}, fmt.Errorf("reading a service: %w", err)
	}
	live := raw.live
	live.Key = key
	schedFlags := (raw.flags >> schedFlagShift) & schedFlagMask
	live.Flags = ipvsctl.SchedFlags(schedFlags)
	live.OnePacket = raw.flags&flagOnePacket != 0
	if raw.flags&flagPersistent != 0 { // otherwise timeout and netmask have no meaning
		live.Persistence = time.Duration(raw.timeout) * time.Second
		live.PersistencePrefix, live.Irregular = raw.persistencePrefix()
	}
	live.Stats, err = decodeStats(raw.stats, raw.stats64)
	return live, err
}

// setAttr stores one attribute. It ignores unknown types.
func (r *rawService) setAttr(typ uint16, v value) error {
	switch typ {
	case svcFamily:
		return v.u16(&r.af)
	case svcProtocol:
		return v.u16(&r.protocol)
	case svcAddress:
		r.address = v
	case svcPort:
		return v.be16(&r.port)
	case svcFWMark:
		return v.u32(&r.mark)
	case svcScheduler:
		return v.text(&r.live.Scheduler)
	case svcFlags:
		if err := v.checkLength(8); err != nil { // the flags and their mask
			return err
		}
		return v[:4].u32(&r.flags)
	case svcTimeout:
		return v.u32(&r.timeout)
	case svcNetmask:
		r.netmask = v
		return v.checkLength(4)
	case svcStats:
		r.stats = attributes(v)
	case svcEngine:
		return v.text(&r.live.Engine)
	case svcStats64:
		r.stats64 = attributes(v)
	}
	return nil
}

func (r *rawService) key() (ipvsctl.ServiceKey, error) {
	switch {
	case r.af != afInet && r.af != afInet6:
		return ipvsctl.ServiceKey{}, fmt.Errorf("unknown address family %d", r.af)
	case r.mark != 0 && r.af == afInet:
		return ipvsctl.ServiceKey{FWMark: r.mark, Family: ipvsctl.IPv4}, nil
	case r.mark != 0:
		return ipvsctl.ServiceKey{FWMark: r.mark, Family: ipvsctl.IPv6}, nil
	case r.protocol > math.MaxUint8:
		return ipvsctl.ServiceKey{}, fmt.Errorf("protocol %d is above 255", r.protocol)
	}
	a, err := address(r.address, r.af)
	return ipvsctl.ServiceKey{Protocol: ipvsctl.Protocol(r.protocol), Address: a, Port: r.port}, err
}

// persistencePrefix translates the netmask, or describes why a Service cannot express the persistence.
func (r *rawService) persistencePrefix() (prefix uint8, irregular string) {
	switch {
	case r.timeout == 0:
		return 0, "persistence of 0 s"
	case len(r.netmask) != 4:
		return 0, "persistence without a netmask"
	case r.af == afInet6:
		length := binary.NativeEndian.Uint32(r.netmask)
		if length < 1 || length > 128 {
			return 0, fmt.Sprintf("persistence prefix %d", length)
		}
		return uint8(length), ""
	}
	ones, _ := net.IPMask(r.netmask).Size() // zero if the ones are not contiguous
	if ones == 0 {
		return 0, "persistence netmask " + net.IP(r.netmask).String()
	}
	return uint8(ones), ""
}

// decodeDest decodes a destination of a service with the given family. Kernels before 3.18 do not
// send a family for the destination, which then has the family of the service.
func decodeDest(message []byte, family ipvsctl.Family) (ipvsctl.LiveDest, error) {
	raw := rawDest{af: afOf(family)}
	if err := eachNested(message, attrDest, "destination", raw.setAttr); err != nil {
		return ipvsctl.LiveDest{}, err
	}
	a, err := address(raw.address, raw.af)
	if err != nil {
		return ipvsctl.LiveDest{}, fmt.Errorf("reading a destination: %w", err)
	}
	raw.live.Key.Address = a
	raw.live.Stats, err = decodeStats(raw.stats, raw.stats64)
	return raw.live, err
}

// rawDest collects the attributes of a destination, like rawService.
type rawDest struct {
	live           ipvsctl.LiveDest
	af             uint16
	address        value
	stats, stats64 attributes
}

// setAttr stores one attribute. It ignores unknown types.
func (r *rawDest) setAttr(typ uint16, v value) error {
	d := &r.live
	switch typ {
	case dstAddress:
		r.address = v
	case dstPort:
		return v.be16(&d.Key.Port)
	case dstForward:
		var n uint32
		if err := v.u32(&n); err != nil {
			return err
		}
		d.Forward = forwardOf(n)
	case dstWeight:
		return v.u32(&d.Weight)
	case dstUpper:
		return v.u32(&d.Upper)
	case dstLower:
		return v.u32(&d.Lower)
	case dstActiveConns:
		return v.u32(&d.ActiveConns)
	case dstInactiveConns:
		return v.u32(&d.InactiveConns)
	case dstPersistentConns:
		return v.u32(&d.PersistentConns)
	case dstStats:
		r.stats = attributes(v)
	case dstFamily:
		return v.u16(&r.af)
	case dstStats64:
		r.stats64 = attributes(v)
	case dstTunnelType:
		return v.u8((*uint8)(&d.Tunnel.Type))
	case dstTunnelPort:
		return v.be16(&d.Tunnel.Port)
	case dstTunnelFlags:
		return v.u16((*uint16)(&d.Tunnel.Flags))
	}
	return nil
}

// forwardOf translates a forwarding method. An unknown method keeps the kernel's number, which is higher than every
// Forward constant.
func forwardOf(n uint32) ipvsctl.Forward {
	method := n & fwdMask
	if f := slices.Index(forwardNumbers[:], method); f >= 0 {
		return ipvsctl.Forward(f)
	}
	return ipvsctl.Forward(method)
}

// decodeStats prefers the 64-bit form, because the 32-bit counters overflow. Kernels before 4.1 do not send it.
func decodeStats(stats, stats64 attributes) (ipvsctl.Stats, error) {
	encoded := stats64
	if encoded == nil {
		encoded = stats
	}
	var s ipvsctl.Stats
	fields := [...]*uint64{
		statConns:         &s.Conns,
		statInPackets:     &s.InPackets,
		statOutPackets:    &s.OutPackets,
		statInBytes:       &s.InBytes,
		statOutBytes:      &s.OutBytes,
		statConnRate:      &s.ConnsPerSec,
		statInPacketRate:  &s.InPacketsPerSec,
		statOutPacketRate: &s.OutPacketsPerSec,
		statInByteRate:    &s.InBytesPerSec,
		statOutByteRate:   &s.OutBytesPerSec,
	}
	err := encoded.each("statistic", func(typ uint16, v value) error {
		unknown := typ == 0 || int(typ) >= len(fields)
		if unknown {
			return nil
		}
		return v.counter(fields[typ])
	})
	return s, err
}
