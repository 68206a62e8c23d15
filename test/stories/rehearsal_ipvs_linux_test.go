package stories

import (
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
)

// The acceptance table has the drill "failover".
func TestADrillWithServicesByIPVS(t *testing.T) {
	p := newPair(t, forSlowMachine(lab.DefaultSpec(lab.ForwardDR)))
	drills := []string{"server", "reload", "upgrade", "checker", "director", "speaker", "interface", "node"}
	for _, fault := range drills {
		p.awaitHealthy()
		p.drillUnmeasured(fault)
		p.awaitServedBy(p.answerers()...)
		p.awaitHolders(p.d1)
	}
	happened, err := p.api(p.d1).Events(timeoutContext(t, patience), api.EventsRequest{})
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
