package elections

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
)

func TestMasterFailsClients(t *testing.T) {
	type node = eligibility.Node
	web, both := []string{"web"}, []string{"web", "mail"}
	tests := map[string]struct {
		master, here node
		outage       string
		want         bool
	}{
		"a healthy master":          {node{}, node{}, "", false},
		"a closed port":             {node{}, node{}, "port 80 is closed", true},
		"an empty pool":             {node{Unserved: web}, node{}, "", true},
		"that's empty here too":     {node{Unserved: web}, node{Unserved: web}, "", false},
		"or not checked here yet":   {node{Unserved: web}, node{Unchecked: web}, "", false},
		"all pools empty on both":   {node{Unserved: both}, node{Unserved: both}, "", true},
		"a pool added by a reload":  {node{Unchecked: web}, node{}, "", false},
		"another router's services": {node{Unserved: []string{"dns", "ntp"}}, node{}, "", false},
	}
	for name, test := range tests {
		test.master.Name, test.master.LastMessage = "lvs2", noon
		test.here.Name, test.here.Here = "lvs1", true
		members := []eligibility.Member{
			{Node: "lvs1", CanTakeOver: true},
			{Node: "lvs2", Master: true, Outage: test.outage},
		}
		f := eligibility.Facts{
			Now:     noon,
			Nodes:   []node{test.here, test.master},
			Routers: []eligibility.Router{{Name: "edge", Services: both, Members: members}},
		}
		if got := masterFailsClients(f, "lvs1"); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}
