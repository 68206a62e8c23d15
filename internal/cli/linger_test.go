package cli_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
)

// expiring is a node whose linger ends after the first request for its status.
type expiring struct {
	operated
	over atomic.Bool
}

func (e *expiring) Status(context.Context) (api.Status, error) {
	if e.over.Swap(true) {
		return api.Status{}, nil
	}
	linger := api.LingerStatus{Router: "web", Connections: 2, Left: api.MillisecondsOf(time.Second)}
	return api.Status{Lingers: []api.LingerStatus{linger}}, nil
}

func (*expiring) Events(context.Context, api.EventsRequest) (api.EventsResult, error) {
	return api.EventsResult{Events: []journal.Event{
		{Kind: journal.KindHealth, Subject: "192.0.2.11", To: "down", Reason: "timeout"},
		{Kind: journal.KindLinger, Subject: "web", To: "ended", Reason: "its time is over"},
	}}, nil
}

func TestMaintenanceSaysHowTheLingerEnded(t *testing.T) {
	node := &expiring{operated: operated{maintenance: api.MaintenanceResult{Done: true}, asked: new(string)}}
	status, _, stderr := haldir("maintenance", "on", "--run-dir", serveBackend(t, node))
	const want = "waiting for 2 connections, 1s left\nlinger of web: ended (its time is over)\n"
	if status != exitDone || stderr != want {
		t.Errorf("exit status %d, %q; want %q", status, stderr, want)
	}
}
