package load

import (
	"errors"
	"fmt"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestOnlyUnknownVIPsThatAreShownGetASuggestion(t *testing.T) {
	text := "[[vrrp]]\nname = 'web'\ninterface = 'eth0'\nrouter_id = 1\naddresses = ['192.0.2.1/24', '192.0.2.2/24']\n"
	const services = config.MostShown + 10
	for i := range services {
		text += fmt.Sprintf("[[service]]\nname = 's%d'\nlisten = ['192.0.3.1:%d']\nforward = 'nat'\n"+
			"real = [{ address = '10.0.0.1' }]\n", i, 1000+i)
	}
	_, err := tryLoadText(t, text, Options{Node: "lvs1"})
	found, _ := errors.AsType[config.Diagnostics](err)
	if len(found) != services {
		t.Fatalf("%d errors, want %d: %v", len(found), services, err)
	}
	for i, d := range found {
		if shown := i < config.MostShown; (d.Suggestion != "") != shown {
			t.Errorf("error %d has the suggestion %q", i, d.Suggestion)
		}
	}
}
