package pairverdict

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

func TestQuorumLineNamesWhereClientsGo(t *testing.T) {
	var f facts
	f.Fallbacks = map[string]desired.Fallback{"web": {}, "db": {Sorry: "192.0.2.12"}, "mail": {Sorry: "local"}}
	f.WithPanic = []string{"web", "shop"}
	for services, want := range map[string]string{
		"dns":     "of dns answer clients.",
		"web":     "of web pass their checks; clients go to the failed servers.",
		"shop":    "of shop are known to work.",
		"db":      "of db answer clients; clients go to the sorry server 192.0.2.12.",
		"db mail": "of db and mail answer clients; clients go to their sorry servers.",
		"db web":  "; clients of web go to the failed servers; clients of db go to the sorry server 192.0.2.12.",
	} {
		if got := f.quorumLine(strings.Fields(services)); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want it to end with %q", got, want)
		}
	}
}
