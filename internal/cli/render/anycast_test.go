package render

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestAnycastNodeSpeaksOfNoMaster(t *testing.T) {
	s := api.Status{
		Node: "lvs1",
		Pair: api.PairStatus{State: "ok", Nodes: []string{"lvs1"}},
		Anycast: []api.AnycastStatus{{
			Name:      "edge",
			State:     "offered",
			Addresses: []api.AddressStatus{{Address: "203.0.113.10/32", Interface: "haldir0"}},
		}},
		Services: []api.ServiceStatus{{Name: "web", Router: "edge"}},
	}
	words := strings.Fields(Overview(s, noColour))
	text := strings.Join(words, " ")
	if !strings.Contains(text, "edge 203.0.113.10 haldir0 lvs1 offered") || strings.Contains(text, "master") {
		t.Errorf("the overview is %q", text)
	}
	const intended = false
	warning := OnlyHere(s, intended)
	if !strings.Contains(warning, "repeat the command on each node") {
		t.Errorf("an override gets the warning %q", warning)
	}
}
