package status

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// A node with only a part of its configuration reports that, and does not preempt.
func TestPartialConfigurationIsAProblem(t *testing.T) {
	v := healthyView()
	v.Config.VRRP[0].Priority = vrrp.OwnerPriority
	v.Config.VRRP[0].Preempt = true
	whole := desired.Routers(v.Config)[0]
	v.Config.LeftOut = "conf.d: ignored, because it is wrong"
	part := desired.Routers(v.Config)[0]
	if !whole.Preempt || part.Preempt || part.Priority != vrrp.OwnerPriority-1 {
		t.Errorf("the router with all files: %+v, with a part of them: %+v", whole, part)
	}
	namesLeftOut := func(p string) bool { return strings.HasPrefix(p, v.Config.LeftOut) }
	if problems := v.Status().Problems; !slices.ContainsFunc(problems, namesLeftOut) {
		t.Errorf("problems %q", problems)
	}
}

func TestFaultOfTheConfigurationIsAProblem(t *testing.T) {
	v := healthyView()
	v.Config.Faults = config.Diagnostics{
		{File: "haldir.toml", Line: 8, Column: 9, Message: "no director has an address on lo"},
	}
	want := "the configuration has an error: haldir.toml:8:9: no director has an address on lo"
	if got := v.Status().Problems; !slices.Contains(got, want) {
		t.Errorf("problems are %q, want %q among them", got, want)
	}
}

// A renamed host serves on, but an operator has to know before the next start.
func TestDifferentHostNameIsAProblem(t *testing.T) {
	tests := map[string]struct {
		host string
		all  uint8  // the priority of all nodes
		want string // in the problem; empty if there is none
	}{
		"the same":        {host: "lvs1"},
		"given otherwise": {host: ""},
		"unknown": {
			host: "db7",
			want: `the host name is now db7, but haldir is running as lvs1: haldir will refuse to start next time, ` +
				`because priority does not list db7 (remedy: restore the old host name, ` +
				`start haldir with --node lvs1, or set [node] name = "lvs1"`,
		},
		"of the other node":    {host: "lvs2", want: "will use the priorities of lvs2"},
		"with equal priorites": {host: "db7", all: 100},
	}
	for name, test := range tests {
		v := healthyView()
		v.HostName = test.host
		if test.all != 0 {
			v.Config.VRRP[0].Priorities = config.Priorities{All: test.all}
		}
		problems := strings.Join(v.Status().Problems, "\n")
		blamesName := strings.Contains(problems, "the host name is now")
		wantProblem := test.want != ""
		if blamesName != wantProblem || !strings.Contains(problems, test.want) {
			t.Errorf("%s: problems %q, want %q", name, problems, test.want)
		}
	}
}

// healthyView returns the view of a healthy master.
func healthyView() *View {
	ago := func(d time.Duration) time.Time { return noon.Add(-d) }
	verdict := func(id string) healthcheck.Verdict {
		return healthcheck.Verdict{
			ID:      id,
			Status:  healthcheck.Up,
			Reason:  "connected",
			Since:   ago(time.Hour),
			Checked: ago(time.Second),
		}
	}
	dest := func(address string, weight, active uint32) ipvsctl.LiveDest {
		return ipvsctl.LiveDest{
			Dest: ipvsctl.Dest{
				Key:     ipvsctl.DestKey{Address: netip.MustParseAddr(address), Port: 80},
				Forward: ipvsctl.DR,
				Weight:  weight,
			},
			ActiveConns: active,
		}
	}
	v := &View{
		Inputs: eligibility.Inputs{
			Now:    noon,
			Since:  ago(time.Hour),
			Config: configtest.Pair("lvs1"),
			Roles:  map[string]desired.Role{"edge": {State: vrrp.Master, Decided: true}},
		},
		Loaded: ago(time.Hour),
		Probes: desired.NewProbes(configtest.Pair("lvs1")),
		Health: map[string]healthcheck.Verdict{
			configtest.Web1: verdict(configtest.Web1),
			configtest.Web2: verdict(configtest.Web2),
		},
		Children: supervisor.Children{
			Supervisor: 7,
			Children: []supervisor.Child{
				{Role: supervisor.Speaker, PID: 8},
				{Role: supervisor.Director, PID: 9},
				{Role: supervisor.Checker, PID: 10},
			},
		},
	}
	v.Speaker.Value = speaker.State{
		At:         ago(5 * time.Millisecond),
		Configured: true,
		Routers: []vrrp.RouterStatus{{
			RouterConfig: desired.Routers(configtest.Pair("lvs1"))[0],
			State:        vrrp.Master,
			Since:        ago(time.Hour),
			Heard: &vrrp.Heard{
				From:     netip.MustParseAddr("192.0.2.2"),
				Priority: 100,
				Interval: time.Second,
				Age:      time.Hour,
				Checksum: vrrp.ChecksumRFC9568,
			},
		}},
	}
	v.Addresses.Value = []netif.PresentAddress{{Address: configtest.VIP, Ours: true}}
	v.Table.Value = ipvsctl.LiveTable{{
		Service: ipvsctl.Service{Key: configtest.WebKey, Scheduler: "wlc"},
		Stats:   ipvsctl.Stats{Conns: 42},
		Dests:   []ipvsctl.LiveDest{dest("192.0.2.11", 1, 3), dest("192.0.2.12", 2, 4)},
	}}
	v.Peers = []peermsg.Peer{theBackup(v)}
	return v
}

