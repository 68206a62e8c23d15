package status

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/pair"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/daemon/verdict"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// A node with only a part of its configuration reports that, and does not preempt.
func TestPartialConfigurationIsAProblem(t *testing.T) {
	v := healthy()
	v.Config.VRRP[0].Priority = vrrp.OwnerPriority
	v.Config.VRRP[0].Preempt = true
	whole := desired.Routers(v.Config)[0]
	v.Config.LeftOut = "conf.d: ignored, because it is wrong"
	part := desired.Routers(v.Config)[0]
	if !whole.Preempt || part.Preempt || part.Priority != vrrp.OwnerPriority-1 {
		t.Errorf("the router with all files: %+v, with a part of them: %+v", whole, part)
	}
	namesLeftOut := func(p string) bool { return strings.HasPrefix(p, v.Config.LeftOut) }
	if said := v.Status().Problems; !slices.ContainsFunc(said, namesLeftOut) {
		t.Errorf("problems %q", said)
	}
}

func TestFaultOfTheConfigurationIsAProblem(t *testing.T) {
	v := healthy()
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
		"the same":        {"lvs1", 0, ""},
		"given otherwise": {"", 0, ""},
		"unknown": {"db7", 0,
			`this host is called db7 now, and haldir runs as lvs1: the next start of haldir will be refused, because no priority names db7 (remedy: the old host name, --node lvs1, or [node] name = "lvs1"`},
		"of the other node":    {"lvs2", 0, "will give it the priorities of lvs2"},
		"with equal priorites": {"db7", 100, ""},
	}
	for name, test := range tests {
		v := healthy()
		v.HostName = test.host
		if test.all != 0 {
			v.Config.VRRP[0].Priorities = config.Priorities{All: test.all}
		}
		said := strings.Join(v.Status().Problems, "\n")
		if !strings.Contains(said, test.want) || strings.Contains(said, "this host is called") != (test.want != "") {
			t.Errorf("%s: problems %q, want %q", name, said, test.want)
		}
	}
}

// healthy is the view of a healthy master.
func healthy() *View {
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
		Pair: pair.Pair{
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
				{Role: supervisor.Speaker, PID: 8}, {Role: supervisor.Director, PID: 9}, {Role: supervisor.Checker, PID: 10},
			},
		},
		Speaker: ResultOf(speaker.State{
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
		}, nil),
		Addresses: ResultOf([]netif.PresentAddress{{Address: configtest.VIP, Ours: true}}, nil),
		Table: ResultOf(ipvsctl.LiveTable{{
			Service: ipvsctl.Service{Key: configtest.WebKey, Scheduler: "wlc"},
			Stats:   ipvsctl.Stats{Conns: 42},
			Dests:   []ipvsctl.LiveDest{dest("192.0.2.11", 1, 3), dest("192.0.2.12", 2, 4)},
		}}, nil),
	}
	v.Peers = []peer.Peer{theBackup(v)}
	return v
}

func TestHealthyStatusHasNoProblems(t *testing.T) {
	s := healthy().Status()
	if len(s.Problems) != 0 || len(s.Unknown) != 0 {
		t.Errorf("problems %q, unknown %q, want none", s.Problems, s.Unknown)
	}
	service := s.Services[0]
	if service.Loaded == nil || !*service.Loaded || service.Stats.Connections != 42 {
		t.Errorf("service %+v, want it loaded with 42 connections", service)
	}
	if real := service.Real[1]; *real.Weight != 2 || real.Active != 4 || *real.Checked != 1000 || real.Stale {
		t.Errorf("real server %+v, want weight 2, 4 connections, checked 1000 ms ago, fresh", real)
	}
	// The age of the peer's advert includes the time since the speaker was asked.
	if peer := s.Routers[0].Peer; peer.Age.Duration() != time.Hour+5*time.Millisecond {
		t.Errorf("age of the peer's advert %v, want 1h0m0.005s", peer.Age.Duration())
	}
	if peer := s.Routers[0].Peer; peer.Checksum != "rfc9568" {
		t.Errorf("the peer's checksum is %q, want rfc9568", peer.Checksum)
	}
}

// A peer that runs keepalived, or whose messages are filtered, may be perfectly healthy.
func TestUnknownPeerIsNoProblem(t *testing.T) {
	v := healthy()
	v.Peers = nil
	s := v.Status()
	if s.Pair.State != string(verdict.Unknown) || len(s.Problems) != 0 {
		t.Errorf("state %s, problems %q, want an unknown state without problems", s.Pair.State, s.Problems)
	}
}

