package render

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

func TestPriorityRangesArePrinted(t *testing.T) {
	var out strings.Builder
	printPriorityRanges(&out, simulate.Outcome{Nodes: []simulate.Node{
		{Node: "lvs1", Priority: 150, PriorityRange: config.PriorityRange{Low: 90, High: 150, Out: true, Worst: []config.TrackerEffect{
			{Tracker: "interface eth1", Effect: "out"}, {Tracker: "process named", Effect: "-60"},
		}}},
		{Priority: 255, PriorityRange: config.PriorityRange{Low: 255, High: 255, Worst: []config.TrackerEffect{{Tracker: "process named", Effect: "nothing"}}}},
	}})
	want := `  node          base  with trackers    if down
  lvs1          150   90..150, or out  interface eth1: out; process named: -60
  (every node)  255   255              process named: nothing
`
	if out.String() != want {
		t.Errorf("printed:\n%swant:\n%s", out.String(), want)
	}
	out.Reset()
	if printPriorityRanges(&out, simulate.Outcome{Nodes: []simulate.Node{{Node: "lvs1"}}}); out.String() != "" {
		t.Errorf("without trackers:\n%s", out.String())
	}
}

func TestPrintPools(t *testing.T) {
	at := netip.MustParseAddrPort
	candidates := []desired.Candidate{
		{Service: "web", Listen: at("192.0.2.100:80"), Real: at("192.0.2.11:80"), Health: healthcheck.Up, Weight: 2, Checks: []desired.CandidateCheck{
			{Target: "a", Health: healthcheck.Up, Reason: "answered as expected", Detail: "50%", Duration: 1230 * time.Microsecond},
			{Target: "b", Health: healthcheck.Up, Reason: "certificate expires soon", Detail: "in 3h", Warning: true},
		}},
		{Service: "web", Listen: at("192.0.2.100:80"), Real: at("192.0.2.12:80"), Health: healthcheck.Unknown, Weight: 1, Checks: []desired.CandidateCheck{
			{Target: "c", Health: healthcheck.Unknown, Reason: "out of resources"},
		}},
		{Service: "dns", Listen: at("192.0.2.100:53"), Real: at("192.0.2.13:53"), Weight: 1},
	}
	want := `
service "web" at 192.0.2.100:80
  192.0.2.11:80  in       weight 2  a: answered as expected, 50% in 1.23ms; warning: b: certificate expires soon, in 3h
  192.0.2.12:80  unknown  weight 1  out of resources

service "dns" at 192.0.2.100:53
  192.0.2.13:53  in  weight 1  not checked
`
	var got strings.Builder
	PrintPools(&got, candidates, Paint(false))
	if got.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", got.String(), want)
	}
}
