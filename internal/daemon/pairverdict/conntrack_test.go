package pairverdict

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestFullConntrackTableIsNamedInPlaceOfTheFirewall(t *testing.T) {
	for _, want := range []api.PairState{api.PairDiffers, api.PairTwoMasters} {
		f := healthyFacts()
		f.Nodes[0].ConntrackFull = true
		f.Nodes[0].DropsSent = true
		f.Routers[0].Members[1].Master = want == api.PairTwoMasters
		v := Judge(f)
		namesTable := strings.Contains(v.Text, "conntrack table is full on lvs1")
		if v.State != want || !namesTable || strings.Contains(v.Text, "firewall") {
			t.Errorf("got %s with %q, want %s", v.State, v.Text, want)
		}
		if v.Remedy != "raise nf_conntrack_max on lvs1; haldir status there prints the command" {
			t.Errorf("the remedy is %q", v.Remedy)
		}
	}
}

func TestConntrackTableOfASilentNodeIsUnknown(t *testing.T) {
	f := healthyFacts()
	f.Nodes[1].ConntrackFull = true
	f.Nodes[1].LastMessage = now.Add(-time.Minute)
	if v := Judge(f); strings.Contains(v.Text, "conntrack") {
		t.Error(v.Text)
	}
}
