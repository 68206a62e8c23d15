package main

import (
	"flag"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// everything returns a status that prints every kind of line.
func everything() api.Status {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	yes, no, two, zero := true, false, uint32(2), uint32(0)
	recent := api.Of(740 * time.Millisecond)
	return api.Status{
		API: api.Version, Node: "lvs1", At: now, Release: "1.2.3 abcdef012345",
		Pair: api.PairStatus{State: "not redundant", Text: "Not redundant (edge): lvs2 is in maintenance.", Served: true, By: []string{"lvs1"}, Lines: []string{
			"Not redundant (edge): lvs2 is in maintenance.", "OK (inside): lvs1 serves, lvs3 can take over.",
		}},
		Maintenance: &api.Maintenance{Since: ago(3 * time.Hour), By: api.Caller{User: "root", Login: "alice"}, Reason: "new kernel"},
		Config:      api.ConfigStatus{Path: "/etc/haldir/haldir.toml", Digest: "0123456789abcdef", Loaded: ago(49 * time.Hour)},
		Processes: []api.ProcessStatus{
			{Role: "supervisor", PID: 100, Since: ago(49 * time.Hour)},
			{Role: "speaker", PID: 101, Since: ago(49 * time.Hour), Scheduling: "round robin, real-time priority 10"},
			{Role: "director", PID: 140, Since: ago(90 * time.Second), Restarts: 1, LastExit: "signal: killed", Down: api.Of(12 * time.Millisecond), Scheduling: "ordinary, nice 0"},
			{Role: "checker", Since: ago(300 * time.Millisecond), Restarts: 12, LastExit: "exit status 1", Scheduling: "ordinary, nice 0"},
		},
		Routers: []api.RouterStatus{
			{
				Name: "edge", Interface: "eth0", VRID: 51, State: "master", Since: ago(25 * time.Hour), Reason: "master silent", Priority: 110, BasePriority: 150,
				PriorityReason: "process named down: -40",
				Trackers: []api.TrackerStatus{
					{Name: "interface eth1", State: "up", Since: ago(time.Hour)},
					{Name: "process named", State: "down", Since: ago(time.Minute), Checked: &recent, Reason: "process not running", Detail: "0 of 1", Weight: -40, Effect: "-40"},
					{Name: "gateway 192.0.2.254 by ping", State: "unknown", Reason: "check cannot be made", Detail: "no socket", Warning: true},
					{Name: "script /uplink", State: "down", Since: ago(time.Minute), Checked: &recent, Reason: "timeout", Stale: true, Effect: "not eligible"},
				},
				Units:    []api.UnitStatus{{Name: "wg-quick@wg0.service", State: "active"}, {Name: "dhcpd.service", State: "failed"}, {Name: "lost.service"}},
				Notified: &api.NotifyStatus{State: "master", At: ago(25 * time.Hour), Took: &recent},
				Interval: api.Of(time.Second), Peer: &api.PeerStatus{Address: "192.0.2.2", Priority: 100, Age: api.Of(25 * time.Hour)},
				Addresses: []api.AddressStatus{
					{Address: "192.0.2.100/24", Interface: "eth0", Present: &yes, Ours: true, Announced: ago(42 * time.Second)},
					{Address: "192.0.2.101/24", Interface: "eth0", Present: &yes},
					{Address: "192.0.2.102/24", Interface: "eth0", Present: &no, Announced: ago(time.Second)},
					{Address: "192.0.2.103/24", Interface: "eth0"},
					{Address: "10.1.0.100/16", Interface: "eth10", Present: &yes, Ours: true},
					{Address: "198.51.100.7/24", Interface: "eth1", Present: &yes, Ours: true, Extra: true},
				},
			},
			{
				Name: "inner", Interface: "eth1", VRID: 52, State: "backup", Since: ago(1500 * time.Millisecond), Reason: "successor heard", Priority: 100, Ceded: true,
				Interval: api.Of(100 * time.Millisecond), Peer: &api.PeerStatus{Address: "10.0.0.2", Priority: 150, Age: api.Of(33 * time.Millisecond), Checksum: "rfc9568"},
				Moved: &api.MovedStatus{Addresses: []string{"203.0.113.10", "203.0.113.11"}, Problem: "429 Too Many Requests", Again: now.Add(4 * time.Second)},
			},
			{Name: "lost", Interface: "eth2", VRID: 53, State: "unknown", Interval: api.Of(time.Second)},
		},
		Interfaces: []api.InterfaceStatus{
			{Interface: "eth0", Family: "IPv4", Dropped: map[string]uint64{"unknown VRID": 7, "checksum": 1}, Strangers: []api.StrangerStatus{
				{VRID: 15, Address: "192.0.2.2", Age: api.Of(33 * time.Second)},
				{VRID: 60, Address: "192.0.2.60"}, {VRID: 61, Address: "192.0.2.60"}, {VRID: 62, Address: "192.0.2.60"},
				{VRID: 63, Address: "192.0.2.60"}, {VRID: 64, Address: "192.0.2.60"},
			}},
			{Interface: "eth1", Family: "IPv4"},
		},
		Groups: []api.GroupStatus{
			{Name: "both", Members: []string{"edge", "inner"}, Notified: &api.NotifyStatus{
				State: "backup", At: ago(time.Minute), Took: &recent, Problem: "http://hooks.example.org: connection refused", Again: now.Add(4 * time.Second),
			}},
			{Name: "other", Members: []string{"a", "b"}, Notified: &api.NotifyStatus{State: "fault", At: ago(time.Second)}},
		},
		Directors: []api.DirectorStatus{
			{
				Node: "lvs2", Address: "192.0.2.2", Age: recent, SameConfig: true, Release: "1.2.3",
				Routers:    []api.PeerRouter{{Name: "edge", State: "backup", Priority: 100}, {Name: "inner", State: "master", Priority: 150}},
				Judgements: []api.OtherJudgement{{Target: "web 192.0.2.12:80", Ours: "down", Theirs: "up"}},
			},
			{Node: "lvs3", Address: "192.0.2.3", Age: api.Of(time.Minute), Silent: true, Digest: "fedcba9876543210", Release: "1.2.2"},
		},
		Services: []api.ServiceStatus{
			{
				Name: "web", Protocol: "tcp", Listen: "192.0.2.100:80", Forward: "dr", Scheduler: "wlc", Loaded: &yes,
				Stats: &api.Stats{Connections: 123456},
				Pool:  api.PoolStatus{State: "sorry", Quorum: 3, Up: 2.5, All: 7},
				Sorry: &api.RealStatus{Address: netip.MustParseAddrPort("192.0.2.9:80"), Health: "unchecked", Weight: &two, Active: 3},
				Leaving: []api.LeavingStatus{
					{Address: netip.MustParseAddrPort("192.0.2.19:80"), Active: 1, Inactive: 20, Since: ago(10 * time.Second), Until: now.Add(time.Minute)},
				},
				Real: []api.RealStatus{
					{Address: netip.MustParseAddrPort("192.0.2.11:80"), Health: "up", Checked: &recent, Weight: &two, Active: 17, Inactive: 204},
					{Address: netip.MustParseAddrPort("192.0.2.12:80"), Health: "down", Checked: &recent, Reason: "connection refused", HealthSince: ago(5 * time.Minute)},
					{Address: netip.MustParseAddrPort("192.0.2.13:80"), Health: "unknown"},
					{Address: netip.MustParseAddrPort("192.0.2.14:80"), Health: "unchecked", Weight: &zero},
					{Address: netip.MustParseAddrPort("192.0.2.15:80"), Health: "up", Checked: &recent, Stale: true, Weight: &two},
					{Address: netip.MustParseAddrPort("192.0.2.16:80"), Health: "up", Weight: &two, Rising: 100},
					{Address: netip.MustParseAddrPort("192.0.2.17:80"), Health: "up", Weight: &zero, Overrides: []api.Override{
						{What: "weight", Weight: 7, By: "root for alice", At: ago(time.Hour)},
						{What: "drain", By: "bob", At: ago(time.Minute), Until: now.Add(4 * time.Minute), Reason: "new disk"},
					}},
					{Address: netip.MustParseAddrPort("192.0.2.18:80"), Health: "up", Overrides: []api.Override{
						{What: "drain", By: "bob", At: ago(time.Hour), Until: ago(time.Minute), Ended: ago(time.Minute), Left: 1},
					}},
				},
			},
			{Name: "dns", Protocol: "udp", Listen: "192.0.2.100:53", Forward: "nat", Scheduler: "rr", Loaded: &no},
			{Name: "mail", Protocol: "tcp", Listen: "192.0.2.100:25", Forward: "tun", Scheduler: "rr"},
		},
		Removed: []api.RemovedStatus{{Service: "tcp 192.0.2.100:81", Leaving: []api.LeavingStatus{
			{Address: netip.MustParseAddrPort("192.0.2.19:81"), Active: 2, Since: ago(10 * time.Second), Until: ago(time.Second)},
		}}},
		Foreign:  []string{"tcp 198.51.100.1:443"},
		Problems: []string{`service "web": 192.0.2.12:80 is down: connection refused`},
		Unknown:  []string{"the IPVS table: timeout"},
	}
}

func TestRenderStatus(t *testing.T) {
	for name, test := range map[string]struct {
		show func(api.Status, paint) string
		p    paint
	}{"plain": {renderStatus, false}, "coloured": {renderStatus, true}, "overview": {renderOverview, false}} {
		t.Run(name, func(t *testing.T) {
			got := test.show(everything(), test.p)
			file := filepath.Join("testdata", "status-"+name+".txt")
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if got != string(want) {
				t.Errorf("got:\n%s\nwant:\n%s", got, want)
			}
		})
	}
}

func TestOverviewShowsThePairKey(t *testing.T) {
	s := api.Status{Directors: []api.DirectorStatus{
		{Node: "lvs2", Sharing: &api.Partnership{Node: "lvs2"}}, {Node: "lvs3", Sharing: &api.Partnership{Node: "lvs3", Problem: "it is silent"}},
	}}
	got := renderOverview(s, false)
	for _, want := range []string{"CONFIGURATION  PAIR KEY\n", "  in use\n", "  not in use\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("%s\nwant %q in it", got, want)
		}
	}
}

