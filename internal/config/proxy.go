package config

import (
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Proxy declares that every node runs an interchangeable server for a block's VIPs. The loader turns it into trackers
// and into defaults for the block's other settings.
type Proxy struct {
	Process string   // the name of its program, or empty
	Ports   []uint16 // its TCP ports, sorted
	// Listed holds the trackers as the track setting lists them. The digest covers those, so that releases agree on it
	// even if they watch a proxy differently.
	Listed []Tracker
	// Implied lists the settings that the block got from it, as lines of a config.
	Implied []string
	// Compare is the setting of that name, or nil if it's missing. Pages follows from it, or from its default.
	Compare []Secret
	Pages   []Page
}

// Page is a URL that each node requests from its own proxy, so that the answers can be compared.
type Page struct {
	ID      string // stands for the URL in messages between nodes
	URL     Secret
	Label   string         // the URL without the parts that may be secret
	Host    string         // the URL's host name, or empty if it has an IP address
	Address netip.AddrPort // where the proxy listens on this node
}

// Pages returns the pages of all proxies on this node, each once.
func (c *Config) Pages() (all []Page) {
	for i := range c.VRRP {
		if block := &c.VRRP[i]; block.Proxy != nil && block.RunsHere() {
			all = slicesx.Include(all, block.Proxy.Pages...)
		}
	}
	return all
}

// IsWeb reports whether a port is one of the proxy's, and is meant for HTTP or HTTPS.
func (p *Proxy) IsWeb(port uint16) bool {
	compared := slices.ContainsFunc(p.Pages, func(page Page) bool { return page.Address.Port() == port })
	return slices.Contains(p.Ports, port) && (port == 80 || port == 443 || compared)
}
