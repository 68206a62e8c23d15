package render

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestHandoverNamesTheConnectionsThatSuffer(t *testing.T) {
	tests := map[string]api.HandedConnections{
		"": {},
		"edge: 3 connections cut; linger would keep them\n":         {Cut: 3, KeptBy: "linger"},
		"edge: no linger: a fault\nedge: 1 connection cut\n":        {Cut: 1, NoLinger: "a fault"},
		"edge: unknown how many connections were cut (no access)\n": {Uncounted: "no access"},
		"edge: the new master may be missing idle connections and persistence, " +
			"because the connection table wasn't fully copied: too slow\n": {Uncopied: "too slow"},
	}
	for want, connections := range tests {
		got := Handovers([]api.Handover{{Router: "edge", Node: "lvs2", Connections: connections}})
		if want = "edge: handed over to lvs2 in 0s\n" + want; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