func TestHealthyStatusHasNoProblems(t *testing.T) {
	s := healthyView().Status()
	if len(s.Problems) != 0 || len(s.Unknown) != 0 {
		t.Errorf("problems %q, unknown %q, want none", s.Problems, s.Unknown)
	}
	service := s.Services[0]
	if service.Loaded == nil || !*service.Loaded {
		t.Fatalf("service %+v, want it loaded", service)
	}
	if got := service.Stats.Connections; got != 42 {
		t.Errorf("the service has %d connections, want 42", got)
	}
	real := service.Real[1]
	if *real.Weight != 2 || real.Active != 4 {
		t.Errorf("real server %+v, want weight 2 and 4 connections", real)
	}
	if *real.Checked != 1000 || real.Stale {
		t.Errorf("real server %+v, want it checked 1000 ms ago, and fresh", real)
	}
	// The age of the peer's advert includes the time since the speaker was asked.
	const wantAge = time.Hour + 5*time.Millisecond
	advert := s.Routers[0].Peer
	if got := advert.Age.Duration(); got != wantAge {
		t.Errorf("age of the peer's advert %v, want %v", got, wantAge)
	}
	if advert.Checksum != "rfc9568" {
		t.Errorf("the peer's checksum is %q, want rfc9568", advert.Checksum)
	}
}

// A peer that runs keepalived, or whose messages are filtered, may be perfectly healthy.
func TestUnknownPeerIsNoProblem(t *testing.T) {
	v := healthyView()
	v.Peers = nil
	s := v.Status()
	if s.Pair.State != api.PairUnknown || len(s.Problems) != 0 {
		t.Errorf("state %s, problems %q, want an unknown state without problems", s.Pair.State, s.Problems)
	}
}

// keepalived drops signed adverts if the clocks differ by 5 s. Between two directors clocks do not matter.
func TestClockOfKeepalivedIsReportedInTime(t *testing.T) {
	const warning = "differs by 3s: keepalived drops this node's adverts if the difference is 5s or more"
	tests := []struct {
		ahead    time.Duration
		director bool
		want     string
	}{
		{ahead: 2 * time.Second},
		{ahead: 3 * time.Second, want: warning},
		{ahead: -3 * time.Second, want: warning},
		{ahead: 3 * time.Second, director: true},
	}
	for _, test := range tests {
		v := healthyView()
		heard := v.Speaker.Value.Routers[0].Heard
		heard.Age = 0
		heard.Ahead = test.ahead
		heard.Priority = 0
		if !test.director {
			v.Peers = nil
		}
		problems := strings.Join(v.Status().Problems, "\n")
		blamesClock := strings.Contains(problems, "the clock of")
		wantProblem := test.want != ""
		if blamesClock != wantProblem || !strings.Contains(problems, test.want) {
			t.Errorf("%v ahead, runs haldir: %v: problems %q, want %q", test.ahead, test.director, problems, test.want)
		}
	}
}

func TestSpeakerIsDownUntilItsRoutersRun(t *testing.T) {
	v := healthyView()
	v.Children.Children[0].Down = 5 * time.Millisecond
	v.Speaker.Value.Down = 300 * time.Millisecond
	const running, previous = 8, 6
	for pid, want := range map[int]api.Milliseconds{running: 300, previous: 5} {
		v.Speaker.Value.PID = pid
		if got := v.Status().Process(supervisor.Speaker).Down; got != want {
			t.Errorf("with the report of process %d: down for %v ms, want %v", pid, got, want)
		}
	}
}

