package pairverdict

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func TestEachPartHasItsOwnStateAndRemedy(t *testing.T) {
	f := healthyFacts()
	f.Routers[0].Services = []string{"web", "mail", "new"}
	f.Routers[1].Members[0].Lack = serversDown("tcp 127.0.0.1:80")
	f.Nodes[0].Unchecked = []string{"new"}
	f.Nodes[1].Unchecked = []string{"new"}
	f.Nodes[0].Unserved = []string{"web"}
	f.Nodes[1].Unserved = []string{"web"}
	f.Nodes[1].OtherConfig = true
	parts := Parts(f, Judge(f))
	got := slicesx.Map(parts, func(p Part) string { return p.Name + ": " + string(p.State) })
	want := []string{
		"service web: not served", "service mail: ok", "edge: ok", "inside: not served", "node lvs1: ok", "node lvs2: ok",
	}
	if !slices.Equal(got, want) {
		t.Fatalf("parts %q, want %q", got, want)
	}
	web := NewsOf(parts[:1], parts[1:], api.PairNotServed, now)
	const text = "Not served: too few real servers of web answer clients. This affects service web. " +
		"Still not served: inside."
	if web.Text != text || !strings.HasPrefix(web.Remedy, "fix the real servers") {
		t.Errorf("the news of web is %+v", web)
	}
	if remedy := parts[3].Remedy; !strings.HasPrefix(remedy, "start ") {
		t.Errorf("the remedy for inside is %q", remedy)
	}
}

func TestANodeThatStartsHasNoFailedCheck(t *testing.T) {
	f := healthyFacts()
	f.Routers[0].Services = nil
	f.Routers[0].Members[1].CanTakeOver = false
	f.Routers[0].Members[1].Ineligible = hindrance.Of(hindrance.Starting)
	f.Routers[1].Members[1].Lack = serversDown("tcp 127.0.0.1:80")
	parts := Parts(f, Judge(f))
	if starting := parts[0]; starting.State != api.PairNotRedundant || starting.CheckFails {
		t.Errorf("with a backup that starts: %+v", starting)
	}
	if crashed := parts[1]; !crashed.CheckFails {
		t.Errorf("with a dead server: %+v", crashed)
	}
}

func TestNodeIsImpliedWhileARouterIsServed(t *testing.T) {
	f := healthyFacts()
	for i, want := range []bool{true, false} {
		f.Routers[i].Members[0].Lack = serversDown("tcp 127.0.0.1:80")
		for _, p := range Parts(f, Judge(f)) {
			if p.IsNode && p.Implied != want {
				t.Errorf("with %d of 2 routers down, %s is implied: %v", i+1, p.Name, p.Implied)
			}
		}
	}
}
