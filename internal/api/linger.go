package api

// LingerStatus is a [[vrrp]] block that this node has handed over, and whose open TCP connections finish here.
type LingerStatus struct {
	Router string `json:"router"` // the name of the block
	// Connections is how many are still open. It is absent until they have been counted.
	Connections int          `json:"connections,omitempty"`
	Left        Milliseconds `json:"left_ms"` // the time until the remaining connections are reset
	// Ports breaks Connections down by port.
	Ports []LingerPort `json:"ports,omitempty"`
}

// LingerPort counts the lingering connections to one port of a block's VIPs.
type LingerPort struct {
	// Port is absent for IPVS services that have a firewall mark or listen on all ports.
	Port        uint16 `json:"port,omitempty"`
	Connections int    `json:"connections"` // how many are still open
}

// RelayStatus is a [[vrrp]] block that this node has taken over, and whose previous master still has connections.
type RelayStatus struct {
	Router string `json:"router"` // the name of the block
	To     string `json:"to"`     // the node to which this node relays the segments of these connections
	// Stalled is how many connections this node has stopped relaying because their segments went unanswered.
	Stalled int `json:"stalled,omitempty"`
	// Linger is that node's own account, which may be a few seconds old. It needs a pair key.
	Linger *LingerStatus `json:"linger,omitempty"`
}