// keepalived drops signed adverts if the clocks differ by 5 s. Between two directors clocks do not matter.
func TestClockOfKeepalivedIsReportedInTime(t *testing.T) {
	tests := []struct {
		ahead    time.Duration
		director bool
		want     string
	}{
		{2 * time.Second, false, ""},
		{3 * time.Second, false, "differs by 3s: keepalived drops the adverts of this node if the difference is 5s or more"},
		{-3 * time.Second, false, "differs by 3s: keepalived drops the adverts of this node if the difference is 5s or more"},
		{3 * time.Second, true, ""},
	}
	for _, test := range tests {
		v := healthy()
		heard := v.Speaker.Value.Routers[0].Heard
		heard.Age = 0
		heard.Ahead = test.ahead
		heard.Priority = 0
		if !test.director {
			v.Peers = nil
		}
		problems := strings.Join(v.Status().Problems, "\n")
		blamesClock := strings.Contains(problems, "the clock of")
		if blamesClock != (test.want != "") || !strings.Contains(problems, test.want) {
			t.Errorf("%v ahead, runs haldir: %v: problems %q, want %q", test.ahead, test.director, problems, test.want)
		}
	}
}

func TestStatusShowsWhatVRRPDropped(t *testing.T) {
	v := healthy()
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
		Strangers: []api.StrangerStatus{{VRID: 15, Address: "fe80::2", Age: api.Of(1005 * time.Millisecond)}},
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
		"process": {func(v *View) { v.Children.Children[2].PID = 0 }, "the checker process is not running"},
		"address missing": {func(v *View) { v.Addresses.Value = nil },
			`virtual router "edge" is master, but 192.0.2.100/24 is not on eth0`},
		"address left": {func(v *View) { v.Speaker.Value.Routers[0].State = vrrp.Backup },
			`virtual router "edge" is backup, but 192.0.2.100/24 is on eth0`},
		"address added by hand": {func(v *View) {
			v.Speaker.Value.Routers[0].State = vrrp.Backup
			v.Addresses.Value[0].Ours = false
		}, "by hand or by another program, and draws clients away; run ip address del 192.0.2.100/24 dev eth0)"},
		"service missing": {func(v *View) { v.Table.Value = nil }, `service "web" at 192.0.2.100:80 is not in the kernel`},
		"server down": {func(v *View) {
			v.Health[configtest.Web1] = healthcheck.Verdict{
				Status:  healthcheck.Down,
				Reason:  "connection refused",
				Checked: noon,
			}
		}, "real server 192.0.2.11:80 is down: connection refused"},
		"warning": {func(v *View) {
			old := v.Health[configtest.Web1]
			old.Warning = true
			old.Reason = "certificate expires soon"
			old.Detail = "in 9 days"
			v.Health[configtest.Web1] = old
		}, "real server 192.0.2.11:80: certificate expires soon, in 9 days"},
		"nobody up": {func(v *View) { v.Health = nil }, `service "web" at 192.0.2.100:80 has no real server`},
		"stale": {func(v *View) {
			old := v.Health[configtest.Web1]
			old.Checked = noon.Add(-time.Minute)
			v.Health[configtest.Web1] = old
		}, "real server 192.0.2.11:80 has not been checked lately"},
		"routing fight": {func(v *View) { v.Applied.RoutingPutBack = map[string]int{"rule x": manyRemovals} },
			"another program keeps removing the rule x (put back 3 times within a minute)"},
		"fight": {func(v *View) { v.Applied.PutBack = map[netif.Address]int{configtest.VIP: manyRemovals} },
			"another program keeps removing 192.0.2.100/24 from eth0 (put back 3 times within a minute)"},
		"routing": {func(v *View) {
			v.Applied.Routing.Failed = []*netif.ChangeError{
				{What: "route default via 192.0.2.254", Op: "adding", Err: applytest.ErrTest},
			}
		}, "routes and rules: adding route default via 192.0.2.254: refused by the test"},
		"second master": {func(v *View) { v.Speaker.Value.Routers[0].Heard.Age = 100 * time.Millisecond },
			"192.0.2.2 is also master"},
		"router": {func(v *View) { v.Speaker.Value.Routers[0].Problem = "interface eth0 does not exist" },
			"interface eth0 does not exist"},
		"reload": {func(v *View) { v.Reload = &api.ReloadResult{Errors: []string{"x.toml:1:2: wrong"}} },
			"the last reload was refused, and the next start will read the files as they are now: x.toml:1:2: wrong"},
		"address refused": {func(v *View) {
			v.Applied.Addresses.Failed = []*netif.ChangeError{netif.NewAddressError(configtest.VIP, "adding", applytest.ErrTest)}
		}, "adding address 192.0.2.100/24 on eth0: refused by the test"},
		"several errors": {func(v *View) { v.Standing = []string{errors.Join(applytest.ErrTest, applytest.ErrTest).Error()} },
			"refused by the test; refused by the test"},
		"operation refused": {func(v *View) {
			op := ipvsctl.Op{Kind: ipvsctl.AddService, Service: ipvsctl.Service{Key: configtest.WebKey}}
			v.Applied.Table.Failed = []ipvsctl.OpError{{Op: op, Err: applytest.ErrTest}}
		}, "refused by the test"},
	}
	for name, c := range tests {
		v := healthy()
		c.spoil(v)
		got := v.Status().Problems
		if !slices.ContainsFunc(got, func(p string) bool { return strings.Contains(p, c.want) }) {
			t.Errorf("%s: problems %q, want one with %q", name, got, c.want)
		}
	}
}

