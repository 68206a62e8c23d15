package pairverdict

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestDroppedAdvertsAreNamedInsteadOfAPort(t *testing.T) {
	f := healthyFacts()
	f.Routers = f.Routers[:1]
	f.Routers[0].Incompatible = &vrrp.Incompatible{
		From:   netip.MustParseAddr("192.0.2.2"),
		Why:    "authentication",
		Remedy: "the same authentication on all nodes",
	}
	if got := Judge(f); got.State != api.PairOK {
		t.Errorf("a node that reports to be backup: %s", got.Text)
	}

	f.Nodes[1].LastMessage = time.Time{}
	const want = "Unknown whether another node can take over: lvs1 serves, " +
		"but lvs2 may be master unnoticed, because adverts from 192.0.2.2 were dropped: authentication."
	got := Judge(f)
	if got.Text != want || got.Remedy != "the same authentication on all nodes" {
		t.Errorf("a node without messages: %s Remedy: %s", got.Text, got.Remedy)
	}
}
