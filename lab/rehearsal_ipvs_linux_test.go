package lab

import (
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestADrillWithServicesByIPVS(t *testing.T) {
	p := newPair(t, patient(DefaultSpec(ForwardDR)))
	drills := []string{"server", "failover", "reload", "upgrade", "checker", "director", "speaker", "interface", "node"}
	for _, fault := range drills {
		p.well()
		p.drillUnmeasured(fault)
		p.served(p.answerers()...)
		p.holds(p.d1)
	}
	happened, err := p.api(p.d1).Events(bound(t, patience), api.EventsRequest{})
	p.must(err)
	var orders []string
	for _, e := range happened.Events {
		if e.Subject == "disable" || e.Subject == "enable" {
			orders = append(orders, e.Subject)
		}
	}
	if !slices.Equal(orders, []string{"disable", "enable"}) {
		t.Errorf("events of the real server: %q, want disable and enable", orders)
	}
}
