package render

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func wellPair(finding string) api.PairStatus {
	return api.PairStatus{
		State: api.PairOK, Served: true, Lines: []string{"OK: " + finding}, WarningLines: []string{"Warning: " + finding},
	}
}

// healthyPair returns the status of the master of a healthy pair.
func healthyPair(servers int) api.Status {
	hours := api.MillisecondsOf(3 * time.Hour)
	s := api.Status{
		Node:    "lvs1",
		Release: "1.2.3",
		At:      time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC),
		Pair:    wellPair("lvs1 serves, lvs2 can take over."),
		Routers: []api.RouterStatus{{
			Name:      "edge",
			State:     "master",
			Addresses: []api.AddressStatus{{Address: "192.0.2.100/24"}},
			Nodes: []api.NodeRole{
				{Node: "lvs1", State: "master", Priority: 150, For: hours},
				{Node: "lvs2", State: "backup", Priority: 100, For: hours},
			},
		}},
		Directors: []api.DirectorStatus{{Node: "lvs2", Release: "1.2.3", SameConfig: true, Age: 1200}},
		Services: []api.ServiceStatus{{
			Name:      "web",
			Router:    "edge",
			Listen:    "192.0.2.100:80",
			Protocol:  "tcp",
			Forward:   "dr",
			Scheduler: "wlc",
			Loaded:    new(true),
		}},
	}
	for i := range servers {
		lastOctet := 11 + i
		address := netip.MustParseAddrPort(fmt.Sprintf("192.0.2.%d:80", lastOctet))
		server := api.RealStatus{Address: address, Health: "up", Weight: new(uint32(1)), Active: 37}
		s.Services[0].Real = append(s.Services[0].Real, server)
	}
	return s
}

