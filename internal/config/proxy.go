package config

import "slices"

// Proxy declares that every node runs an interchangeable server for a block's VIPs. The loader turns it into trackers
// and into defaults for the block's other settings.
type Proxy struct {
	Process string   // the name of its program, or empty
	Ports   []uint16 // its TCP ports, sorted
	// Implied lists the settings that the block got from it, as lines of a config.
	Implied []string
}

// IsWeb reports whether a port is one of the proxy's, and is meant for HTTP or HTTPS.
func (p *Proxy) IsWeb(port uint16) bool {
	return slices.Contains(p.Ports, port) && (port == 80 || port == 443)
}
