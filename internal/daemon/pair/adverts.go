package pair

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// Hear sets what the adverts of the others show, from a report of the speaker that has the given age.
func (p *Pair) Hear(routers []vrrp.RouterStatus, age time.Duration) {
	p.Heard = make(map[string]netip.Addr)
	p.Advertised = make(map[string][]netip.Addr)
	p.Incompatible = make(map[string]*vrrp.Incompatible)
	for _, r := range routers {
		p.Incompatible[r.Name] = r.Incompatible
		h := r.Heard
		if h == nil || h.Priority == 0 { // a master resigns with priority 0
			continue
		}
		if h.Age+age < masterDownIntervals*h.Interval {
			p.Heard[r.Name] = h.From
			p.Advertised[r.Name] = r.HeardAddresses
		}
	}
}
