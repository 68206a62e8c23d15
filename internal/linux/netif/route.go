package netif

import "net/netip"

// Route is a next hop and its properties.
type Route struct {
	Gateway   netip.Addr `json:"gateway"` // the zero value if the destination is on the link
	Interface string     `json:"interface"`
	Source    netip.Addr `json:"source"`        // preferred; may be the zero value
	Metric    int        `json:"metric"`        // the lower one wins
	MTU       int        `json:"mtu,omitempty"` // zero if the route has none
	MSS       int        `json:"mss,omitempty"` // advertised to TCP peers; zero if the route has none
	Local     bool       `json:"local"`         // the destination is this host itself
}

// String returns "via 192.0.2.1 on eth0", "on link eth0", or an empty text for the zero Route.
func (r Route) String() string {
	switch {
	case r.Gateway.IsValid():
		return "via " + r.Gateway.String() + " on " + r.Interface
	case r.Interface != "":
		return "on link " + r.Interface
	}
	return ""
}
