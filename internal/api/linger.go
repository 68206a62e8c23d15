package api

// LingerStatus is a [[vrrp]] block that this node has handed over, and whose open TCP connections finish here.
type LingerStatus struct {
	Router string `json:"router"` // the name of the block
	// Connections is how many are still open. It is absent until they have been counted.
	Connections int          `json:"connections,omitempty"`
	Left        Milliseconds `json:"left_ms"` // the time until the remaining connections are reset
}

// RelayStatus is a [[vrrp]] block that this node has taken over, and whose previous master still has connections.
type RelayStatus struct {
	Router string `json:"router"` // the name of the block
	To     string `json:"to"`     // the node to which this node relays the segments of these connections
	// Stalled is how many connections this node has stopped relaying because their segments went unanswered.
	Stalled int `json:"stalled,omitempty"`
}
