package status

import (
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestOfferWithoutAQuorumIsNotWellInAPanic(t *testing.T) {
	var v View
	v.Config = configtest.Pair("lvs1")
	v.Offers = map[string]nodeview.Offer{"edge": {State: api.AnycastOffered}}
	for quorum, well := range map[desired.Quorum]bool{desired.QuorumMet: true, desired.QuorumLost: false} {
		v.Pools = map[ipvsctl.ServiceKey]desired.Pool{configtest.WebKey: {State: api.PoolPanic, Quorum: quorum}}
		if o := v.offer(api.AnycastStatus{Name: "edge"}); o.Well() != well {
			t.Errorf("with the quorum %v: %s", quorum, o.Line())
		}
	}
}

func TestAnycastHasAVerdictWithoutTheKernel(t *testing.T) {
	block := config.Anycast{Name: "dns", Addresses: []netip.Addr{netip.MustParseAddr("203.0.113.1")}}
	got := JudgeAnycast(eligibility.Inputs{
		Config: &config.Config{Node: "a", Anycast: []config.Anycast{block}},
		Offers: map[string]nodeview.Offer{
			"dns": {State: api.AnycastWithdrawn, Why: "process bird is down", Cause: api.CauseTracker},
		},
	})
	if got.Cause.Name != api.CauseTracker || got.Cause.Node != "a" {
		t.Errorf("the cause is %+v", got.Cause)
	}
	if want := "Withdrawn: a does not offer 203.0.113.1, because process bird is down."; got.Text != want {
		t.Errorf("got %q, want %q", got.Text, want)
	}
}
