package cli_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
)

// still always returns the same status and result.
type still struct {
	status api.Status
	result api.ReloadResult
	api.Backend
}

func (s still) Status(context.Context) (api.Status, error)       { return s.status, nil }
func (s still) Reload(context.Context) (api.ReloadResult, error) { return s.result, nil }

// serve answers requests until the test ends, and returns its run directory.
func serve(t *testing.T, status api.Status, result api.ReloadResult) string {
	t.Helper()
	return serveBackend(t, still{status: status, result: result})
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
	go func() { ended <- api.Serve(ctx, listener, backend, slog.New(slog.DiscardHandler)) }()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return dir
}
