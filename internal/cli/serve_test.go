package cli_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

// fixedBackend always returns the same status and result.
type fixedBackend struct {
	status api.Status
	result api.ReloadResult
	api.Backend
}

func (f fixedBackend) Status(context.Context) (api.Status, error) { return f.status, nil }
func (f fixedBackend) Reconfigure(context.Context, api.ReconfigureRequest) (api.ReloadResult, error) {
	return f.result, nil
}

// serve answers requests until the test ends, and returns its run directory.
func serve(t *testing.T, status api.Status, result api.ReloadResult) string {
	t.Helper()
	return serveBackend(t, fixedBackend{status: status, result: result})
}

func serveBackend(t *testing.T, backend api.Backend) string {
	t.Helper()
	dir := t.TempDir()
	listener, err := api.Listen(filepath.Join(dir, api.SocketName))
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error)
	log := slog.New(slog.DiscardHandler)
	go func() { ended <- api.Serve(ctx, listener, backend, log) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return dir
}
