package pairverdict

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestWorstOfferIsTheVerdict(t *testing.T) {
	well := Offer{Node: "lvs1", Addresses: []string{"203.0.113.10"}, Offered: true}
	planned := Offer{
		Node:      "lvs1",
		Addresses: []string{"203.0.113.11"},
		Why:       "it is in maintenance",
		Lingers:   3 * time.Second,
	}
	failed := Offer{
		Node:      "lvs1",
		Addresses: []string{"203.0.113.12"},
		Why:       "process bird is down",
		Failed:    true,
	}
	kept := failed
	kept.Offered = true
	tests := []struct {
		offers []Offer
		state  api.PairState
		text   string
	}{
		{[]Offer{well}, api.PairOK, "OK: lvs1 offers 203.0.113.10 to the routers."},
		{[]Offer{well, planned}, api.PairWithdrawn,
			"Withdrawn: lvs1 does not offer 203.0.113.11, because it is in maintenance; it still accepts packets for 3 s."},
		{
			[]Offer{planned, failed}, api.PairNotServed,
			"Withdrawn: lvs1 does not offer 203.0.113.12, because process bird is down.",
		},
		{[]Offer{kept}, api.PairNotServed, "Not served: lvs1 offers 203.0.113.12 to the routers, but process bird is down."},
	}
	for _, test := range tests {
		v := JudgeOffers(test.offers)
		served := test.state == api.PairOK
		if v.Served != served {
			t.Errorf("%s: served is %v, want %v", test.text, v.Served, served)
		}
		if len(v.Lines) != len(test.offers) {
			t.Errorf("lines %q, want one for each of %d offers", v.Lines, len(test.offers))
		}
		if v.State != test.state || v.Text != test.text {
			t.Errorf("got %+v, want %s and %q", v, test.state, test.text)
		}
	}
}
