package daemon

import (
	"io"
	"log/slog"
	"os"

	sd "github.com/coreos/go-systemd/v22/daemon"
)

// debugVariable turns on debug messages.
const debugVariable = "HALDIR_DEBUG"

// NewLogger returns a logger that writes text lines. It omits the time under systemd, whose journal
// records it.
func NewLogger(w io.Writer, process string) *slog.Logger {
	options := &slog.HandlerOptions{Level: slog.LevelInfo}
	if os.Getenv(debugVariable) != "" {
		options.Level = slog.LevelDebug
	}
	if os.Getenv("JOURNAL_STREAM") != "" {
		options.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
			if len(groups) == 0 && a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}
	}
	return slog.New(slog.NewTextHandler(w, options)).With("process", process)
}

// NotifySystemd reports the state of this service. It does nothing if systemd did not start the service.
func NotifySystemd(log *slog.Logger, state string) {
	if _, err := sd.SdNotify(false, state); err != nil {
		log.Warn("cannot notify systemd", "error", err)
	}
}
