package desired

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// If the routers of a group cannot run, the hindrance names the one with the cause.
func TestHindranceNamesTheMemberThatCannotRun(t *testing.T) {
	stopped := Role{State: vrrp.Init, Reason: vrrp.ReasonSuccessor}
	tests := []struct {
		name       string
		role, dual Role
		want       string
	}{
		{
			name: "the other family has no address",
			role: Role{State: vrrp.Init, Reason: vrrp.ReasonGroupFault},
			dual: Role{State: vrrp.Init, Reason: vrrp.ReasonNoSource},
			want: "no source address (edge/ipv6)",
		},
		{
			name: "it handed over for that reason",
			role: stopped,
			dual: Role{State: vrrp.Init, Reason: vrrp.ReasonNoSource},
			want: "no source address (edge/ipv6)",
		},
		{
			name: "the cause has just ended",
			role: Role{State: vrrp.Init, Reason: vrrp.ReasonGroupFault},
			dual: Role{State: vrrp.Backup},
			want: "the group cannot run",
		},
		{
			name: "haldir stops",
			role: stopped,
			dual: stopped,
			want: hindrance.Of(hindrance.Stopped).String(),
		},
		{
			name: "the other family can run",
			role: Role{State: vrrp.Backup},
			dual: Role{State: vrrp.Backup},
			want: "",
		},
	}
	for _, test := range tests {
		roles := map[string]Role{"edge": test.role, configtest.DualName: test.dual}
		priority := track.EffectivePriority{Priority: 150, Eligible: true}
		got := WhyIneligible(configtest.DualStack("lvs1"), "edge", roles, priority).String()
		if got != test.want {
			t.Errorf("%s: %q, want %q", test.name, got, test.want)
		}
	}
}

func TestHindranceNamesAnotherBlockOfTheGroup(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.SyncGroups = []config.SyncGroup{{Name: "both", Members: []string{"edge", "inner"}}}
	roles := map[string]Role{"edge": {Reason: vrrp.ReasonGroupFault}, "inner": {Reason: vrrp.ReasonTracker}}
	got := WhyIneligible(c, "edge", roles, track.EffectivePriority{}).String()
	if want := string(vrrp.ReasonTracker) + " (inner)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLinkFaultOutweighsAMilderHindrance(t *testing.T) {
	c := configtest.Pair("lvs1")
	for kind, role := range map[hindrance.Kind]Role{
		hindrance.NotLeader:  {Reason: vrrp.ReasonNotLeader},
		hindrance.LastResort: asBackup,
	} {
		effective := track.EffectivePriority{Ineligible: hindrance.Of(kind)}
		if got := WhyIneligible(c, "edge", edgeRole(role), effective); !got.Is(kind) {
			t.Errorf("%v with a link: %v", kind, got.Kind)
		}
		role = Role{Reason: vrrp.ReasonLinkDown}
		if got := WhyIneligible(c, "edge", edgeRole(role), effective); !got.Is(hindrance.Absent) {
			t.Errorf("%v without a link: %v", kind, got.Kind)
		}
	}
}