func TestClaimFromBeforeTheTakeoverIsNoProblem(t *testing.T) {
	v := healthy()
	v.Speaker.Value.Routers[0].Since = noon.Add(-2 * time.Second)
	v.Claims = map[netip.Addr]Claim{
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
	v := healthy()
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
	if r.State != "unknown" || r.Addresses[0].Present != nil || s.Services[0].Loaded != nil {
		t.Errorf("router %+v, service %+v, want unknown, not a guess", r, s.Services[0])
	}
	if len(s.Problems) != 0 {
		t.Errorf("problems %q are guesses", s.Problems)
	}
}

// theBackup is the other director, which agrees with all that healthy has.
func theBackup(v *View) peer.Peer {
	return peer.Peer{
		Message: peer.Message{
			Node:    "lvs2",
			Run:     "x",
			Seq:     9,
			Config:  v.Config.Digest(),
			Targets: 2,
			Routers: []peer.Router{{Name: "edge", State: "backup", Priority: 100}},
			Heard:   []peer.Heard{{Address: configtest.VIP.Prefix.Addr(), MAC: "02:00:00:00:00:01", Ago: 10_000}},
		},
		From:      netip.MustParseAddr("192.0.2.2"),
		Interface: "eth0",
		At:        noon.Add(-time.Second),
		Last:      noon.Add(-time.Second),
	}
}

func announcedAgo(v *View, ago time.Duration) {
	v.Announced.Value = map[arp.Target]arp.TargetStatus{
		{Interface: "eth0", Address: configtest.VIP.Prefix.Addr()}: {Last: noon.Add(-ago)},
	}
}

func TestAPeerThatAgreesIsShownAndNoProblem(t *testing.T) {
	v := healthy()
	announcedAgo(v, 11*time.Second)
	v.Peers = []peer.Peer{theBackup(v)}
	s := v.Status()
	if len(s.Problems) != 0 {
		t.Errorf("problems %q, want none", s.Problems)
	}
	if len(s.Directors) != 1 {
		t.Fatalf("directors %+v, want one", s.Directors)
	}
	d := s.Directors[0]
	backup := api.PeerRouter{Name: "edge", State: "backup", Priority: 100}
	if d.Node != "lvs2" || d.Age != 1000 || d.Silent || !d.SameConfig || d.Routers[0] != backup {
		t.Errorf("director %+v, want lvs2, heard 1000 ms ago, backup of edge, with our configuration", d)
	}
	// The age of the message is added to that of the announcement.
	if d.Heard[0].Age != 11_000 {
		t.Errorf("announcement heard %v ms ago, want 11000", d.Heard[0].Age)
	}
}

// A director that has just started cannot answer for a moment.
func TestNewDirectorMayShareOrdersLater(t *testing.T) {
	for age, want := range map[time.Duration]bool{time.Second: false, time.Minute: true} {
		v := healthy()
		v.Peers[0].Since = noon.Add(-age)
		v.Partners = []api.Partnership{{Node: v.Peers[0].Node, Problem: "it does not accept connections"}}
		if got := v.Status().Problems; (len(got) > 0) != want {
			t.Errorf("%v after its start, the problems are %q", age, got)
		}
	}
}

func TestPeersDifferencesAreProblems(t *testing.T) {
	down := healthcheck.Verdict{
		ID:      configtest.Web1,
		Status:  healthcheck.Down,
		Since:   noon.Add(-time.Minute),
		Checked: noon,
	}
	tests := map[string]struct {
		spoil func(*View, *peer.Peer)
		want  string // empty: no problem
	}{
		"configuration": {func(_ *View, p *peer.Peer) { p.Config = "0123456789" },
			"lvs2 has a different configuration (01234567"},
		"of an independent pair": {func(_ *View, p *peer.Peer) {
			p.Node = "db1"
			p.Config = "0123456789"
		}, ""},
		"same name": {func(_ *View, p *peer.Peer) { p.Node = "lvs1" },
			"another node at 192.0.2.2 is also called lvs1"},
		"order here": {func(v *View, _ *peer.Peer) {
			drain := api.Override{What: "drain", At: noon.Add(-time.Minute)}
			v.Overrides = desired.Overrides{{Service: "web", Real: "192.0.2.11", Override: drain}}
		}, `the override "drain" of real server 192.0.2.11 of service "web" is set here but not on lvs2: a takeover changes it (remedy: run haldir drain web 192.0.2.11 on lvs2 too,`},
		"order here just now": {func(v *View, _ *peer.Peer) {
			drain := api.Override{What: "drain", At: noon}
			v.Overrides = desired.Overrides{{Service: "web", Real: "192.0.2.11", Override: drain}}
		}, ""},
		"order there": {func(_ *View, p *peer.Peer) {
			p.Orders = []peer.Order{{Service: "web", Real: "192.0.2.11", What: "disable"}}
		},
			`the override "disable" of real server 192.0.2.11 of service "web" is set on lvs2 but not here`},
		"order on both": {func(v *View, p *peer.Peer) {
			weight := api.Override{What: "weight", Weight: 3, At: noon.Add(-time.Minute)}
			v.Overrides = desired.Overrides{{Service: "web", Real: "192.0.2.11", Override: weight}}
			p.Orders = []peer.Order{{Service: "web", Real: "192.0.2.11", What: "weight 3"}}
		}, ""},
		"down there": {func(_ *View, p *peer.Peer) {
			p.NotUp = []peer.NotUp{{ID: configtest.Web1, Status: "down", Reason: "timeout"}}
		},
			"lvs2 finds " + configtest.Web1 + " down, here it is up"},
		"unknown there": {func(_ *View, p *peer.Peer) {
			p.NotUp = []peer.NotUp{{ID: configtest.Web1, Status: "unknown"}}
		}, ""},
		"down here alone": {func(v *View, _ *peer.Peer) { v.Health[configtest.Web1] = down },
			"lvs2 finds " + configtest.Web1 + " up, here it is down"},
		"down here, it did not tell all": {func(v *View, p *peer.Peer) {
			v.Health[configtest.Web1] = down
			p.Partial = true
		}, "!lvs2 finds"},
		"down here just now": {func(v *View, _ *peer.Peer) {
			just := down
			just.Since = noon.Add(-time.Second)
			v.Health[configtest.Web1] = just
		}, "!lvs2 finds"},
		"not heard, it has no such address": {func(_ *View, p *peer.Peer) {
			p.Config = "another"
			p.Heard = nil
			p.Addresses = []netip.Addr{netip.MustParseAddr("192.0.2.101")}
		}, "!announcements"},
		"not heard": {func(_ *View, p *peer.Peer) { p.Heard = nil }, "lvs2 has not heard the announcements of 192.0.2.100"},
		"heard long before": {func(_ *View, p *peer.Peer) { p.Heard[0].Ago = 60_000 },
			"lvs2 has not heard the announcements of 192.0.2.100"},
		"not heard yet": {func(v *View, p *peer.Peer) {
			p.Heard = nil
			announcedAgo(v, 2*time.Second)
		}, ""},
		"not heard, another link": {func(_ *View, p *peer.Peer) {
			p.Heard = nil
			p.Interface = "eth1"
		}, ""},
		"silent": {func(_ *View, p *peer.Peer) {
			p.Config = "old"
			p.Heard = nil
			p.Last = noon.Add(-time.Minute)
		}, "Not redundant: lvs1 has the address, but lvs2 has been silent for 1 min."},
		"not heard, it began later": {func(_ *View, p *peer.Peer) {
			p.Heard = nil
			p.Since = noon.Add(-10 * time.Second)
		}, ""},
	}
	for name, c := range tests {
		v := healthy()
		announcedAgo(v, 11*time.Second)
		p := theBackup(v)
		c.spoil(v, &p)
		v.Peers = []peer.Peer{p}
		got := strings.Join(v.Status().Problems, "\n")
		unwanted, negative := strings.CutPrefix(c.want, "!")
		switch {
		case negative && strings.Contains(got, unwanted):
			t.Errorf("%s: problems %q, want none with %q", name, got, unwanted)
		case !negative && c.want == "" && got != "", !negative && !strings.Contains(got, c.want):
			t.Errorf("%s: problems %q, want %q", name, got, c.want)
		}
	}
}

// Another machine uses the name of a director, and claims a different configuration.
func TestImpostorIsShownButIgnored(t *testing.T) {
	v := healthy()
	announcedAgo(v, 11*time.Second)
	backup := theBackup(v)
	backup.Since = noon.Add(-time.Hour)
	for _, name := range []string{"lvs1", "lvs2"} {
		forged := backup
		forged.Node = name
		forged.Run = "x"
		forged.Config = "another"
		forged.From = netip.MustParseAddr("192.0.2.66")
		forged.Since = noon.Add(-time.Minute)
		v.Peers = []peer.Peer{backup, forged}
		got := v.Status().Problems
		if len(got) != 1 || !strings.Contains(got[0], "192.0.2.66") {
			t.Errorf("as %s: problems %q, want only its address", name, got)
		}
	}
}

func TestPeerConnectionsOmitSilentDirectors(t *testing.T) {
	told := peer.Message{Node: "lvs2", Connections: &peer.Connections{Own: 3, Learned: 40, More: true, Ago: 2000}}
	silent, mute := told, told
	silent.Node = "lvs3"
	mute.Node = "lvs4"
	mute.Connections = nil
	v := View{Pair: pair.Pair{
		Now: noon,
		Peers: []peer.Peer{
			{Message: told, At: noon.Add(-time.Second), Last: noon},
			{Message: silent, At: noon.Add(-time.Minute), Last: noon.Add(-time.Minute)},
			{Message: mute, At: noon, Last: noon},
		},
	}}
	want := []api.SyncOther{{
		Node:            "lvs2",
		Age:             api.Of(3 * time.Second),
		SyncConnections: api.SyncConnections{Own: 3, Learned: 40, More: true},
	}}
	if diff := cmp.Diff(want, v.peerConnections()); diff != "" {
		t.Errorf("shown (-want +got):\n%s", diff)
	}
}

// A message that calls the other node a backup does not outweigh the adverts of a second master.
func TestForgedMessageDoesNotHideSecondMaster(t *testing.T) {
	v := healthy()
	announcedAgo(v, 11*time.Second)
	forged := theBackup(v)
	forged.From = netip.MustParseAddr("192.0.2.66")
	v.Peers = []peer.Peer{forged}
	v.Pair.OtherMasters = map[string]pair.OtherMaster{
		"edge": {Since: noon.Add(-time.Minute), Seen: noon, With: "192.0.2.2", Evidence: pair.ByAdverts},
	}
	got := v.pairStatus()
	if !strings.HasPrefix(got.Text, "Two masters: lvs1 and 192.0.2.2") {
		t.Errorf("the verdict is %q", got.Lines)
	}
}

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func TestTwoOtherDirectorsWithOneNameAreAProblem(t *testing.T) {
	director := func(address string, known time.Duration) api.DirectorStatus {
		return api.DirectorStatus{Node: "lvs2", Address: address, Known: api.Of(known), SameConfig: true}
	}
	first := director("192.0.2.2", time.Minute)
	tests := map[string]struct {
		second api.DirectorStatus
		want   string
	}{
		"another host":                         {director("192.0.2.3", time.Minute), "192.0.2.2"},
		"the same host":                        {director("192.0.2.2", time.Minute), ""},
		"restarted, heard on a second network": {director("198.51.100.2", time.Second), ""},
	}
	for name, c := range tests {
		if got := namesake([]api.DirectorStatus{first}, c.second); got != c.want {
			t.Errorf("%s: namesake at %q, want %q", name, got, c.want)
		}
	}
}
