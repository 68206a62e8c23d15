package netif

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// The devices that decapsulate packets from any sender. Each comes with its kernel module. Packets
// in GUE go to one of the first three.
const (
	DeviceIPIP   = "tunl0"   // IPv4 in IPv4
	DeviceSIT    = "sit0"    // IPv6 in IPv4
	DeviceIP6    = "ip6tnl0" // IPv4 or IPv6 in IPv6
	DeviceGRE    = "gre0"    // IPv4 or IPv6 in GRE over IPv4
	DeviceIP6GRE = "ip6gre0" // IPv4 or IPv6 in GRE over IPv6
)

// TunnelDevices lists the names of the devices, sorted.
func TunnelDevices() []string {
	return []string{DeviceGRE, DeviceIP6GRE, DeviceIP6, DeviceSIT, DeviceIPIP}
}

// Tunnel is the state of a tunnel device that RestoreTunnel restores.
type Tunnel struct {
	Name   string `json:"name"`
	Exists bool   `json:"exists"`
	Up     bool   `json:"up"`  // administratively
	MTU    int    `json:"mtu"` // bytes
	// Inside is the protocol that DeviceIP6 decapsulates: 41 for IPv6 (the default of the
	// kernel module), 4 for IPv4, zero for both. It is zero for other devices.
	Inside uint8 `json:"inside,omitempty"`
}

// v4compatible is the prefix of the addresses that the kernel adds to DeviceSIT for each IPv4 address of the host (RFC
// 4291, section 2.5.5.1).
var v4compatible = netip.MustParsePrefix("::/96")

// ByKernel reports whether the kernel itself adds an address to a tunnel, and removes it when
// the device goes down.
func ByKernel(a Address) bool {
	addr := a.Prefix.Addr()
	compatibleOnSIT := a.Interface == DeviceSIT && v4compatible.Contains(addr)
	return addr.IsLinkLocalUnicast() || compatibleOnSIT
}

// TunnelDevice returns the device that decapsulates a tunnel's packets, and the number of bytes that encapsulation adds
// to each packet. The argument kind is "ipip", "gue" or "gre", and checksum is "none", "full" or "remote". The flags
// inner6 and outer6 are true if the inner or the outer packet is IPv6.
func TunnelDevice(kind, checksum string, inner6, outer6 bool) (device string, overhead int) {
	device = DeviceIPIP
	overhead = rawip.Header4
	switch {
	case outer6:
		device = DeviceIP6
		overhead = rawip.Header6
	case inner6:
		device = DeviceSIT
	}
	switch kind {
	case "gre":
		device = DeviceGRE
		if outer6 {
			device = DeviceIP6GRE
		}
		overhead += 4 // GRE
		if checksum == "full" {
			overhead += 4 // the checksum, and a reserved field
		}
	case "gue":
		overhead += 8 + 4 // UDP and GUE
		if checksum == "remote" {
			overhead += 8 // private data for the remote checksum
		}
	}
	return device, overhead
}
