package arp

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
)

// VirtualRouter returns the VRID of a virtual MAC address (RFC 9568, section 7.3). ok is false for any other MAC
// address. All hosts that run a virtual router share its virtual MAC address.
func VirtualRouter(mac net.HardwareAddr) (vrid uint8, ok bool) {
	if len(mac) != 6 || !bytes.HasPrefix(mac, []byte{0x00, 0x00, 0x5e, 0x00}) || (mac[4] != 1 && mac[4] != 2) {
		return 0, false
	}
	return mac[5], true
}

// ownMACs returns the set of MAC addresses that only this host has. The keys are string(mac).
func ownMACs() map[string]bool {
	own := make(map[string]bool)
	interfaces, _ := net.Interfaces() // after an error, no answer counts as our own
	for _, ifi := range interfaces {
		if _, shared := VirtualRouter(ifi.HardwareAddr); !shared {
			own[string(ifi.HardwareAddr)] = true
		}
	}
	return own
}

// echoes recognises the answers of this host's virtual MAC addresses, on a switch that returns frames to their sender.
// Such an answer equals that of a second master. But it follows a probe that has returned, and there is only one for
// each such probe.
type echoes struct {
	sender   net.HardwareAddr   // of the probes
	returned map[netip.Addr]int // the probes that have returned and had no such answer yet
}

// own reports whether a packet is a probe of this host, or its own answer to one.
func (e *echoes) own(c Claim) bool {
	if c.Asked.IsValid() && bytes.Equal(c.MAC, e.sender) {
		e.returned[c.Asked]++
		return true
	}
	if _, virtual := VirtualRouter(c.MAC); !virtual || e.returned[c.Address] == 0 {
		return false
	}
	e.returned[c.Address]--
	interfaces, _ := net.Interfaces() // after an error, no answer counts as our own
	return slices.ContainsFunc(interfaces, func(ifi net.Interface) bool {
		return ifi.Flags&net.FlagUp != 0 && bytes.Equal(ifi.HardwareAddr, c.MAC)
	})
}

// own reports whether a packet from mac, received on ifname, was sent by this host. Several hosts can share a virtual
// MAC address, so such an address counts as ours only if the receiving interface has it.
func (a *Announcer) own(ifname string, mac net.HardwareAddr) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, shared := VirtualRouter(mac)
	for name, own := range a.macs {
		if (name == ifname || !shared) && bytes.Equal(own, mac) {
			return true
		}
	}
	return false
}
