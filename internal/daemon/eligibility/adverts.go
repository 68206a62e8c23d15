package eligibility

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// HearAdverts fills in AdvertSenders, Advertised, Incompatible and Sources from the speaker's status report. age is how
// old that report is. Adverts are ignored if their sender has resigned, or if they're old enough for it to count as
// down.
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
