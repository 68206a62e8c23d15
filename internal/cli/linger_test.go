package cli_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
)

// lingerBackend is a node whose linger ends after the first request for its status.
type lingerBackend struct {
	operatorBackend
	over atomic.Bool
}

func (l *lingerBackend) Status(context.Context) (api.Status, error) {
	wasOver := l.over.Swap(true)
	if wasOver {
		return api.Status{}, nil
	}
	linger := api.LingerStatus{Router: "web", Connections: 2, Left: api.MillisecondsOf(time.Second)}
	linger.Ports = []api.LingerPort{{Port: 443, Connections: 2}}
	return api.Status{Lingers: []api.LingerStatus{linger}}, nil
}

func (*lingerBackend) Events(context.Context, api.EventsRequest) (api.EventsResult, error) {
	return api.EventsResult{Events: []journal.Event{
		{Kind: journal.KindHealth, Subject: "192.0.2.11", To: "down", Reason: "timeout"},
		{Kind: journal.KindLinger, Subject: "web", To: "ended", Reason: "its time is over"},
	}}, nil
}

func TestMaintenanceSaysHowTheLingerEnded(t *testing.T) {
	done := api.MaintenanceResult{Done: true}
	node := &lingerBackend{maintenance: done, asked: new(string)}
	dir := serveBackend(t, node)
	status, _, stderr := haldir("maintenance", "on", "--run-dir", dir)
	const want = "waiting for 2 connections, 1s left (2 on port 443)\nlinger of web: ended (its time is over)\n"
	if status != exitDone || stderr != want {
		t.Errorf("exit status %d, %q; want %q", status, stderr, want)
	}
}

func TestLingerFlagIsOnlySentIfGiven(t *testing.T) {
	node := operatorBackend{asked: new(string)}
	dir := serveBackend(t, node)
	for _, command := range []string{"failover", "failback", "maintenance on"} {
		for flag, want := range map[string]string{"": "", "--linger 0s": "0s", "--linger 30m": "30m0s"} {
			haldir(append(strings.Fields(command+" "+flag), "--run-dir", dir)...)
			if _, got, _ := strings.Cut(*node.asked, " linger "); got != want {
				t.Errorf("%s %s asked for %q, want the linger %q", command, flag, *node.asked, want)
			}
		}
	}
}
