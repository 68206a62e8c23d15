package simulate_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
)

// runElections runs the elections of a configuration, on lvs1 if own is given, and otherwise on a
// host that is not a director.
func runElections(t testing.TB, text string, own ...netip.Addr) ([]simulate.Outcome, []simulate.Problem) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "haldir.toml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := load.Files(path, load.Options{Node: "lvs1"})
	if err != nil {
		t.Fatal(err)
	}
	return simulate.Elections(cfg, own, desired.Routers)
}

// block returns a [[vrrp]] block with additional keys.
func block(name string, id int, keys ...string) string {
	return fmt.Sprintf("[[vrrp]]\nname = %q\ninterface = \"eth0\"\nrouter_id = %d\naddresses = [\"192.0.2.%d/24\"]\n%s\n",
		name, id, id, strings.Join(keys, "\n"))
}

// formatOutcome returns an outcome as one line of text.
func formatOutcome(o simulate.Outcome) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: winner %q, first stays %v", o.VRRP, o.Winner, o.FirstStays)
	for _, n := range o.Nodes {
		fmt.Fprintf(&b, "; %s %d", n.Node, n.Priority)
		if n.Takes {
			fmt.Fprintf(&b, " to %q after %v, planned %v", n.Taker, n.Crash, n.Planned)
		}
	}
	return b.String()
}

func TestElections(t *testing.T) {
	tests := []struct {
		name string
		keys []string
		want string
	}{
		{
			name: "the higher priority wins",
			keys: []string{`priority = { lvs1 = 150, lvs2 = 100 }`},
			want: `edge: winner "lvs1", first stays false; lvs1 150 to "lvs2" after 3.609375s, planned 609.375ms; lvs2 100 to "lvs1" after 3.4140625s, planned 414.0625ms`,
		},
		{
			name: "of equals the first one stays",
			keys: []string{`priority = { lvs1 = 100, lvs2 = 100 }`},
			want: `edge: winner "", first stays true; lvs1 100 to "lvs2" after 3.609375s, planned 609.375ms; lvs2 100 to "lvs1" after 3.609375s, planned 609.375ms`,
		},
		{
			name: "without preemption the first one stays",
			keys: []string{`priority = { lvs1 = 150, lvs2 = 100 }`, `preempt = false`},
			want: `edge: winner "lvs1", first stays true; lvs1 150 to "lvs2" after 3.609375s, planned 609.375ms; lvs2 100 to "lvs1" after 3.4140625s, planned 414.0625ms`,
		},
		{
			name: "the next best of three follows",
			keys: []string{`priority = { lvs1 = 192, lvs2 = 192, lvs3 = 64 }`, `interval = "100ms"`},
			want: `edge: winner "", first stays true; lvs1 192 to "lvs2" after 325ms, planned 25ms; lvs2 192 to "lvs1" after 325ms, planned 25ms; lvs3 64 to "" after 325ms, planned 25ms`,
		},
		{
			name: "the owner",
			keys: []string{`priority = { lvs1 = 255, lvs2 = 100 }`},
			want: `edge: winner "lvs1", first stays false; lvs1 255 to "lvs2" after 3.609375s, planned 609.375ms; lvs2 100 to "lvs1" after 3.0078125s, planned 7.8125ms`,
		},
		{
			name: "alone",
			keys: []string{`priority = { lvs1 = 100 }`},
			want: `edge: winner "lvs1", first stays false; lvs1 100`,
		},
		{
			name: "one number for all",
			keys: []string{`priority = 100`, `interval = "2560ms"`},
			want: `edge: winner "", first stays true;  100 to "" after 9.24s, planned 1.56s`,
		},
		{
			name: "version 2",
			keys: []string{`priority = { lvs1 = 150, lvs2 = 100 }`, `version = 2`, `interval = "3s"`},
			want: `edge: winner "lvs1", first stays false; lvs1 150 to "lvs2" after 9.609375s, planned 609.375ms; lvs2 100 to "lvs1" after 9.4140625s, planned 414.0625ms`,
		},
		{
			name: "a delay before preemption",
			keys: []string{`priority = { lvs1 = 150, lvs2 = 100 }`, `preempt_delay = "1h"`},
			want: `edge: winner "lvs1", first stays false; lvs1 150 to "lvs2" after 3.609375s, planned 609.375ms; lvs2 100 to "lvs1" after 3.4140625s, planned 414.0625ms`,
		},
		{
			name: "peers",
			keys: []string{`priority = { lvs1 = 150, lvs2 = 100 }`, `peers = ["198.51.100.7", "198.51.100.8"]`},
			want: `edge: winner "lvs1", first stays false; lvs1 150 to "lvs2" after 3.609375s, planned 609.375ms; lvs2 100 to "lvs1" after 3.4140625s, planned 414.0625ms`,
		},
		{
			name: "signed adverts",
			keys: []string{`priority = { lvs1 = 150, lvs2 = 100 }`, `hmac = "enforce"`},
			want: `edge: winner "lvs1", first stays false; lvs1 150 to "lvs2" after 3.609375s, planned 609.375ms; lvs2 100 to "lvs1" after 3.4140625s, planned 414.0625ms`,
		},
		{
			name: "trackers",
			keys: []string{
				`priority = { lvs1 = 150, lvs2 = 100 }`,
				`track = [{ process = "named", weight = 20 }, { interface = "eth1" }]`,
			},
			want: `edge: winner "lvs1", first stays false; lvs1 150 to "lvs2" after 3.53125s, planned 531.25ms; lvs2 100 to "lvs1" after 3.3359375s, planned 335.9375ms`,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			outcomes, problems := runElections(t, block("edge", 51, test.keys...))
			if len(problems) > 0 {
				t.Errorf("problems: %+v", problems)
			}
			if len(outcomes) != 1 {
				t.Fatalf("outcomes %+v, want one", outcomes)
			}
			if got := formatOutcome(outcomes[0]); got != test.want {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
		})
	}
}