func TestOverviewLayouts(t *testing.T) {
	markDown := func(s *api.Status, i int) {
		r := &s.Services[0].Real[i]
		r.Health = "down"
		r.Reason = "connection refused"
		r.HealthSince = s.At.Add(-5 * time.Minute)
		r.Weight = nil
		r.Active = 0
	}
	tests := map[string]func(*api.Status){
		"well": func(s *api.Status) {
			s.Pair.Evidence = "Evidence: a client of web at 192.0.2.100:80 got an answer 2s ago."
			s.Pair.Proven = true
		},
		"drained": func(s *api.Status) {
			r := &s.Services[0].Real[0]
			r.Weight, r.Active = nil, 0
			r.Overrides = []api.Override{
				{What: api.OverrideDrain, By: "root", At: s.At.Add(-2 * time.Hour), Ended: s.At, Reason: "new kernel"},
			}
		},
		"down": func(s *api.Status) {
			markDown(s, 1)
			s.Problems = []string{`service "web" at 192.0.2.100:80: real server 192.0.2.12:80 is down: connection refused`}
		},
		"failover": func(s *api.Status) {
			s.Pair = wellPair("lvs2 serves, lvs1 can take over.")
			r := &s.Routers[0]
			r.State = "backup"
			r.Nodes[0].State = "backup"
			r.Nodes[0].AwaitsFailback = true
			r.Nodes[1].State = "master"
			s.Services[0].Loaded = new(false)
			s.Services[0].Real[0].Weight = nil
			s.Services[0].Real[1].Weight = nil
		},
		"takeover": func(s *api.Status) {
			s.Pair = api.PairStatus{
				State:  "not redundant",
				Served: true,
				Lines:  []string{"Not redundant: lvs1 serves, but lvs2 has been silent for 40 s."},
				Remedy: "make sure that lvs2 is on, connected and runs haldir; " +
					"if it is, run haldir check --director on both nodes to test their firewalls",
			}
			s.Routers[0].Nodes[1] = api.NodeRole{Node: "lvs2", State: "unknown", Silent: 40000}
			s.Directors[0].Age = 40000
			s.Sync = &api.SyncStatus{Connections: &api.SyncConnections{Learned: 12}}
		},
		"no-address": func(s *api.Status) {
			*s = healthyPair(4)
			for i := range 3 {
				markDown(s, i)
				r := &s.Services[0].Real[i]
				r.Reason = string(healthcheck.ReasonVIP)
				r.Detail = "the server does not accept packets for 192.0.2.100 (remedy: run haldir realserver apply there)"
				r.Problem = s.Services[0].DownProblem(*r)
				s.Problems = append(s.Problems, r.Problem)
			}
			s.Problems = FoldProblems(*s)
		},
		"many-problems": func(s *api.Status) {
			s.Problems = slices.Repeat([]string{"the disk is full"}, 20)
			s.Problems = FoldProblems(*s)
		},
		"large-pool": func(s *api.Status) {
			*s = healthyPair(200)
			for i := range 100 {
				markDown(s, 2*i)
			}
		},
		"many-routers": func(s *api.Status) {
			s.Services = nil
			for i := range 20 {
				r := healthyPair(0).Routers[0]
				r.Name = fmt.Sprint("r", i)
				r.Addresses[0].Address = fmt.Sprintf("192.0.2.%d/24", 101+i)
				r.Trackers = []api.TrackerStatus{{Name: "interface eth1", State: "up"}}
				s.Routers = append(s.Routers, r)
			}
			s.Routers[7].Nodes[1] = api.NodeRole{
				Node:      "lvs2",
				State:     "init",
				Priority:  100,
				Hindrance: "link down",
			}
		},
		"dead-proxy": func(s *api.Status) {
			s.Services = nil
			s.Pair.State = api.PairNotRedundant
			s.Pair.Lines = []string{"Not redundant: lvs1 serves, but tcp 127.0.0.1:80 is down on lvs2."}
			s.Routers[0].Trackers = []api.TrackerStatus{{Name: "tcp 127.0.0.1:80", State: "up"}}
			backup := &s.Routers[0].Nodes[1]
			backup.Priority, backup.Configured = 1, 100
			backup.Hindrance, backup.HindranceKind = "tcp 127.0.0.1:80 is down", "server-down"
		},
		"dual-stack": func(s *api.Status) {
			s.Services = nil
			r := &s.Routers[0]
			r.Addresses = append(r.Addresses, api.AddressStatus{Address: "2001:db8::100/64"})
		},
		"database": func(s *api.Status) {
			s.Services = nil
			s.Pair.Lines = []string{"OK: lvs2 is the leader and serves; lvs1 follows if it becomes the leader."}
			r := &s.Routers[0]
			r.State = "init"
			r.Nodes[0].State = "init"
			r.Nodes[0].Hindrance = "not the leader"
			r.Nodes[0].HindranceKind = "not-leader"
			r.Nodes[1].State = "master"
			r.Trackers = []api.TrackerStatus{{
				Name:    "http 127.0.0.1:8008/primary",
				State:   "down",
				Reason:  "wrong status",
				Leader:  true,
				Follows: true,
				Since:   s.At.Add(-time.Hour),
			}}
		},
	}
	for name, change := range tests {
		s := healthyPair(2)
		change(&s)
		got := Fit(Overview(s, Paint{Width: 80}), 80)
		checkGolden(t, "overview-"+name+".txt", []byte(got))
		coloured := Fit(Overview(s, Paint{Colour: true, Width: 80}), 80)
		if stripped := uncoloured(coloured); stripped != got {
			t.Errorf("%s: colours change the layout:\n%s", name, stripped)
		}
		checkWordsStayWhole(t, Overview(s, noColour))
		for line := range strings.SplitSeq(got, "\n") {
			if len(line) > 80 {
				t.Errorf("%s: %q is wider than the terminal", name, line)
			}
		}
	}
}

// checkWordsStayWhole checks that a terminal never has to break a line itself, which it would do in the middle of a
// word. The exception is a single word, or a remedy's step, that's too long for the terminal.
func checkWordsStayWhole(t *testing.T, text string) {
	t.Helper()
	var remedies []string
	for line := range strings.Lines(text) {
		_, remedy := phrase.CutRemedy(line)
		remedies = append(remedies, slicesx.Map(strings.Split(pasteable(remedy), " "), unglued)...)
	}
	for width := 20; width <= 120; width++ {
		fitted := Fit(text, width)
		for line := range strings.SplitSeq(fitted, "\n") {
			if widthOf(line) > width && len(wordsOf(line)) > 1 && !slices.Contains(remedies, strings.TrimSpace(line)) {
				t.Errorf("%q is wider than %d columns", line, width)
			}
		}
	}
}

func TestColourShowsHealth(t *testing.T) {
	s := healthyPair(0)
	s.Routers[0].State = "backup"
	nodes := s.Routers[0].Nodes
	nodes[0].State, nodes[0].AwaitsFailback = "backup", true
	nodes[1].State, nodes[1].Hindrance, nodes[1].HindranceKind = "master", "nginx is down", "server-down"
	s.Directors[0].Routers = []api.PeerRouter{{Name: "edge", State: "master"}}
	for want, got := range map[string]string{
		inColour.bad("master (can't serve)"): Overview(s, inColour),
		"lvs1 (here)  backup  ":              Overview(s, inColour),
		inColour.bad("master"):               Status(s, inColour),
		" BACKUP for ":                       Status(s, inColour),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("want %q in\n%s", want, got)
		}
	}
}