func TestStatusShowsWhatVRRPDropped(t *testing.T) {
	v := healthyView()
	v.Speaker.Value.Links = []vrrp.LinkStatus{{
		Interface: "eth0",
		Family:    vrrp.IPv6,
		Dropped:   map[string]uint64{"unknown VRID": 3},
		Strangers: []vrrp.Stranger{{VRID: 15, From: netip.MustParseAddr("fe80::2"), Age: time.Second}},
	}}
	want := []api.InterfaceStatus{{
		Interface: "eth0",
		Family:    "IPv6",
		Dropped:   map[string]uint64{"unknown VRID": 3},
		Strangers: []api.StrangerStatus{{VRID: 15, Address: "fe80::2", Age: api.MillisecondsOf(1005 * time.Millisecond)}},
	}}
	if d := cmp.Diff(want, v.Status().Interfaces); d != "" {
		t.Errorf("interfaces (-want +got):\n%s", d)
	}
}

func TestStatusNamesEveryProblem(t *testing.T) {
	tests := map[string]struct {
		spoil func(*View)
		want  string
	}{
		"process": {
			spoil: func(v *View) { v.Children.Children[2].PID = 0 },
			want:  "the checker process is not running",
		},
		"address missing": {
			spoil: func(v *View) { v.Addresses.Value = nil },
			want:  `virtual router "edge" is master, but 192.0.2.100/24 is not on eth0`,
		},
		"address left": {
			spoil: func(v *View) { v.Speaker.Value.Routers[0].State = vrrp.Backup },
			want:  `virtual router "edge" is backup, but 192.0.2.100/24 is on eth0`,
		},
		"address added by hand": {
			spoil: func(v *View) {
				v.Speaker.Value.Routers[0].State = vrrp.Backup
				v.Addresses.Value[0].Ours = false
			},
			want: "by hand or by another program, and diverts clients from the master: " +
				"choose a different virtual address",
		},
		"service missing": {
			spoil: func(v *View) { v.Table.Value = nil },
			want:  `service "web" at 192.0.2.100:80 is not in the kernel`,
		},
		"server down": {
			spoil: func(v *View) {
				v.Health[configtest.Web1] = healthcheck.Verdict{
					Status:  healthcheck.Down,
					Reason:  "connection refused",
					Checked: noon,
				}
			},
			want: "real server 192.0.2.11:80 is down: connection refused",
		},
		"warning": {
			spoil: func(v *View) {
				old := v.Health[configtest.Web1]
				old.Warning = true
				old.Reason = "certificate expires soon"
				old.Detail = "in 9 days"
				v.Health[configtest.Web1] = old
			},
			want: "real server 192.0.2.11:80: certificate expires soon, in 9 days",
		},
		"nobody up": {
			spoil: func(v *View) { v.Health = nil },
			want:  `service "web" at 192.0.2.100:80 has no real server`,
		},
		"stale": {
			spoil: func(v *View) {
				old := v.Health[configtest.Web1]
				old.Checked = noon.Add(-time.Minute)
				v.Health[configtest.Web1] = old
			},
			want: "real server 192.0.2.11:80 has not been checked recently",
		},
		"routing fight": {
			spoil: func(v *View) { v.Applied.RoutingPutBack = map[string]int{"rule x": manyRemovals} },
			want:  "another program keeps removing the rule x (put back 3 times within a minute)",
		},
		"fight": {
			spoil: func(v *View) { v.Applied.PutBack = map[netif.Address]int{configtest.VIP: manyRemovals} },
			want:  "another program keeps removing 192.0.2.100/24 from eth0 (put back 3 times within a minute)",
		},
		"routing": {
			spoil: func(v *View) {
				v.Applied.Routing.Failed = []*netif.ChangeError{
					{What: "route default via 192.0.2.254", Op: "adding", Err: applytest.ErrTest},
				}
			},
			want: "routes and rules: adding route default via 192.0.2.254: refused by the test",
		},
		"second master": {
			spoil: func(v *View) { v.Speaker.Value.Routers[0].Heard.Age = 100 * time.Millisecond },
			want:  "192.0.2.2 is also master",
		},
		"router": {
			spoil: func(v *View) { v.Speaker.Value.Routers[0].Problem = "interface eth0 does not exist" },
			want:  "interface eth0 does not exist",
		},
		"reload": {
			spoil: func(v *View) { v.Refusal = "x.toml:1:2: wrong" },
			want:  "the last reload was refused, and a restart would read the same config files: x.toml:1:2: wrong",
		},
		"address refused": {
			spoil: func(v *View) {
				refusal := netif.NewAddressError(configtest.VIP, "adding", applytest.ErrTest)
				v.Applied.Addresses.Failed = []*netif.ChangeError{refusal}
			},
			want: "adding address 192.0.2.100/24 on eth0: refused by the test",
		},
		"several errors": {
			spoil: func(v *View) {
				joined := errors.Join(applytest.ErrTest, applytest.ErrTest)
				v.OpenProblems = []string{joined.Error()}
			},
			want: "refused by the test; refused by the test",
		},
		"operation refused": {
			spoil: func(v *View) {
				op := ipvsctl.Op{Kind: ipvsctl.AddService, Service: ipvsctl.Service{Key: configtest.WebKey}}
				v.Applied.Table.Failed = []ipvsctl.OpError{{Op: op, Err: applytest.ErrTest}}
			},
			want: "refused by the test",
		},
	}
	for name, c := range tests {
		v := healthyView()
		c.spoil(v)
		got := v.Status().Problems
		isWanted := func(p string) bool { return strings.Contains(p, c.want) }
		if !slices.ContainsFunc(got, isWanted) {
			t.Errorf("%s: problems %q, want one with %q", name, got, c.want)
		}
	}
}