func TestElectionsThatGoWrong(t *testing.T) {
	const pair = `priority = { lvs1 = 150, lvs2 = 100 }`
	first := netip.MustParseAddr("198.51.100.7")
	second := netip.MustParseAddr("198.51.100.8")
	tests := []struct {
		name   string
		keys   []string
		own    netip.Addr
		want   string // empty if nothing is wrong
		unsure bool
	}{
		{
			name:   "one peer for two nodes",
			keys:   []string{pair, `peers = ["198.51.100.8"]`},
			own:    netip.Addr{},
			want:   "lvs1 and lvs2 are master at the same time: peers does not list all of their addresses",
			unsure: false,
		},
		{
			name:   "this node's address as the only peer",
			keys:   []string{pair, `peers = ["198.51.100.7"]`},
			own:    first,
			want:   "lvs1 and lvs2 are master at the same time",
			unsure: false,
		},
		{
			name:   "the other node as the only peer, as in a file for each node",
			keys:   []string{pair, `peers = ["198.51.100.8"]`},
			own:    first,
			want:   "if they use the same config, they all become master",
			unsure: true,
		},
		{
			name:   "a list of others on a host that is none of them",
			keys:   []string{pair, `peers = ["198.51.100.5", "198.51.100.6"]`},
			own:    first,
			want:   "",
			unsure: false,
		},
		{
			name:   "two peers for three nodes",
			keys:   []string{`priority = { lvs1 = 3, lvs2 = 2, lvs3 = 1 }`, `peers = ["198.51.100.7", "198.51.100.8"]`},
			own:    netip.Addr{},
			want:   "are master at the same time: peers does not list",
			unsure: false,
		},
		{
			name:   "both are peers",
			keys:   []string{pair, `peers = ["198.51.100.7", "198.51.100.8"]`},
			own:    second,
			want:   "",
			unsure: false,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var own []netip.Addr
			if test.own.IsValid() {
				own = append(own, test.own)
			}
			_, problems := runElections(t, block("edge", 51, test.keys...), own...)
			if test.want == "" {
				if len(problems) > 0 {
					t.Errorf("%+v, want no problem", problems)
				}
				return
			}
			if len(problems) != 1 {
				t.Fatalf("%+v, want one problem with %q", problems, test.want)
			}
			if !strings.Contains(problems[0].Message, test.want) || problems[0].Unsure != test.unsure {
				t.Errorf("%+v, want %q, unsure %v", problems, test.want, test.unsure)
			}
		})
	}
}

