package web

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestPageInABrowser compares the text of the page with what the daemon reports, while it answers and after it has died.
func TestPageInABrowser(t *testing.T) {
	testenv.Long(t)
	browser := testenv.Program(t, "chromium", "chromium")
	const hostile = "<img src=x>"
	now := time.Now()
	status := api.Status{
		Node: "lvs1", At: now, Release: "1.0",
		Pair:    api.PairStatus{State: "not redundant", Text: "Not redundant: lvs2.", Lines: []string{"Not redundant: lvs2."}, Remedy: "start lvs2", Nodes: []string{"lvs1", "lvs2"}},
		Routers: []api.RouterStatus{{Name: hostile, State: "master", Since: now.Add(-time.Hour), Trackers: []api.TrackerStatus{{Name: "proxy", State: "up"}}}},
		Directors: []api.DirectorStatus{{
			Node: "lvs2", Age: api.Of(40 * time.Second), Silent: true, Routers: []api.PeerRouter{{Name: hostile, State: "backup"}},
		}},
		Services: []api.ServiceStatus{{Name: "web", Pool: api.PoolStatus{State: "ok"}, Real: []api.RealStatus{{Health: "down", Reason: "connection refused"}}}},
	}
	for name, test := range map[string]struct {
		answers int64 // of the daemon until it dies
		want    []string
	}{
		"alive": {1 << 40, []string{"Not redundant: lvs2.", "start lvs2", "master", "proxy", "silent for 40", "backup 40", "connection refused", "failed", "12 times", "alice"}},
		"dead":  {1, []string{"No answer from lvs1", "It was: Not redundant: lvs2.", `class="old"`}},
	} {
		t.Run(name, func(t *testing.T) {
			var asked atomic.Int64
			server := httptest.NewServer(Handler(node{
				status: func(context.Context) (api.Status, error) {
					if asked.Add(1) > test.answers {
						return api.Status{}, errors.New("dead")
					}
					return status, nil
				},
				events: func(api.EventsRequest) api.EventsResult {
					return api.EventsResult{Events: []journal.Event{{ID: 1, At: now, Kind: journal.KindOperator, Subject: "failover", By: "alice"}}}
				},
				checks: func(string) (api.ChecksReport, error) {
					return api.ChecksReport{Checks: []api.CheckReport{{History: []api.CheckRecord{{First: now, Last: now, Count: 12, Outcome: "failed"}}}}}, nil
				},
			}))
			defer server.Close()
			arguments := []string{"--headless", "--disable-gpu", "--disable-background-networking", "--no-first-run", "--user-data-dir=" + t.TempDir(), "--virtual-time-budget=6000", "--dump-dom", server.URL}
			if os.Geteuid() == 0 {
				arguments = append([]string{"--no-sandbox"}, arguments...) // Chromium does not start as root with it
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*testenv.Patience)
			defer cancel()
			dom, err := exec.CommandContext(ctx, browser, arguments...).Output()
			testenv.Must(t, err)
			text := strings.ReplaceAll(string(dom), "&nbsp;", " ")
			for _, want := range append(test.want, "&lt;img src=x&gt;") {
				if !strings.Contains(text, want) {
					t.Errorf("the page lacks %q", want)
				}
			}
			if strings.Contains(text, hostile) {
				t.Error("a name has become an element")
			}
			if t.Failed() {
				t.Log(text[strings.Index(text, "<header"):])
			}
		})
	}
}
