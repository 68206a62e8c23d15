package ipvsnl

import (
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// The values of the argument full, which selects how much of a service, destination or daemon is encoded.
const (
	keyOnly      = false
	withSettings = true
)

// buffer holds the encoded requests of a whole batch. Allocating memory for each attribute would take longer than the
// kernel needs to execute the request. For the same reason, each attribute with a fixed length is appended in one step,
// including its padding to a multiple of four bytes.
type buffer []byte

func (b *buffer) attr(typ uint16, data ...byte) {
	var head [attrHeaderLength]byte
	putAttrHeader(head[:], attrHeaderLength+len(data), typ)
	*b = append(*b, head[:]...)
	*b = append(*b, data...)
	for len(*b)%attrAlignment != 0 {
		*b = append(*b, 0)
	}
}

// putAttrHeader writes the header of an attribute to d. The length includes the header, but not the padding.
func putAttrHeader(d []byte, length int, typ uint16) {
	binary.NativeEndian.PutUint16(d, uint16(length))
	binary.NativeEndian.PutUint16(d[2:], typ)
}

func (b *buffer) u16(typ, v uint16) {
	var d [8]byte
	putAttrHeader(d[:], attrHeaderLength+2, typ)
	binary.NativeEndian.PutUint16(d[attrHeaderLength:], v)
	*b = append(*b, d[:]...)
}

func (b *buffer) be16(typ, v uint16) {
	var d [8]byte
	putAttrHeader(d[:], attrHeaderLength+2, typ)
	binary.BigEndian.PutUint16(d[attrHeaderLength:], v)
	*b = append(*b, d[:]...)
}

func (b *buffer) u32(typ uint16, v uint32) {
	var d [8]byte
	putAttrHeader(d[:], len(d), typ)
	binary.NativeEndian.PutUint32(d[attrHeaderLength:], v)
	*b = append(*b, d[:]...)
}

// u32s appends an attribute with two numbers.
func (b *buffer) u32s(typ uint16, v, w uint32) {
	var d [12]byte
	putAttrHeader(d[:], len(d), typ)
	binary.NativeEndian.PutUint32(d[attrHeaderLength:], v)
	binary.NativeEndian.PutUint32(d[attrHeaderLength+4:], w)
	*b = append(*b, d[:]...)
}

// text appends a NUL-terminated string.
func (b *buffer) text(typ uint16, s string) {
	var head [attrHeaderLength]byte
	lengthWithNUL := len(s) + 1
	putAttrHeader(head[:], attrHeaderLength+lengthWithNUL, typ)
	*b = append(*b, head[:]...)
	*b = append(*b, s...)

	var zeros [attrAlignment]byte
	nulAndPadding := padded(lengthWithNUL) - len(s)
	*b = append(*b, zeros[:nulAndPadding]...)
}

// address appends 16 bytes. Every kernel accepts that length for both families.
func (b *buffer) address(typ uint16, a netip.Addr) {
	var d [attrHeaderLength + 16]byte
	putAttrHeader(d[:], len(d), typ)
	if a.Is4() {
		v4 := a.As4()
		copy(d[attrHeaderLength:], v4[:])
	} else {
		v6 := a.As16()
		copy(d[attrHeaderLength:], v6[:])
	}
	*b = append(*b, d[:]...)
}

// open starts an attribute that contains others. The result is the argument for close.
func (b *buffer) open(typ uint16) (start int) {
	var head [attrHeaderLength]byte
	putAttrHeader(head[:], 0, typ|nested)
	*b = append(*b, head[:]...)
	return len(*b) - len(head)
}

// close fills in the length of the attribute that open has started.
func (b *buffer) close(start int) {
	attribute := (*b)[start:]
	binary.NativeEndian.PutUint16(attribute, uint16(len(attribute)))
}

// header starts a request. Its offset must be a multiple of four.
func (b *buffer) header(cmd uint8) {
	*b = append(*b, cmd, familyVersion, 0, 0)
}

// newRequest starts a single request.
func newRequest(cmd uint8) (b buffer) {
	b.header(cmd)
	return b
}

// commands maps each kind of operation to its netlink command.
var commands = [...]uint8{
	ipvsctl.AddService:    cmdNewService,
	ipvsctl.UpdateService: cmdSetService,
	ipvsctl.DeleteService: cmdDelService,
	ipvsctl.AddDest:       cmdNewDest,
	ipvsctl.UpdateDest:    cmdSetDest,
	ipvsctl.DeleteDest:    cmdDelDest,
}

// op appends the request for an operation. If it fails, it appends nothing.
func (b *buffer) op(op *ipvsctl.Op) error {
	if op.Kind < ipvsctl.AddService || int(op.Kind) >= len(commands) {
		return fmt.Errorf("%w: unknown kind of operation %d", ipvsctl.ErrInvalid, op.Kind)
	}
	full := op.Kind == ipvsctl.AddService || op.Kind == ipvsctl.UpdateService
	if err := checkEncodable(op, full); err != nil {
		return err
	}
	b.header(commands[op.Kind])
	b.service(&op.Service, full)
	if op.Kind.OnDest() {
		fullDest := op.Kind != ipvsctl.DeleteDest
		b.dest(&op.Dest, fullDest)
	}
	return nil
}

// checkEncodable rejects values that cannot be encoded. All other checks are up to the kernel.
func checkEncodable(op *ipvsctl.Op, full bool) error {
	k := op.Service.Key
	if f := k.AddressFamily(); f != ipvsctl.IPv4 && f != ipvsctl.IPv6 {
		return fmt.Errorf("%w: the service has neither an address nor a mark with a family", ipvsctl.ErrInvalid)
	}
	if op.Kind.OnDest() {
		if !op.Dest.Key.Address.IsValid() {
			return fmt.Errorf("%w: the destination has no address", ipvsctl.ErrInvalid)
		}
		if op.Dest.Forward > ipvsctl.Local {
			return fmt.Errorf("%w: %v", ipvsctl.ErrInvalid, op.Dest.Forward)
		}
	}
	if full {
		seconds := op.Service.Persistence / time.Second
		if seconds < 0 || seconds > math.MaxInt32 {
			return fmt.Errorf("%w: persistence %v", ipvsctl.ErrRange, op.Service.Persistence)
		}
		if limit := prefixLimit(k); op.Service.PersistencePrefix > limit {
			return fmt.Errorf("%w: persistence prefix %d is longer than %d",
				ipvsctl.ErrInvalid, op.Service.PersistencePrefix, limit)
		}
	}
	return nil
}

func prefixLimit(k ipvsctl.ServiceKey) uint8 {
	if k.AddressFamily() == ipvsctl.IPv6 {
		return 128
	}
	return 32
}

// service appends the key of a service and, if full is true, its settings.
func (b *buffer) service(s *ipvsctl.Service, full bool) {
	start := b.open(attrService)
	defer b.close(start)
	k := &s.Key
	if k.FWMark != 0 {
		b.u16(svcFamily, afOf(k.Family))
		b.u32(svcFWMark, k.FWMark)
	} else {
		b.u16(svcFamily, afOfAddress(k.Address))
		b.u16(svcProtocol, uint16(k.Protocol))
		b.address(svcAddress, k.Address)
		b.be16(svcPort, k.Port)
	}
	if !full {
		return
	}
	b.text(svcScheduler, s.Scheduler)
	b.u32s(svcFlags, flagsOf(s), flagMask)
	b.u32(svcTimeout, uint32(s.Persistence/time.Second))
	b.netmask(s)
	if s.Engine != "" {
		b.text(svcEngine, s.Engine)
	}
}

func flagsOf(s *ipvsctl.Service) uint32 {
	flags := uint32(s.Flags&schedFlagMask) << schedFlagShift
	if s.Persistence != 0 {
		flags |= flagPersistent
	}
	if s.OnePacket {
		flags |= flagOnePacket
	}
	return flags
}

// netmask appends the persistence netmask. The kernel requires it even without persistence, and rejects 0 for IPv6.
func (b *buffer) netmask(s *ipvsctl.Service) {
	limit := prefixLimit(s.Key)
	prefix := s.PersistencePrefix
	if prefix == 0 || s.Persistence == 0 {
		prefix = limit
	}
	if s.Key.AddressFamily() == ipvsctl.IPv6 {
		b.u32(svcNetmask, uint32(prefix))
		return
	}
	var mask [4]byte
	hostBits := 32 - prefix
	binary.BigEndian.PutUint32(mask[:], math.MaxUint32<<hostBits)
	inNetworkOrder := binary.NativeEndian.Uint32(mask[:]) // u32 writes these bytes unchanged
	b.u32(svcNetmask, inNetworkOrder)
}

// dest appends the key of a destination and, if full is true, its settings. The family is part of
// the key: without it, the kernel assumes the family of the service.
func (b *buffer) dest(d *ipvsctl.Dest, full bool) {
	start := b.open(attrDest)
	defer b.close(start)
	b.address(dstAddress, d.Key.Address)
	b.be16(dstPort, d.Key.Port)
	b.u16(dstFamily, afOfAddress(d.Key.Address))
	if !full {
		return
	}
	b.u32(dstForward, forwardNumbers[d.Forward])
	b.u32(dstWeight, d.Weight)
	b.u32(dstUpper, d.Upper)
	b.u32(dstLower, d.Lower)
	if d.Tunnel != (ipvsctl.Tunnel{}) {
		b.attr(dstTunnelType, byte(d.Tunnel.Type))
		b.be16(dstTunnelPort, d.Tunnel.Port)
		b.u16(dstTunnelFlags, uint16(d.Tunnel.Flags))
	}
}

// forwardNumbers maps each forwarding method to the kernel's number for it.
var forwardNumbers = [...]uint32{
	ipvsctl.DR:    fwdDirect,
	ipvsctl.TUN:   fwdTunnel,
	ipvsctl.NAT:   fwdNAT,
	ipvsctl.Local: fwdLocal,
}

// afOf returns the kernel's AF_* number of a family.
func afOf(f ipvsctl.Family) uint16 {
	if f == ipvsctl.IPv6 {
		return afInet6
	}
	return afInet
}

func afOfAddress(a netip.Addr) uint16 {
	if a.Is4() {
		return afInet
	}
	return afInet6
}
