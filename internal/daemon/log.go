package daemon

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"syscall"
	"time"

	sd "github.com/coreos/go-systemd/v22/daemon"
	"github.com/coreos/go-systemd/v22/journal"

	"github.com/haldir-lb/haldir/internal/util/logqueue"
)

// debugVariable turns on debug messages.
const debugVariable = "HALDIR_DEBUG"

// EnableDebug turns on debug messages for new loggers, in this process and in those that it starts.
func EnableDebug() { _ = os.Setenv(debugVariable, "1") } // fails only for an invalid name

// flushTimeout is how long Log.Flush waits.
const flushTimeout = 3 * time.Second

// Log is the log of a process that must continue even if its log blocks or has no reader.
type Log struct {
	*slog.Logger
	// Journaled is true if the log is systemd's journal. Lines that bypass the logger have no priority there.
	Journaled bool
	queue     *logqueue.Queue
}

// OpenLog returns a log that never waits for w. Call Flush before the process ends.
func OpenLog(w io.Writer, process string) Log {
	// By default, SIGPIPE ends the process if its standard error has no reader. The signal is caught and not ignored,
	// because hooks would inherit an ignored signal.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	direct := NewLogger(w, process)
	queue := logqueue.New(w, func(dropped int) {
		direct.Warn("dropped lines because the log did not accept them", "lines_lost", dropped)
	})
	journaled := isJournal(w)
	queued := newLogger(queue, journaled).With("process", process)
	return Log{Logger: queued, Journaled: journaled, queue: queue}
}

// Flush waits until all lines are written. It returns an error if the log is blocked.
func (l Log) Flush() error { return l.queue.Flush(flushTimeout) }

// NewLogger returns a logger that writes text lines, and waits for w. In systemd's journal, the lines have a priority
// and no time.
func NewLogger(w io.Writer, process string) *slog.Logger {
	return newLogger(w, isJournal(w)).With("process", process)
}

func isJournal(w io.Writer) bool {
	journaled, _ := journal.StderrIsJournalStream() // after an error, plain lines are the safe choice
	return journaled && w == os.Stderr
}

func newLogger(w io.Writer, journaled bool) *slog.Logger {
	options := &slog.HandlerOptions{Level: slog.LevelInfo}
	if os.Getenv(debugVariable) != "" {
		options.Level = slog.LevelDebug
	}
	if journaled {
		w = prioritised{w}
		options.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
			if len(groups) == 0 && a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}
	}
	return slog.New(slog.NewTextHandler(w, options))
}

// priorities maps the first word of a line to the prefix of sd-daemon(3). Without it, journalctl -p and syslog would
// take every line for information.
var priorities = map[string]string{"level=ERROR": "<3>", "level=WARN": "<4>", "level=INFO": "<6>", "level=DEBUG": "<7>"}

// prioritised puts the priority before each line. A slog.TextHandler writes one line at a time.
type prioritised struct{ io.Writer }

func (p prioritised) Write(line []byte) (int, error) {
	level, _, _ := bytes.Cut(line, []byte(" "))
	prefix := priorities[string(level)]
	prefixed := append([]byte(prefix), line...)
	n, err := p.Writer.Write(prefixed)
	return max(0, n-len(prefix)), err // the caller counts only the bytes of its line
}

// NotifySystemd reports the state of this service. It does nothing if systemd did not start the service.
func NotifySystemd(log *slog.Logger, state string) {
	if _, err := sd.SdNotify(false /* unsetEnvironment */, state); err != nil {
		log.Warn("cannot notify systemd", "error", err)
	}
}
