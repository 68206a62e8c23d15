package simulate_test

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

func TestReloadAllowsExistingElectionFault(t *testing.T) {
	router := block("edge", 51, "priority = { lvs1 = 150, lvs2 = 100 }")
	read := func(text string) *config.Config {
		t.Helper()
		cfg, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: text}}, load.Options{Node: "lvs1", Ahead: true})
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}
	fault := "peers = [\"198.51.100.1\"]\n"
	other := block("inside", 52, "priority = { lvs1 = 150, lvs2 = 100 }")
	otherInCapitals := strings.Replace(other, "lvs2", "LVS2", 1)
	tests := []struct {
		name         string
		before, next string
		refused      bool
	}{
		{"a new fault", router, router + fault, true},
		{"the same fault", router + fault, router + fault + "preempt = false\n", false},
		{"a second fault", router + fault, router + fault + other + fault, true},
		{"a node in another case", router, router + otherInCapitals, true},
		{"a fault less", router + fault, router, false},
	}
	for _, test := range tests {
		wrong := simulate.Worsened(read(test.before), read(test.next), desired.Routers)
		refused := len(wrong) > 0
		if refused != test.refused {
			t.Errorf("%s: %v", test.name, wrong)
		}
	}
}
