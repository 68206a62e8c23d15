package netif

import "net"

// Link is a network interface as the kernel describes it.
type Link struct {
	Name  string
	Index int
	// Up is the administrative state.
	Up bool
	// Carrier means that the lower layer is up, and that the operational state is up or not
	// reported.
	Carrier  bool
	Loopback bool
	NoARP    bool
	MAC      net.HardwareAddr
	MTU      int    // bytes
	Master   int    // index of its bridge, bond or VRF, or zero
	Parent   int    // index of the interface below it, or zero
	Type     string // as in `ip -d link`: "device", "veth", "bridge", "ipip"...
	Virtual  bool   // a VirtualLink that haldir added
}

// Running reports whether the link is administratively up and has a carrier.
func (l Link) Running() bool { return l.Up && l.Carrier }

// Dummy reports whether the link is a dummy or the loopback interface. Such a link only holds addresses, and packets for
// them arrive on another one.
func (l Link) Dummy() bool { return l.Loopback || l.Type == "dummy" }

// namesOf returns the names of links by index.
func namesOf(links []Link) map[int]string {
	names := make(map[int]string, len(links))
	for _, l := range links {
		names[l.Index] = l.Name
	}
	return names
}
