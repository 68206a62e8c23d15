package ipvsnl

import (
	"fmt"
	"math"
	"net/netip"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// Attributes of a synchronization daemon.
const (
	attrDaemon = 3

	daemonState     = 1 // u32: the role
	daemonInterface = 2 // NUL-terminated
	daemonID        = 3 // u32
	daemonMaxLen    = 4 // u16
	daemonGroup     = 5 // be32
	daemonGroup6    = 6 // 16 bytes
	daemonPort      = 7 // u16, in host byte order
	daemonTTL       = 8 // u8
)

const (
	cmdNewDaemon = 9
	cmdDelDaemon = 10
	cmdGetDaemon = 11
)

// maxInterfaceLen is the maximum length of an interface name (IFNAMSIZ without its NUL).
const maxInterfaceLen = 15

// daemon appends a request about a daemon. It includes the settings if full is true, and otherwise only the role.
func (b *buffer) daemon(cmd uint8, d ipvsctl.SyncDaemon, full bool) error {
	if d.Interface == "" || len(d.Interface) > maxInterfaceLen {
		return fmt.Errorf("%w: %q is not the name of an interface", ipvsctl.ErrInvalid, d.Interface)
	}
	d = d.Canonical()
	b.header(cmd)
	start := b.open(attrDaemon)
	defer b.close(start)
	b.u32(daemonState, uint32(d.Role))
	if !full {
		return nil
	}
	b.text(daemonInterface, d.Interface)
	b.u32(daemonID, uint32(d.ID))
	if d.MaxLen != 0 {
		b.u16(daemonMaxLen, d.MaxLen)
	}
	if d.Group.Is4() {
		b.attr(daemonGroup, d.Group.AsSlice()...)
	} else {
		b.address(daemonGroup6, d.Group)
	}
	b.u16(daemonPort, d.Port)
	b.attr(daemonTTL, d.TTL)
	return nil
}

func decodeDaemon(message []byte) (ipvsctl.SyncDaemon, error) {
	var d ipvsctl.SyncDaemon
	err := eachNested(message, attrDaemon, "sync daemon", func(typ uint16, v value) error {
		switch typ {
		case daemonState, daemonID:
			var n uint32
			if err := v.u32(&n); err != nil {
				return err
			}
			if n > math.MaxUint8 {
				return fmt.Errorf("%d is above 255", n)
			}
			if typ == daemonState {
				d.Role = ipvsctl.SyncRole(n)
			} else {
				d.ID = uint8(n)
			}
		case daemonInterface:
			return v.text(&d.Interface)
		case daemonMaxLen:
			return v.u16(&d.MaxLen)
		case daemonGroup, daemonGroup6:
			var ok bool
			d.Group, ok = netip.AddrFromSlice(v)
			if !ok {
				return fmt.Errorf("no address: %d bytes", len(v))
			}
		case daemonPort:
			return v.u16(&d.Port)
		case daemonTTL:
			return v.u8(&d.TTL)
		}
		return nil
	})
	return d, err
}
