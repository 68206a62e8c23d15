package cli_test

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// dyingBackend is a daemon whose director dies at the first request for an upgrade.
type dyingBackend struct {
	api.Backend
	mu    sync.Mutex
	asked int
}

func (d *dyingBackend) Upgrade(context.Context) (api.UpgradeResult, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.asked++
	panic(http.ErrAbortHandler)
}

func (d *dyingBackend) Status(context.Context) (api.Status, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	supervisor := api.ProcessStatus{Role: "supervisor", Since: time.Unix(1000, 0)}
	if d.asked > 1 {
		supervisor.Since = time.Unix(2000, 0)
	}
	director := api.ProcessStatus{Role: "director"}
	if d.asked > 0 {
		director.Restarts = 1
	}
	return api.Status{Processes: []api.ProcessStatus{supervisor, director}}, nil
}

func TestUpgradeIsAskedForAgainIfTheDirectorDies(t *testing.T) {
	daemon := &dyingBackend{}
	dir := serveBackend(t, daemon)
	status, _, stderr := haldir("upgrade", "--run-dir", dir)
	if status != exitDone || daemon.asked != 2 {
		t.Errorf("asked %d times: exit status %d, %q; want a second request, which succeeds", daemon.asked, status, stderr)
	}
}