// The members of a group change their state together, even if only one of them has a
// tracker.
func TestGroupsMoveTogether(t *testing.T) {
	edge := block("edge", 51, `priority = { lvs1 = 150, lvs2 = 100 }`, `interval = "100ms"`)
	dualStackEdge := strings.Replace(edge, `"192.0.2.51/24"`, `"192.0.2.51/24", "2001:db8::51/64"`, 1)
	inside := block("inside", 52, `priority = { lvs1 = 150, lvs2 = 100 }`, `interval = "100ms"`)
	other := block("other", 53, `priority = { lvs1 = 100, lvs2 = 150 }`)
	const group = `[[sync_group]]
name = "both"
members = ["edge", "inside"]
track = [{ interface = "eth1" }]
`
	outcomes, problems := runElections(t, inside+other+dualStackEdge+group)
	var got []string
	for _, o := range outcomes {
		got = append(got, formatOutcome(o))
	}
	want := []string{
		`inside: winner "lvs1", first stays false; lvs1 150 to "lvs2" after 360.9375ms, planned 60.9375ms; lvs2 100 to "lvs1" after 341.40625ms, planned 41.40625ms`,
		`other: winner "lvs2", first stays false; lvs2 150 to "lvs1" after 3.609375s, planned 609.375ms; lvs1 100 to "lvs2" after 3.4140625s, planned 414.0625ms`,
		`edge: winner "lvs1", first stays false; lvs1 150 to "lvs2" after 360.9375ms, planned 60.9375ms; lvs2 100 to "lvs1" after 341.40625ms, planned 41.40625ms`,
	}
	if len(problems) > 0 || !slices.Equal(got, want) {
		t.Errorf("%+v\n%s\nwant\n%s", problems, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestShippedExamplesElectOneMaster(t *testing.T) {
	files, err := filepath.Glob("../../../etc/examples/*.toml")
	if err != nil || len(files) < 3 {
		t.Fatalf("found %d files, error %v", len(files), err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), "priority = {") {
			continue // anycast has no election
		}
		firstNode := regexp.MustCompile(`priority = \{ (\w+)`)
		match := firstNode.FindStringSubmatch(string(text))
		first := match[1]
		cfg, err := load.Files(file, load.Options{Node: first})
		if err != nil {
			t.Fatal(err)
		}
		outcomes, problems := simulate.Elections(cfg, nil, desired.Routers)
		if len(problems) > 0 || outcomes[0].Winner != first {
			t.Errorf("%s: %+v, %+v", file, outcomes, problems)
		}
	}
}

func BenchmarkElections(b *testing.B) {
	var text strings.Builder
	for i := range 60 {
		name := fmt.Sprintf("r%d", i)
		router := block(name, i+1,
			`priority = { lvs1 = 150, lvs2 = 100 }`,
			`track = [{ interface = "eth1", weight = -60 }, { interface = "eth2" }]`)
		text.WriteString(router)
	}
	for b.Loop() {
		if _, problems := runElections(b, text.String()); len(problems) > 0 {
			b.Fatal(problems)
		}
	}
}

// BenchmarkTrackers shows that the time grows linearly with the trackers of one virtual router.
func BenchmarkTrackers(b *testing.B) {
	for _, n := range []int{1000, 4000, 16000} {
		var trackers []string
		for i := range n {
			weight := -1 - i%254 // each weight from -1 to -254 in turn
			trackers = append(trackers, fmt.Sprintf(`{ file = "/run/%d", weight = %d }`, i, weight))
		}
		track := "track = [" + strings.Join(trackers, ",\n") + "]"
		text := block("edge", 1, `priority = { lvs1 = 150, lvs2 = 100 }`, track)
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				runElections(b, text)
			}
		})
	}
}

func TestOutcomeShowsTheWaitOfAReturningNode(t *testing.T) {
	const synced = `[[service]]
name = "web"
listen = ["192.0.2.51:80"]
check = { type = "tcp", every = "30s", timeout = "1s", every_doubt = "1s" }
real = [{ address = "192.0.2.11" }]
[connection_sync]
interface = "eth0"
id = 51
`
	const preferred = "priority = { lvs1 = 150, lvs2 = 100 }"
	tests := map[string]time.Duration{
		preferred:                               62 * time.Second,
		preferred + "\npreempt = false":         0,
		"priority = { lvs1 = 255, lvs2 = 100 }": 0,
	}
	for settings, want := range tests {
		outcomes, problems := runElections(t, block("edge", 51, settings)+synced)
		if o := outcomes[0]; o.CatchUp != want || o.FirstStays == o.Preempt || len(problems) > 0 {
			t.Errorf("%s: %+v with the problems %v, want a wait of %v", settings, o, problems, want)
		}
	}
}