func TestColoursAddNothingButColour(t *testing.T) {
	escapes := regexp.MustCompile("\x1b\\[[0-9;]*m")
	for _, show := range []func(api.Status, paint) string{renderStatus, renderOverview} {
		plain, coloured := show(everything(), false), show(everything(), true)
		if strings.Contains(plain, "\x1b") {
			t.Error("the plain form has escapes")
		}
		if got := escapes.ReplaceAllString(coloured, ""); got != plain {
			t.Errorf("without its colours the coloured form is\n%s\nwant\n%s", got, plain)
		}
	}
}

func TestShort(t *testing.T) {
	for in, want := range map[time.Duration]string{
		-time.Second: "0s", 0: "0s", 1900 * time.Microsecond: "1ms", 999 * time.Millisecond: "999ms",
		12345 * time.Millisecond: "12.3s", 59*time.Second + 990*time.Millisecond: "59.9s", time.Minute: "1m", 10 * time.Minute: "10m",
		90*time.Minute + 400*time.Millisecond: "1h30m", 20 * time.Hour: "20h", 70*time.Minute + time.Second: "1h10m1s",
		24 * time.Hour: "1d0h", 25 * time.Hour: "1d1h", 48*time.Hour - time.Minute: "1d23h", 1000 * time.Hour: "41d16h",
	} {
		if got := short(in); got != want {
			t.Errorf("short(%v) = %s, want %s", in, got, want)
		}
	}
}

