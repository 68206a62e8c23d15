package netif

// Outage takes an interface down temporarily. It saves what the kernel removes when the interface goes down: routes and
// IPv6 addresses, except those that haldir added.
type Outage struct {
	Interface string `json:"interface"`
	// MAC identifies the interface, because a different interface can have the same name, for example in another
	// namespace.
	MAC string `json:"mac,omitempty"`
	// Addresses and Routes are netlink messages of the kernel.
	Addresses [][]byte `json:"addresses,omitempty"`
	Routes    [][]byte `json:"routes,omitempty"`
}
