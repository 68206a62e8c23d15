package render

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// The output has the nodes in the order in which they apply the change.
func TestReloadOfThePairIsDescribed(t *testing.T) {
	change := api.ReloadResult{Changes: []string{"a weight"}}
	until := time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)
	result := api.ReloadResult{
		Applied: true,
		Until:   &until,
		Nodes: []api.NodeReload{
			{Node: "lvs2", ReloadResult: change},
			{Node: "lvs1"},
			{Node: "lvs3", Later: "it is silent"},
		},
	}
	const want = `on lvs2:
a weight
on lvs1:
no difference
lvs3 will apply the change, if its version accepts the config, once you have confirmed it and the node is reachable: it is silent
if lvs3 returns before that, it may take over with its old configuration
will be undone at 03:04:05 unless you run haldir confirm
`
	if got := Reload(api.ReconfigureRequest{Pair: true}, result); got != want {
		t.Errorf("%s\nwant:\n%s", got, want)
	}
}

func TestRollbackNamesTheNodes(t *testing.T) {
	const later = "lvs2 will roll back when its confirmation timeout expires, if haldir is still running there. " +
		"Starting haldir applies the config on disk, so check that first\n"
	here := []string{"a weight"}
	tests := map[string]api.ReloadResult{
		"a weight\nrolled back only on this node\n": {Changes: here},
		"a weight\nrolled back on this node; also on lvs2\n": {
			Changes: here,
			Others:  []api.Partnership{{Node: "lvs2"}},
		},
		"a weight\nrolled back on this node; lvs2 was not reached: EOF\n" + later: {
			Changes: here,
			Others:  []api.Partnership{{Node: "lvs2", Problem: "EOF"}},
		},
		"a weight\nrolled back on this node; lvs2 was not asked: it is silent\n": {
			Changes: here,
			Others:  []api.Partnership{{Node: "lvs2", Problem: api.PartnerSilent}},
		},
		"nothing to undo on this node; rolled back on lvs2\n": {Others: []api.Partnership{{Node: "lvs2"}}},
	}
	for want, result := range tests {
		if got := Reload(api.ReconfigureRequest{Previous: true}, result); got != want {
			t.Errorf("%+v: %q, want %q", result, got, want)
		}
	}
}