func TestStatusExitStatus(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(*api.Status)
		want   int
	}{
		{"all is well", func(s *api.Status) { s.Problems, s.Unknown = nil, nil }, exitDone},
		{"a problem", func(s *api.Status) { s.Unknown = nil }, exitProblem},
		{"something unknown", func(s *api.Status) { s.Problems = nil }, exitProblem},
	} {
		t.Run(test.name, func(t *testing.T) {
			status := everything()
			test.change(&status)
			dir := serve(t, status, api.ReloadResult{})
			got, stdout, stderr := haldir("status", "--run-dir", dir)
			if got != test.want || stdout != renderOverview(status, false)+outdated(status.Release) || stderr != "" {
				t.Errorf("exit status %d, want %d; %q; %q", got, test.want, stdout, stderr)
			}
			if got, stdout, _ := haldir("status", "--run-dir", dir, "--json"); got != test.want || !strings.HasPrefix(stdout, "{\n  \"api\": \"v1\",") {
				t.Errorf("as JSON: exit status %d, want %d; %q", got, test.want, stdout)
			}
		})
	}
}

func TestStatusForMonitoring(t *testing.T) {
	pair := func(state string, served bool) api.Status {
		return api.Status{Pair: api.PairStatus{State: state, Served: served, Lines: []string{"the verdict"}}}
	}
	troubled := pair("ok", true)
	troubled.Problems = []string{"something"}
	for _, test := range []struct {
		status api.Status
		want   int
		stdout string
	}{
		{pair("ok", true), 0, "the verdict\n"},
		{troubled, 1, "the verdict\nproblem something\n"},
		{pair("unknown", true), 1, "the verdict\n"},
		{pair("two masters", true), 1, "the verdict\n"},
		{pair("not served", false), 2, "the verdict\n"},
		{pair("cut off", false), 3, "the verdict\n"},
	} {
		got, stdout, stderr := haldir("status", "--check", "--run-dir", serve(t, test.status, api.ReloadResult{}))
		if got != test.want || stdout != test.stdout || stderr != "" {
			t.Errorf("%s: exit status %d, %q, %q; want %d, %q", test.status.Pair.State, got, stdout, stderr, test.want, test.stdout)
		}
	}
	if got, stdout, _ := haldir("status", "--check", "--run-dir", t.TempDir()); got != 3 || !strings.HasPrefix(stdout, "Unknown: ") || strings.Count(stdout, "\n") != 1 {
		t.Errorf("without a daemon: exit status %d, %q", got, stdout)
	}
}

