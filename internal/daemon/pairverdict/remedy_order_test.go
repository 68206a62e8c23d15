package pairverdict

import (
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
)

func TestEndingAMaintenanceComesBeforeStartingANode(t *testing.T) {
	now := time.Now()
	f := eligibility.Facts{
		Now:     now,
		Silence: time.Minute,
		Nodes: []eligibility.Node{
			{Name: "a", Stopped: true, LastMessage: now},
			{Name: "b", Maintenance: true, LastMessage: now},
		},
	}
	router := eligibility.Router{Members: []eligibility.Member{{Node: "a"}, {Node: "b"}}}
	got := (facts{f}).nodeRemedy(api.PairNotServed, router)
	if !strings.HasPrefix(got, "run haldir maintenance off on b if it can serve now") {
		t.Errorf("the remedy is %q", got)
	}
}
