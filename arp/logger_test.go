package arp

import (
	"log/slog"
	"testing"
)

func TestAnnouncerWithNilLoggerUsesTheDefault(t *testing.T) {
	if got := NewAnnouncer(nil, nil).log; got != slog.Default() {
		t.Errorf("the logger is %v, want slog.Default()", got)
	}
}
