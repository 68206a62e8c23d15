package render

import (
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

const edgeBlock = `[[vrrp]]
name = 'edge'
interface = 'eth0'
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ['192.0.2.100/24']
`

func TestCheckLayouts(t *testing.T) {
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
	const sync = "\n[connection_sync]\ninterface = 'eth0'\nid = 1"
	ownedRouter := strings.Replace(edgeBlock, "150", "255", 1)
	tests := map[string]struct{ node, text string }{
		"plain":       {"lvs1", edgeBlock},
		"trackers":    {"lvs1", edgeBlock + threeTrackers},
		"owner":       {"lvs1", ownedRouter + weightedTracker},
		"leader":      {"lvs1", edgeBlock + leaderTrackers},
		"sync":        {"lvs1", edgeBlock + service + sync},
		"real-server": {"rs1", edgeBlock + service},
	}
	for name, test := range tests {
		text := Fit(checkText(t, test.node, test.text), 80)
		checkGolden(t, "check-"+name+".txt", []byte(text))
	}
}

// checkText returns what haldir check prints for a valid file.
func checkText(t *testing.T, node, text string) string {
	t.Helper()
	return checkTextOn(t, node, text, true /* mayLinger */)
}

func checkTextOn(t *testing.T, node, text string, mayLinger bool) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "haldir.toml")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	cfg, err := source.File{Path: file, Node: node}.Load()
	if err != nil {
		t.Fatal(err)
	}
	elections, _, _ := simulate.Check(cfg, desired.Routers)
	return Check(cfg, elections, cfg.Services, func() bool { return mayLinger })
}

func TestTrackerEffectAllowsForKeepIfAllDown(t *testing.T) {
	const proxy = edgeBlock + "track = [{ check = { port = 80 } }]\n"
	for setting, want := range map[string]string{
		"":                        "gives up the VIP while down\n",
		"keep_if_all_down = true": "gives up the VIP while down, if another node can serve\n",
	} {
		if text := checkText(t, "lvs1", proxy+setting); !strings.Contains(text, want) {
			t.Errorf("with %q, got\n%s\nwant %q", setting, text, want)
		}
	}
}

func TestLingerIsRecommendedOnlyWhereItCanWork(t *testing.T) {
	for _, mayLinger := range []bool{true, false} {
		text := checkTextOn(t, "lvs1", edgeBlock+"track = [{ process = 'haproxy' }]\n"+
			"[[service]]\nname = 'web'\nlisten = ['192.0.2.100:80']\nreal = [{ address = '192.0.2.11' }]", mayLinger)
		if strings.Contains(text, "linger") != mayLinger {
			t.Errorf("with mayLinger %v:\n%s", mayLinger, text)
		}
	}
}

func TestAdviceNamesOnlyKeysThatHelp(t *testing.T) {
	const (
		proxy   = edgeBlock + "track = [{ check = { port = 80 } }]\n"
		service = "[[service]]\nname = 'web'\nlisten = ['192.0.2.100:80']\nreal = [{ address = '192.0.2.11' }]\n"
		all     = "linger preempt_delay keep_if_all_down"
	)
	dualStack := strings.Replace(proxy, "/24'", "/24', '2001:db8::1/64'", 1)
	tests := map[string]struct{ text, want string }{
		"a proxy":         {proxy, "preempt_delay keep_if_all_down"},
		"both families":   {dualStack, "preempt_delay keep_if_all_down"},
		"a process":       {edgeBlock + "track = [{ process = 'haproxy' }]", "preempt_delay keep_if_all_down"},
		"the quick start": {proxy + "linger = '30s'\npreempt_delay = '30s'\nkeep_if_all_down = true", ""},
		"a gateway":       {edgeBlock, "preempt_delay"},
		"a service":       {edgeBlock + service, "preempt_delay"},
		"and a server":    {proxy + service, all},
		"with the sync":   {edgeBlock + service + "[connection_sync]\ninterface = 'eth0'\nid = 1", "preempt_delay"},
		"a name server":   {edgeBlock + "track = [{ check = { type = 'dns', port = 53 } }]", "preempt_delay keep_if_all_down"},
		"peers":           {proxy + "peers = ['192.0.2.1', '192.0.2.2']", "preempt_delay keep_if_all_down"},
		"units":           {proxy + "units = ['a.service']", "preempt_delay keep_if_all_down"},
		"no preemption":   {proxy + "preempt = false", "keep_if_all_down"},
		"an owner":        {strings.Replace(edgeBlock, "150", "255", 1), ""},
		"a weight":        {edgeBlock + "track = [{ process = 'haproxy', weight = -60 }]", ""},
		"a leader":        {edgeBlock + "track = [{ check = { port = 8008 }, leader = true }]", ""},
		"BIRD":            {edgeBlock + "track = [{ process = 'bird' }]", "preempt_delay"},
	}
	keys := regexp.MustCompile(strings.ReplaceAll(all, " ", "|"))
	for name, test := range tests {
		named := keys.FindAllString(checkText(t, "lvs1", test.text), -1)
		if got := strings.Join(named, " "); got != test.want {
			t.Errorf("%s: the advice names %q, want %q", name, got, test.want)
		}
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

func TestTrackersOfASyncGroupAreListedOnce(t *testing.T) {
	inner := strings.NewReplacer("edge", "inner", "51", "52", ".100/", ".101/").Replace(edgeBlock)
	const group = "[[sync_group]]\nname = 'both'\nmembers = ['edge', 'inner']\n"
	text := checkText(t, "lvs1", edgeBlock+"track = [{ interface = 'eth7' }]\n"+inner+group)
	if strings.Count(text, "interface eth7") != 1 || !strings.Contains(text, `The trackers of "edge" apply here too`) {
		t.Errorf("got\n%s\nwant the tracker once, and a reference to it", text)
	}
}

func TestCheckDoesNotPromiseAProxyALingerThatCannotWork(t *testing.T) {
	const proxy = "[[vrrp]]\nname = 'web'\ninterface = 'eth0'\nrouter_id = 1\npriority = { web1 = 150, web2 = 100 }\n" +
		"addresses = ['192.0.2.100/24']\nproxy = { ports = [80] }"
	for _, mayLinger := range []bool{true, false} {
		text := checkTextOn(t, "web1", proxy, mayLinger)
		if strings.Contains(text, "connections survive") != mayLinger || strings.Contains(text, "can't linger") == mayLinger {
			t.Errorf("with mayLinger %v:\n%s", mayLinger, text)
		}
	}
}
