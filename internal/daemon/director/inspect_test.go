package director

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestChecksOfARealServerWithTheirHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		n := startAlone(t, func(n *testNode) {
			n.history = map[string][]healthcheck.Record{configtest.Web1: {
				{
					First:   now,
					Last:    now.Add(time.Minute),
					Count:   7,
					Failed:  true,
					Status:  healthcheck.Down,
					Reason:  "timeout",
					Detail:  "a",
					Output:  "b",
					Longest: time.Second,
				},
				{First: now, Last: now, Count: 1, Status: healthcheck.Down, Reason: "out of resources"},
			}}
		})
		defer n.end()
		settle(time.Second)
		n.sendVerdict(configtest.Web1, healthcheck.Down)
		settle(time.Second)
		report, err := n.director.backend.Checks(t.Context(), "192.0.2.11")
		if err != nil || len(report.Checks) != 2 || report.Unknown != "" {
			t.Fatalf("report %+v (%v), want the check and the question at the virtual address", report, err)
		}
		c := report.Checks[0]
		if c.Target != configtest.Web1 || !slices.Equal(c.Services, []string{"web"}) {
			t.Errorf("check %+v, want that of the first server of web", c)
		}
		if c.Health != api.HealthDown || c.Checked == nil {
			t.Errorf("check %+v, want it checked and down", c)
		}
		want := []api.CheckRecord{
			{
				First:   now,
				Last:    now.Add(time.Minute),
				Count:   7,
				Outcome: "failed",
				Health:  "down",
				Reason:  "timeout",
				Detail:  "a",
				Output:  "b",
				Longest: api.MillisecondsOf(time.Second),
			},
			{First: now, Last: now, Count: 1, Outcome: "could not be made", Health: "down", Reason: "out of resources"},
		}
		if d := cmp.Diff(want, c.History); d != "" {
			t.Errorf("history (-want +got):\n%s", d)
		}
		if _, err := n.director.backend.Checks(t.Context(), "192.0.2.11:80"); err != nil {
			t.Errorf("with its port: %v", err)
		}
		for _, real := range []string{"192.0.2.11:81", "192.0.2.99", "web", ""} {
			if _, err := n.director.backend.Checks(t.Context(), real); !errors.Is(err, api.ErrInvalid) {
				t.Errorf("of %q: error %v, want %v", real, err, api.ErrInvalid)
			}
		}
	})
}

func TestHistoryOfChecksIsUnknownWithoutAChecker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		report, err := n.director.backend.Checks(t.Context(), "192.0.2.11")
		testenv.Must(t, err)
		if report.Unknown == "" || len(report.Checks) != 2 || report.Checks[0].Health != api.HealthUp {
			t.Errorf("report %+v, want the verdicts of the director, and an unknown history", report)
		}
	})
}