// TestLocalServerDecidesEligibility follows a tracked check from the configuration file to a server on this host,
// and from the response of the server to the eligibility of the router.
func TestLocalServerDecidesEligibility(t *testing.T) {
	var broken atomic.Bool
	broken.Store(true)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" || broken.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	_, port, err := net.SplitHostPort(server.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	text := `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
addresses = ["192.0.2.100/24"]
track = [{ check = { type = "http", port = ` + port + `, path = "/healthz" }, every = "100ms", fall = 1, rise = 1 }]
`
	c, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: text}}, load.Options{Node: "lvs1"})
	if err != nil {
		t.Fatal(err)
	}
	verdicts := make(chan healthcheck.Verdict, 1000)
	report := func(v healthcheck.Verdict) { verdicts <- v }
	runner := healthcheck.NewRunner(report, slog.New(slog.DiscardHandler))
	runner.Set(NewProbes(c).Targets, nil)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- runner.Run(ctx) }()
	defer func() {
		stop()
		<-ended
	}()
	var proven map[string]bool
	awaitPriority := func(eligible bool, priority uint8, why string) {
		t.Helper()
		limit := time.After(time.Minute)
		for {
			select {
			case v := <-verdicts:
				r := TrackerStates{Health: map[string]healthcheck.Verdict{v.ID: v}, Proven: proven}
				proven, _ = r.Prove(c, c.VRRP)
				r.Proven = proven
				s := EffectivePriorities(c, c.VRRP, r, nil)["edge"]
				if s.Eligible == eligible && s.Priority == priority && s.Why == why {
					return
				}
			case <-limit:
				t.Fatalf("never eligible = %v with priority %d because of %q", eligible, priority, why)
			}
		}
	}
	const eligible, ineligible = true, false
	down := "http 127.0.0.1:" + port + "/healthz is down"
	awaitPriority(ineligible, 100, down)
	broken.Store(false)
	awaitPriority(eligible, 100, "")
	broken.Store(true)
	awaitPriority(ineligible, 100, down)
	broken.Store(false)
	awaitPriority(eligible, 100, "")
}

// A replica, or a node that its file drains, must not become master just because it has never been anything else.
func TestOnlyMissingServerIsExcusedUntilItWasUp(t *testing.T) {
	tests := map[string]bool{
		`{ process = "haproxy" }`:                                           true,
		`{ check = { port = 80 } }`:                                         true,
		`{ check = { type = "tcp", port = 80, address = "192.0.2.1" } }`:    true,
		`{ check = { port = 6379, send = "ROLE\r\n", expect = "master" } }`: false,
		`{ check = { port = 22, expect = "SSH" } }`:                         false,
		`{ check = { type = "http", port = 8008, path = "/primary" } }`:     false,
		`{ check = { type = "tls", port = 443, skip_verify = true } }`:      false,
		`{ script = ["/usr/local/bin/leader"] }`:                            false,
		`{ file = "/run/leader" }`:                                          false,
		`{ file = "/etc/haldir/drain", up_when = "absent" }`:                false,
		`{ gateway = "192.0.2.254" }`:                                       false,
		`{ gateway = "192.0.2.254", by = "arp", interface = "eth0" }`:       false,
		`{ interface = "eth1" }`:                                            false,
	}
	for tracker, excused := range tests {
		text := "[[vrrp]]\nname = \"edge\"\ninterface = \"eth0\"\nrouter_id = 51\n" +
			"addresses = [\"192.0.2.100/24\"]\ntrack = [" + tracker + "]\n"
		c, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: text}}, load.Options{Node: "lvs1"})
		if err != nil {
			t.Fatal(err)
		}
		down := c.VRRP[0].Track[0]
		r := TrackerStates{
			Links:  map[InterfaceTracker]track.Status{InterfaceTrackerOf(down): track.Down},
			Health: map[string]healthcheck.Verdict{down.Target(): {Status: healthcheck.Down}},
		}
		s := EffectivePriorities(c, c.VRRP, r, nil)["edge"]
		if s.Eligible != excused || s.LastResort != excused {
			t.Errorf("%s was never up: %+v, want a last resort: %v", tracker, s, excused)
		}
		r.Proven = map[string]bool{down.ID(): true}
		s = EffectivePriorities(c, c.VRRP, r, nil)["edge"]
		if s.Eligible {
			t.Errorf("%s was up before: %+v, want not eligible", tracker, s)
		}
	}
}

// A replica must not get the addresses, even if its tracker only looks for a server and has never been up.
func TestLeaderTrackerThatIsDownMakesTheNodeIneligible(t *testing.T) {
	c := configtest.Pair("lvs1")
	tcp := &config.Check{Type: "tcp"}
	leader := config.Tracker{Kind: config.TrackCheck, Subject: "primary", Check: tcp, Leader: true}
	c.VRRP[0].Track = []config.Tracker{leader}
	tests := map[string]struct {
		last healthcheck.Verdict
		want vrrp.Reason
	}{
		"the check fails":         {healthcheck.Verdict{Reason: healthcheck.ReasonTimeout}, vrrp.ReasonTracker},
		"the server is a replica": {healthcheck.Verdict{Reason: healthcheck.ReasonNotLeader}, vrrp.ReasonNotLeader},
		"the check is rising": {
			healthcheck.Verdict{Reason: healthcheck.ReasonConnected, Rising: 1}, vrrp.ReasonNotLeader,
		},
	}
	for name, test := range tests {
		test.last.Status = healthcheck.Down
		r := TrackerStates{Health: map[string]healthcheck.Verdict{leader.Target(): test.last}}
		got := EffectivePriorities(c, c.VRRP, r, nil)["edge"]
		if r.Factor(c, c.VRRP[0], leader).NeverUp {
			t.Errorf("%s: the tracker is reported as never up, which is normal for a replica", name)
		}
		if got.IneligibleReason() != test.want {
			t.Errorf("%s: %+v, want not eligible because of %q", name, got, test.want)
		}
	}
}

// An address for readers prefers a replica, but any node that accepts queries serves it.
func TestWeightedTrackerDoesNotDecideNextToOneWithoutAWeight(t *testing.T) {
	check := func(subject string, weight int) config.Tracker {
		loopback := netip.MustParseAddr("127.0.0.1")
		return config.Tracker{
			Kind:    config.TrackCheck,
			Subject: subject,
			Address: loopback,
			Weight:  weight,
			Check:   &config.Check{Type: "http"},
		}
	}
	readable := check("read-only", 0)
	replica := check("replica", -60)
	r := TrackerStates{Health: map[string]healthcheck.Verdict{
		readable.Target(): {Status: healthcheck.Up},
		replica.Target():  {Status: healthcheck.Down},
	}}
	tests := []struct {
		trackers []config.Tracker
		unserved bool
	}{
		{trackers: []config.Tracker{readable, replica}, unserved: false},
		{trackers: []config.Tracker{replica}, unserved: true},
	}
	for _, test := range tests {
		c := configtest.Pair("lvs1")
		c.VRRP[0].Track = test.trackers
		got := EffectivePriorities(c, c.VRRP, r, nil)["edge"]
		if got.DownServers.Exists() != test.unserved || got.Priority != 90 {
			t.Errorf("with %v: %+v", test.trackers, got)
		}
	}
}

func TestMisdirectedTrackerShowsNoOutage(t *testing.T) {
	c := configtest.Pair("lvs1")
	proxy := config.Tracker{
		Kind:    config.TrackCheck,
		Subject: "proxy",
		Address: netip.MustParseAddr("127.0.0.1"),
		Check:   &config.Check{Type: "tcp"},
	}
	c.VRRP[0].Track = []config.Tracker{proxy}
	r := TrackerStates{
		Health:      map[string]healthcheck.Verdict{proxy.Target(): {Status: healthcheck.Down}},
		Misdirected: map[string]bool{proxy.Target(): true},
	}
	got := EffectivePriorities(c, c.VRRP, r, nil)["edge"]
	if got.DownServers.Exists() || got.Why != "proxy finds no server at its address" {
		t.Errorf("%+v", got)
	}
}

// A tracker is forgotten when it leaves the configuration.
func TestProvenTrackersAreThoseOfTheConfiguration(t *testing.T) {
	c := configtest.Pair("lvs1")
	eth1 := config.Tracker{Kind: config.TrackInterface, Subject: "eth1"}
	eth2 := config.Tracker{Kind: config.TrackInterface, Subject: "eth2"}
	c.VRRP[0].Track = []config.Tracker{eth1, eth2}
	r := TrackerStates{Links: map[InterfaceTracker]track.Status{
		InterfaceTrackerOf(eth1): track.Up,
		InterfaceTrackerOf(eth2): track.Down,
	}}
	r.Proven = map[string]bool{"interface eth3": true}
	proven, added := r.Prove(c, c.Routers())
	if !added || !maps.Equal(proven, map[string]bool{"interface eth1": true}) {
		t.Errorf("proven %v, new: %v, want eth1, which is new", proven, added)
	}
	r.Proven = proven
	r.Links[InterfaceTrackerOf(eth1)] = track.Down
	if proven, added := r.Prove(c, c.Routers()); added || !maps.Equal(proven, r.Proven) {
		t.Errorf("after its failure: proven %v, new: %v, want eth1 still", proven, added)
	}
}

// With keep_if_all_down, a router whose trackers are all down still serves if no better node can, even if
// the trackers were up before.
func TestKeepIfAllDownLeavesALastResort(t *testing.T) {
	c := configtest.Pair("lvs1")
	eth1 := config.Tracker{Kind: config.TrackInterface, Subject: "eth1"}
	c.VRRP[0].Track = []config.Tracker{eth1}
	r := TrackerStates{
		Links:  map[InterfaceTracker]track.Status{InterfaceTrackerOf(eth1): track.Down},
		Proven: map[string]bool{eth1.ID(): true},
	}
	for _, keeps := range []bool{false, true} {
		c.VRRP[0].KeepIfAllDown = keeps
		s := EffectivePriorities(c, c.Routers(), r, nil)["edge"]
		if s.Eligible != keeps || s.LastResort != keeps {
			t.Errorf("keep_if_all_down = %v: %+v", keeps, s)
		}
	}
}

func TestServiceIsTrackedByItsQuorum(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Track = []config.Tracker{{Kind: config.TrackService, Subject: "web"}}
	c.Services = append(c.Services, config.Service{Name: "untracked", Listen: []netip.AddrPort{configtest.Listen6}})
	tests := map[Quorum]track.Status{
		QuorumUndecided: track.Unknown,
		QuorumMet:       track.Up,
		QuorumLost:      track.Down,
	}
	for quorum, want := range tests {
		r := TrackerStates{Pools: map[ipvsctl.ServiceKey]Pool{configtest.WebKey: {Quorum: quorum}}}
		if got := r.service(c, "web"); got != want {
			t.Errorf("quorum %v: %v, want %v", quorum, got, want)
		}
	}
}

func trackedServer(name string) config.Tracker {
	return config.Tracker{Kind: config.TrackCheck, Subject: name, Check: &config.Check{Type: "tcp"}}
}

func TestTrackerRunsOnceAndOnlyOnDirectors(t *testing.T) {
	proxy := trackedServer("proxy")
	for node, want := range map[string]struct{ checks, routers int }{"lvs1": {checks: 1, routers: 2}, "rs1": {}} {
		c := configtest.Pair(node)
		c.Services = nil
		c.VRRP[0].Track = []config.Tracker{proxy, {Kind: config.TrackInterface, Subject: "eth1"}}
		c.VRRP = append(c.VRRP, c.VRRP[0])
		c.VRRP[1].Name = "inner"
		r := TrackerStates{Health: up(proxy.Target())}
		proven, _ := r.Prove(c, c.Routers())
		if got := ids(NewProbes(c)); len(got) != want.checks || len(proven) != want.checks {
			t.Errorf("%s checks %q and proves %v, want %d of each", node, got, proven, want.checks)
		}
		if got := EffectivePriorities(c, c.Routers(), r, nil); len(got) != want.routers {
			t.Errorf("%s has the priorities %v, want %d", node, got, want.routers)
		}
	}
}

func TestDoubtsConcernOnlyTheirTracker(t *testing.T) {
	c := configtest.Pair("lvs1")
	proxy := map[string]bool{trackedServer("proxy").Target(): true}
	r := TrackerStates{Misdirected: proxy, NoResult: proxy, Slow: proxy}
	for name, want := range map[string]bool{"proxy": true, "database": false} {
		got := r.Factor(c, c.VRRP[0], trackedServer(name))
		if got.Misdirected != want || got.NoResult != want || got.Slow != want {
			t.Errorf("%s: %+v, want doubts: %v", name, got, want)
		}
	}
}

func TestNumberFromAFileIsAddedToThePriority(t *testing.T) {
	c := configtest.Pair("lvs1")
	number := config.Tracker{Kind: config.TrackNumber, Subject: "/run/bonus", Check: &config.Check{}}
	c.VRRP[0].Track = []config.Tracker{number}
	r := TrackerStates{Numbers: map[string]int{number.Target(): -30}}
	if got := EffectivePriorities(c, c.VRRP, r, nil)["edge"]; got.Priority != 120 {
		t.Errorf("got %+v, want priority 120", got)
	}
}
