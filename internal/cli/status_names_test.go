package cli

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

func TestStatusAcceptsTheNameOfEachNode(t *testing.T) {
	s := api.Status{
		Node:      "here",
		Pair:      api.PairStatus{Nodes: []string{"here", "heard", "unheard"}},
		Routers:   []api.RouterStatus{{Name: "edge"}},
		Directors: []api.DirectorStatus{{Node: "heard"}},
	}
	type counts struct{ routers, directors, unknown int }
	tests := map[string]counts{"here": {routers: 1}, "heard": {directors: 1}, "unheard": {}, "typo": {unknown: 1}}
	for name, want := range tests {
		selected, unknown := filterByName(s, []string{name})
		got := counts{len(selected.Routers), len(selected.Directors), len(unknown)}
		if got != want {
			t.Errorf("%s: %+v, want %+v", name, got, want)
		}
	}
}
