package render

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

func TestCheckLayouts(t *testing.T) {
	const router = `[[vrrp]]
name = 'edge'
interface = 'eth0'
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ['192.0.2.100/24']
`
	const (
		threeTrackers = "track = [{ interface = 'eth1' }, { process = 'named', weight = -60 }, " +
			"{ process = 'ntpd', weight = 5 }]"
		weightedTracker = "track = [{ process = 'named', weight = -60 }]"
		leaderTrackers  = "track = [{ check = { type = 'http', port = 8008, path = '/primary' }, leader = true }, " +
			"{ check = { port = 5432 } }]"
	)
	const service = `[[service]]
name = 'web'
listen = ['192.0.2.100:80']
forward = 'dr'
real = [{ address = '192.0.2.11' }]`
	ownedRouter := strings.Replace(router, "150", "255", 1)
	tests := map[string]struct{ node, text string }{
		"plain":       {"lvs1", router},
		"trackers":    {"lvs1", router + threeTrackers},
		"owner":       {"lvs1", ownedRouter + weightedTracker},
		"leader":      {"lvs1", router + leaderTrackers},
		"real-server": {"rs1", router + service},
	}
	for name, test := range tests {
		file := filepath.Join(t.TempDir(), "haldir.toml")
		if err := os.WriteFile(file, []byte(test.text), 0o644); err != nil {
			t.Fatal(err)
		}
		cfg, err := source.File{Path: file, Node: test.node}.Load()
		if err != nil {
			t.Fatal(err)
		}
		elections, _, _ := simulate.Check(cfg, desired.Routers)
		text := Fit(Check(cfg, elections, cfg.Services), 80)
		checkGolden(t, "check-"+name+".txt", []byte(text))
	}
}

func TestPrintPools(t *testing.T) {
	at := netip.MustParseAddrPort
	candidates := []desired.Candidate{
		{
			Service: "web",
			Listen:  at("192.0.2.100:80"),
			Real:    at("192.0.2.11:80"),
			Health:  healthcheck.Up,
			Weight:  2,
			Checks: []desired.CandidateCheck{
				{
					Target:   "a",
					Health:   healthcheck.Up,
					Reason:   "answered as expected",
					Detail:   "50%",
					Duration: 1230 * time.Microsecond,
				},
				{Target: "b", Health: healthcheck.Up, Reason: "certificate expires soon", Detail: "in 3h", Warning: true},
			},
		},
		{
			Service: "web",
			Listen:  at("192.0.2.100:80"),
			Real:    at("192.0.2.12:80"),
			Health:  healthcheck.Unknown,
			Weight:  1,
			Checks: []desired.CandidateCheck{
				{Target: "c", Health: healthcheck.Unknown, Reason: "out of resources"},
			},
		},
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
	PrintPools(&got, candidates, noColour)
	if got.String() != want {
		t.Errorf("got:\n%s\nwant:\n%s", got.String(), want)
	}
}
