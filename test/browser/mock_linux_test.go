package web

import (
	"context"
	"errors"
	"math"
	"net/http/httptest"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const hostile = "<img src=x>"

// troubledStatus returns the status of a healthy pair, with 200 real servers of which one is down and one is drained.
func troubledStatus(now time.Time) api.Status {
	service := api.ServiceStatus{
		Name:  "web",
		Pool:  api.PoolStatus{State: "ok"},
		Stats: &api.Stats{InPacketRate: 12000, OutPacketRate: 345, InByteRate: 2_500_000},
	}
	for i := range byte(200) {
		ip := netip.AddrFrom4([4]byte{10, 0, 0, i})
		address := netip.AddrPortFrom(ip, 80)
		service.Real = append(service.Real, api.RealStatus{Address: address, Health: "up", Active: 2})
	}
	service.Real[150].Health = "down"
	service.Real[150].Reason = "connection refused"
	service.Real[160].Overrides = []api.Override{{What: api.OverrideDrain, By: "bob", At: now, Reason: hostile}}
	return api.Status{
		Node:     "lvs1",
		At:       now,
		Release:  "1.0",
		Services: []api.ServiceStatus{service},
		Pair: api.PairStatus{
			State: "ok", Served: true, Text: "OK: lvs1 serves.",
			Lines: []string{"OK: lvs1 serves."}, WarningLines: []string{"Warning: lvs1 serves."},
		},
		Problems: []string{"a server is down (remedy: start it)"},
		Anycast: []api.AnycastStatus{{
			Name:      "routed",
			State:     "withdrawn",
			Since:     now,
			Reason:    "process bird is down",
			Lingers:   api.MillisecondsOf(3 * time.Second),
			Addresses: []api.AddressStatus{{Address: "203.0.113.10/32", Interface: "haldir0"}},
		}},
		Routers: []api.RouterStatus{{
			Name:     hostile,
			Trackers: []api.TrackerStatus{{Name: "proxy", State: "up"}},
			Nodes: []api.NodeRole{
				{Node: "lvs1", State: "master"},
				{Node: "lvs2", State: "unknown", Silent: api.MillisecondsOf(40 * time.Second)},
				{Node: "lvs3", State: "init", Hindrance: "not the leader", HindranceKind: "not-leader"},
			},
		}},
	}
}

// TestPageInABrowser compares the page with what the daemon reports, while it answers and after it has died.
func TestPageInABrowser(t *testing.T) {
	testenv.Long(t)
	browser := testenv.Program(t, "chromium", "chromium")
	now := time.Now()
	tests := map[string]struct {
		answers int64 // how often the daemon answers before it dies
		outage  bool
		want    []string
	}{
		"alive": {
			answers: math.MaxInt64,
			want: []string{
				`class="warn"><h1>`, "Warning: lvs1 serves. But 1 of 200 real servers is down.", "Remedy:</b> start it",
				"master", `<b class="mark idle">replica</b>`, "proxy", "silent for 40", "alice",
				"<h3>203.0.113.10</h3>", "routed on haldir0", `"mark bad">withdrawn (can't serve)</b>`,
				"process bird is down, still accepts packets for 3 s",
				"198 of 200 in use", "198 healthy servers", "10.0.0.150:80</span>", "connection refused",
				"draining", "by bob", "haldir undrain web 10.0.0.160:80",
				"<b>400</b>", "<b>12.3 k</b>", "<b>2.5 MB</b>",
				"Trackers on lvs1 (this node only)", `<div class="row node bad"><span>lvs2`,
				"Last failure: ", "2 h ago: lvs1 took over.", "backup to ineligible",
				`983,10 1000,10"`, // the last two points of a graph, a second apart
			},
		},
		"outage": {
			answers: math.MaxInt64,
			outage:  true,
			want:    []string{"This began 2 h"},
		},
		"dead": {
			answers: 1,
			want:    []string{`class="unknown"><h1>`, "No answer from lvs1", "It was: OK: lvs1 serves.", `class="old"`},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			var asked atomic.Int64
			daemon := node{
				status: func(context.Context) (api.Status, error) {
					n := asked.Add(1)
					if n > test.answers {
						return api.Status{}, errors.New("dead")
					}
					elapsed := time.Duration(n) * time.Second
					s := troubledStatus(now.Add(elapsed))
					if test.outage {
						s.Pair.State = "not served"
						s.Pair.Since = now.Add(-2 * time.Hour)
					}
					s.LastFailure = &api.Failure{At: now.Add(-2 * time.Hour), Text: "lvs1 took over"}
					return s, nil
				},
				events: func(api.EventsRequest) api.EventsResult {
					return api.EventsResult{Events: []journal.Event{
						{ID: 1, At: now, Kind: journal.KindOperator, Subject: "failover", By: "alice"},
						{ID: 2, At: now, Kind: journal.KindTransition, From: "backup", To: "init", Role: "ineligible"},
					}}
				},
			}
			server := httptest.NewServer(Handler(daemon))
			defer server.Close()
			arguments := []string{
				"--headless", "--disable-gpu", "--disable-background-networking", "--no-first-run",
				"--user-data-dir=" + t.TempDir(), "--virtual-time-budget=6000", "--dump-dom", server.URL,
			}
			if os.Geteuid() == 0 {
				// As root, Chromium starts only without its sandbox.
				arguments = append([]string{"--no-sandbox"}, arguments...)
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*testenv.Patience)
			defer cancel()
			dom, err := exec.CommandContext(ctx, browser, arguments...).Output()
			testenv.Must(t, err)
			headerAndMain := regexp.MustCompile(`(?s)<header.*</main>`)
			visible := headerAndMain.FindString(string(dom))
			text := strings.ReplaceAll(visible, "&nbsp;", " ")
			const escapedHostile = "&lt;img src=x&gt;"
			for _, want := range append(test.want, escapedHostile) {
				if !strings.Contains(text, want) {
					t.Errorf("the page lacks %q", want)
				}
			}
			if strings.Contains(text, hostile) {
				t.Error("a name has become an element")
			}
			if test.outage && strings.Contains(text, "Last failure") {
				t.Error("the page repeats an ongoing outage under the verdict")
			}
			rows := strings.Count(text, `<summary class="row`)
			unfolded := strings.Contains(text, ` open=""`)
			if rows != 2 || unfolded {
				t.Errorf("%d real servers have a row, want only the two that are not well, and both folded", rows)
			}
			if t.Failed() {
				t.Log(text)
			}
		})
	}
}
