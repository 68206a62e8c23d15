package healthcheck

import (
	"log/slog"
	"testing"
)

func TestRunnerWithNilLoggerUsesTheDefault(t *testing.T) {
	if got := NewRunner(nil, nil).log; got != slog.Default() {
		t.Errorf("the logger is %v, want slog.Default()", got)
	}
}
