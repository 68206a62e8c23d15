package eligibility

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// HearAdverts sets what the adverts of the others show, from a report of the speaker that has the given age.
func (in *Inputs) HearAdverts(routers []vrrp.RouterStatus, age time.Duration) {
	in.AdvertSenders = make(map[string]netip.Addr)
	in.Advertised = make(map[string][]netip.Addr)
	in.Incompatible = make(map[string]*vrrp.Incompatible)
	in.Sources = make(map[string]netip.Addr)
	for _, r := range routers {
		in.Sources[r.Name] = r.Source
		in.Incompatible[r.Name] = r.Incompatible
		h := r.Heard
		if h == nil || h.Priority == 0 { // a master resigns with priority 0
			continue
		}
		if h.Age+age < vrrpstate.MasterDownIntervals*h.Interval {
			in.AdvertSenders[r.Name] = h.From
			in.Advertised[r.Name] = r.HeardAddresses
		}
	}
}