func TestClaimFromBeforeTheTakeoverIsNoProblem(t *testing.T) {
	v := healthyView()
	v.Speaker.Value.Routers[0].Since = noon.Add(-2 * time.Second)
	v.Claims = map[netip.Addr]nodeview.Claim{
		configtest.VIP.Prefix.Addr(): {MAC: "02:00:00:00:00:09", At: noon.Add(-1500 * time.Millisecond)},
	}
	s := v.Status()
	if len(s.Problems) != 0 {
		t.Errorf("problems %q, want none: the former master claimed the address until it gave way", s.Problems)
	}
	a := s.Routers[0].Addresses[0]
	if a.ClaimedBy != "02:00:00:00:00:09" || *a.Claimed != 1500 {
		t.Errorf("claimed by %q %v ms ago, want 02:00:00:00:00:09 1500 ms ago", a.ClaimedBy, *a.Claimed)
	}
}

func TestUnreadableValuesAreUnknown(t *testing.T) {
	v := healthyView()
	v.Addresses.Value = nil
	v.Addresses.Err = applytest.ErrTest
	v.Table.Value = nil
	v.Table.Err = applytest.ErrTest
	v.Speaker = Result[speaker.State]{Err: errors.New("silence")}
	s := v.Status()
	want := []string{"IPVS table: refused by the test", "addresses: refused by the test", "virtual routers: silence"}
	if !slices.Equal(s.Unknown, want) {
		t.Errorf("unknown %q, want %q", s.Unknown, want)
	}
	r := s.Routers[0]
	if r.State != vrrpstate.Unknown || r.Addresses[0].Present != nil {
		t.Errorf("router %+v, want unknown, not a guess", r)
	}
	if service := s.Services[0]; service.Loaded != nil {
		t.Errorf("service %+v, want unknown, not a guess", service)
	}
	if len(s.Problems) != 0 {
		t.Errorf("problems %q are guesses", s.Problems)
	}
}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func TestLeftoverAddressIsShownWithItsOwnPrefix(t *testing.T) {
	// On lo, the address is that of a real server on the same machine.
	for ifname, shown := range map[string]bool{"eth0": true, "lo": false} {
		v := healthyView()
		v.Speaker.Value.Routers[0].State = vrrp.Backup
		v.Addresses.Value = []netif.PresentAddress{
			{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.1/24")},
			{Interface: ifname, Prefix: netip.MustParsePrefix("192.0.2.100/32")},
		}
		problems := strings.Join(v.Status().Problems, "\n")
		if strings.Contains(problems, "ip address del 192.0.2.100/32") != shown {
			t.Errorf("on %s: %q", ifname, problems)
		}
	}
}