func TestStatusOfSomeHasTheirDetails(t *testing.T) {
	dir := serve(t, everything(), api.ReloadResult{})
	_, stdout, _ := haldir("status", "--run-dir", dir, "web", "edge")
	if !strings.Contains(stdout, "\nedge MASTER") || !strings.Contains(stdout, "192.0.2.11:80         up") || strings.Contains(stdout, "inner") {
		t.Errorf("of web and edge:\n%s", stdout)
	}
	if got, _, stderr := haldir("status", "--run-dir", dir, "wbe"); got != exitUsage || !strings.Contains(stderr, `is called "wbe"`) {
		t.Errorf("exit status %d, %q", got, stderr)
	}
}

// A stuck director must not keep an operator waiting.
func TestStatusAnswersWithoutTheDirector(t *testing.T) {
	dir := t.TempDir()
	listener, err := net.Listen("unix", filepath.Join(dir, api.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close() // never accepts
	got, _, stderr := haldir("status", "--run-dir", dir)
	if got != exitProblem || !strings.Contains(stderr, "the director did not answer within 2s; this host has") {
		t.Errorf("exit status %d, %q", got, stderr)
	}
}

func TestStatusWhileTheDirectorIsReplacedAdvisesNoCleanup(t *testing.T) {
	dir := t.TempDir()
	lock, err := supervisor.Lock(dir) // as the supervisor does
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close()
	got, _, stderr := haldir("status", "--run-dir", dir)
	if want := "unknown whether the pair is healthy: " + api.ErrNoDirector.Error(); got != exitProblem || !strings.Contains(stderr, want) || strings.Contains(stderr, "remedy") {
		t.Errorf("exit status %d, %q; want %q, and no remedy", got, stderr, want)
	}
}

func TestRedrawFitsTheTerminal(t *testing.T) {
	if got := redraw("a\nb\n", 0); got != "a\nb\n" {
		t.Errorf("not to a terminal: %q", got)
	}
	if got, want := redraw("a\nb\n", 5), "\x1b[Ha\x1b[K\nb\x1b[K\n\x1b[J"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got, want := redraw("1\n2\n3\n4\n5\n6\n", 5), "\x1b[H1\x1b[K\n2\x1b[K\n3\x1b[K\n… and 3 more lines\x1b[K\n\x1b[J"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestReloadReportsItsOutcome(t *testing.T) {
	for _, test := range []struct {
		name           string
		result         api.ReloadResult
		want           int
		stdout, stderr string
	}{
		{"applied", api.ReloadResult{Applied: true, Changes: []string{"one", "two"}}, exitDone, "one\ntwo\n", ""},
		{"nothing new", api.ReloadResult{Applied: true}, exitDone, "applied; no difference\n", ""},
		{"not written down", api.ReloadResult{Applied: true, Changes: []string{"one"}, Problem: "a crash undoes it"}, exitProblem, "one\n", "haldir: applied, but a crash undoes it\n"},
		{"refused", api.ReloadResult{Errors: []string{"f:1:2: x", "f:3:4: y"}}, exitUsage, "", "f:1:2: x\nf:3:4: y\nhaldir: refused; nothing was changed; the next start will read the files as they are now\n"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := serve(t, api.Status{}, test.result)
			got, stdout, stderr := haldir("reload", "--run-dir", dir)
			if got != test.want || stdout != test.stdout || stderr != test.stderr {
				t.Errorf("exit status %d, %q, %q; want %d, %q, %q", got, stdout, stderr, test.want, test.stdout, test.stderr)
			}
			if got, stdout, stderr := haldir("reload", "--run-dir", dir, "--json"); got != test.want || !strings.HasPrefix(stdout, "{\n") || stderr != "" {
				t.Errorf("as JSON: exit status %d, want %d; %q; %q", got, test.want, stdout, stderr)
			}
		})
	}
}
