package status

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// theBackup returns the other director. It agrees with the result of healthyView.
func theBackup(v *View) peermsg.Peer {
	return peermsg.Peer{
		Message: peermsg.Message{
			Node:         "lvs2",
			RunID:        "x",
			Seq:          9,
			ConfigDigest: v.Config.Digest(),
			Targets:      2,
			Routers:      []peermsg.Router{{Name: "edge", State: "backup", Priority: 100}},
			Announcements: []peermsg.Announcement{
				{Address: configtest.VIP.Prefix.Addr(), MAC: "02:00:00:00:00:01", AgeMS: 10_000},
			},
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
	v := healthyView()
	announcedAgo(v, 11*time.Second)
	v.Peers = []peermsg.Peer{theBackup(v)}
	s := v.Status()
	if len(s.Problems) != 0 {
		t.Errorf("problems %q, want none", s.Problems)
	}
	if len(s.Directors) != 1 {
		t.Fatalf("directors %+v, want one", s.Directors)
	}
	d := s.Directors[0]
	backup := api.PeerRouter{Name: "edge", State: "backup", Priority: 100}
	if d.Node != "lvs2" || d.Age != 1000 || d.Silent {
		t.Errorf("director %+v, want lvs2, heard 1000 ms ago", d)
	}
	if !d.SameConfig || d.Routers[0] != backup {
		t.Errorf("director %+v, want the backup of edge, with our configuration", d)
	}
	// The age of the message is added to that of the announcement.
	if d.Heard[0].Age != 11_000 {
		t.Errorf("announcement heard %v ms ago, want 11000", d.Heard[0].Age)
	}
}

// Such a router counts its time from the year 1.
func TestRouterOfAPeerThatNeverStartedHasNoAge(t *testing.T) {
	v := healthyView()
	p := theBackup(v)
	p.Routers[0].StateAgeMS = noon.Sub(time.Time{}).Milliseconds()
	v.Peers = []peermsg.Peer{p}

	director := v.Status().Directors[0]
	if age := director.Routers[0].For; age != 0 {
		t.Errorf("the router has had its state for %v ms, want no age", age)
	}
}

// A director that has just started cannot answer for a moment.
func TestNewDirectorMayShareOrdersLater(t *testing.T) {
	problemByAge := map[time.Duration]bool{time.Second: false, time.Minute: true}
	for age, want := range problemByAge {
		v := healthyView()
		v.Peers[0].Since = noon.Add(-age)
		v.Partners = []api.Partnership{{Node: v.Peers[0].Node, Problem: "it does not accept connections"}}
		got := v.Status().Problems
		hasProblem := len(got) > 0
		if hasProblem != want {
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
		spoil func(*View, *peermsg.Peer)
		// The problems must contain want, or must lack unwanted. If both are empty, there must be no problem.
		want, unwanted string
	}{
		"configuration": {
			spoil: func(_ *View, p *peermsg.Peer) { p.ConfigDigest = "0123456789" },
			want:  "lvs2 has a different configuration (01234567",
		},
		"of an independent pair": {
			spoil: func(_ *View, p *peermsg.Peer) {
				p.Node = "db1"
				p.ConfigDigest = "0123456789"
			},
		},
		"same name": {
			spoil: func(_ *View, p *peermsg.Peer) { p.Node = "lvs1" },
			want:  "another node at 192.0.2.2 is also called lvs1",
		},
		"order here": {
			spoil: func(v *View, _ *peermsg.Peer) {
				drain := api.Override{What: "drain", At: noon.Add(-time.Minute)}
				v.Overrides = desired.Overrides{{Service: "web", Real: "192.0.2.11", Override: drain}}
			},
			want: `the override "drain" of real server 192.0.2.11 of service "web" is set here but not on lvs2, ` +
				`so a failover would change it (remedy: run haldir drain web 192.0.2.11 on lvs2 too,`,
		},
		"order here just now": {
			spoil: func(v *View, _ *peermsg.Peer) {
				drain := api.Override{What: "drain", At: noon}
				v.Overrides = desired.Overrides{{Service: "web", Real: "192.0.2.11", Override: drain}}
			},
		},
		"order there": {
			spoil: func(_ *View, p *peermsg.Peer) {
				p.Overrides = []peermsg.Override{{Service: "web", Real: "192.0.2.11", What: "disable"}}
			},
			want: `the override "disable" of real server 192.0.2.11 of service "web" is set on lvs2 but not here`,
		},
		"order on both": {
			spoil: func(v *View, p *peermsg.Peer) {
				weight := api.Override{What: "weight", Weight: 3, At: noon.Add(-time.Minute)}
				v.Overrides = desired.Overrides{{Service: "web", Real: "192.0.2.11", Override: weight}}
				p.Overrides = []peermsg.Override{{Service: "web", Real: "192.0.2.11", What: "weight 3"}}
			},
		},
		"down there": {
			spoil: func(_ *View, p *peermsg.Peer) {
				p.NotUp = []peermsg.NotUp{{ID: configtest.Web1, Status: "down", Reason: "timeout"}}
			},
			want: configtest.Web1 + " is down on lvs2, but up here",
		},
		"unknown there": {
			spoil: func(_ *View, p *peermsg.Peer) {
				p.NotUp = []peermsg.NotUp{{ID: configtest.Web1, Status: "unknown"}}
			},
		},
		"down here alone": {
			spoil: func(v *View, _ *peermsg.Peer) { v.Health[configtest.Web1] = down },
			want:  configtest.Web1 + " is up on lvs2, but down here",
		},
		"down here, it did not tell all": {
			spoil: func(v *View, p *peermsg.Peer) {
				v.Health[configtest.Web1] = down
				p.Partial = true
			},
			unwanted: "lvs2 finds",
		},
		"down here just now": {
			spoil: func(v *View, _ *peermsg.Peer) {
				just := down
				just.Since = noon.Add(-time.Second)
				v.Health[configtest.Web1] = just
			},
			unwanted: "lvs2 finds",
		},
		"not heard, it has no such address": {
			spoil: func(_ *View, p *peermsg.Peer) {
				p.ConfigDigest = "another"
				p.Announcements = nil
				p.Addresses = []netip.Addr{netip.MustParseAddr("192.0.2.101")}
			},
			unwanted: "announcements",
		},
		"not heard, it did not tell all": {
			spoil: func(_ *View, p *peermsg.Peer) {
				p.Announcements = nil
				p.Partial = true
			},
			unwanted: "announcements",
		},
		"not heard": {
			spoil: func(_ *View, p *peermsg.Peer) { p.Announcements = nil },
			want:  "lvs2 has not heard the announcements for 192.0.2.100",
		},
		"heard long before": {
			spoil: func(_ *View, p *peermsg.Peer) { p.Announcements[0].AgeMS = 60_000 },
			want:  "lvs2 has not heard the announcements for 192.0.2.100",
		},
		"not heard yet": {
			spoil: func(v *View, p *peermsg.Peer) {
				p.Announcements = nil
				announcedAgo(v, 2*time.Second)
			},
		},
		"not heard, another link": {
			spoil: func(_ *View, p *peermsg.Peer) {
				p.Announcements = nil
				p.Interface = "eth1"
			},
		},
		"silent": {
			spoil: func(_ *View, p *peermsg.Peer) {
				p.ConfigDigest = "old"
				p.Announcements = nil
				p.Last = noon.Add(-time.Minute)
			},
			want: "Not redundant: lvs1 holds the VIP, but lvs2 has been silent for 1 min.",
		},
		"not heard, it began later": {
			spoil: func(_ *View, p *peermsg.Peer) {
				p.Announcements = nil
				p.Since = noon.Add(-10 * time.Second)
			},
		},
	}
	for name, c := range tests {
		v := healthyView()
		announcedAgo(v, 11*time.Second)
		p := theBackup(v)
		c.spoil(v, &p)
		v.Peers = []peermsg.Peer{p}
		got := strings.Join(v.Status().Problems, "\n")
		wantNone := c.want == "" && c.unwanted == ""
		switch {
		case wantNone && got != "":
			t.Errorf("%s: problems %q, want none", name, got)
		case c.unwanted != "" && strings.Contains(got, c.unwanted):
			t.Errorf("%s: problems %q, want none with %q", name, got, c.unwanted)
		case !strings.Contains(got, c.want):
			t.Errorf("%s: problems %q, want %q", name, got, c.want)
		}
	}
}

// Another machine uses the name of a director, and claims a different configuration.
func TestImpostorIsShownButIgnored(t *testing.T) {
	v := healthyView()
	announcedAgo(v, 11*time.Second)
	backup := theBackup(v)
	backup.Since = noon.Add(-time.Hour)
	for _, name := range []string{"lvs1", "lvs2"} {
		forged := backup
		forged.Node = name
		forged.RunID = "x"
		forged.ConfigDigest = "another"
		forged.From = netip.MustParseAddr("192.0.2.66")
		forged.Since = noon.Add(-time.Minute)
		v.Peers = []peermsg.Peer{backup, forged}
		got := v.Status().Problems
		if len(got) != 1 || !strings.Contains(got[0], "192.0.2.66") {
			t.Errorf("as %s: problems %q, want only its address", name, got)
		}
	}
}

func TestPeerConnectionsOmitSilentDirectors(t *testing.T) {
	withCounts := peermsg.Message{
		Node:        "lvs2",
		Connections: &peermsg.Connections{Own: 3, Learned: 40, More: true, AgeMS: 2000},
	}
	silent, withoutCounts := withCounts, withCounts
	silent.Node = "lvs3"
	withoutCounts.Node = "lvs4"
	withoutCounts.Connections = nil
	v := View{Inputs: eligibility.Inputs{
		Now: noon,
		Peers: []peermsg.Peer{
			{Message: withCounts, At: noon.Add(-time.Second), Last: noon},
			{Message: silent, At: noon.Add(-time.Minute), Last: noon.Add(-time.Minute)},
			{Message: withoutCounts, At: noon, Last: noon},
		},
	}}
	want := []api.SyncOther{{
		Node:            "lvs2",
		Age:             api.MillisecondsOf(3 * time.Second),
		SyncConnections: api.SyncConnections{Own: 3, Learned: 40, More: true},
	}}
	if diff := cmp.Diff(want, v.peerConnections()); diff != "" {
		t.Errorf("shown (-want +got):\n%s", diff)
	}
}

// A message that calls the other node a backup does not outweigh the adverts of a second master.
func TestForgedMessageDoesNotHideSecondMaster(t *testing.T) {
	v := healthyView()
	announcedAgo(v, 11*time.Second)
	forged := theBackup(v)
	forged.From = netip.MustParseAddr("192.0.2.66")
	v.Peers = []peermsg.Peer{forged}
	v.Inputs.OtherMasters = map[string]eligibility.OtherMaster{
		"edge": {Since: noon.Add(-time.Minute), Seen: noon, With: "192.0.2.2", Evidence: eligibility.ByAdverts},
	}
	got, _ := v.pairStatus()
	if !strings.HasPrefix(got.Text, "Two masters: lvs1 and 192.0.2.2") {
		t.Errorf("the verdict is %q", got.Lines)
	}
}

func TestTwoOtherDirectorsWithOneNameAreAProblem(t *testing.T) {
	director := func(address string, known time.Duration) api.DirectorStatus {
		return api.DirectorStatus{
			Node:       "lvs2",
			Address:    address,
			Known:      api.MillisecondsOf(known),
			SameConfig: true,
		}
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

func TestNodesMayDisagreeAboutADrainedServer(t *testing.T) {
	v := healthyView()
	v.Overrides = desired.Overrides{{Service: "web", Real: "192.0.2.11", What: api.OverrideDrain}}
	backup := theBackup(v)
	for _, id := range []string{configtest.Web1, configtest.Web2} {
		v.Health[id] = healthcheck.Verdict{Status: healthcheck.Up}
		backup.NotUp = append(backup.NotUp, peermsg.NotUp{ID: id, Status: healthcheck.Down})
	}
	if got := v.otherJudgements(backup); len(got) != 1 || got[0].Target != configtest.Web2 {
		t.Errorf("differences %+v, want only that of the server in use", got)
	}
}
