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

// debugVariable is the environment variable that turns on debug logging if it isn't empty.
const debugVariable = "HALDIR_DEBUG"

// EnableDebug turns on debug logging for loggers created after the call, both in this process and in its children.
func EnableDebug() { _ = os.Setenv(debugVariable, "1") } // fails only for an invalid name

// flushTimeout is how long Log.Flush waits for queued lines to be written.
const flushTimeout = 3 * time.Second

// Log is a logger for a process that has to keep running even if its log output blocks or has no reader. It queues
// lines, and drops them if the queue is full.
type Log struct {
	*slog.Logger
	// Journaled is true if the output goes to systemd's journal. Lines written there directly, bypassing the logger,
	// have no syslog priority.
	Journaled bool
	queue     *logqueue.Queue
}

// OpenLog returns a Log that writes to w without ever blocking the caller, and tags each line with the process name.
// Call Flush before the process exits.
func OpenLog(w io.Writer, process string) Log {
	// By default, SIGPIPE kills the process if its standard error has no reader. Catch the signal instead of ignoring
	// it, because hooks would inherit an ignored signal.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	direct := NewLogger(w, process)
	queue := logqueue.New(w, func(dropped int) {
		direct.Warn("dropped lines because the log did not accept them", "lines_lost", dropped)
	})
	journaled := isJournal(w)
	queued := newLogger(queue, journaled).With("process", process)
	return Log{Logger: queued, Journaled: journaled, queue: queue}
}

// Flush waits until all queued lines have been written. It returns an error if that takes longer than flushTimeout.
func (l Log) Flush() error { return l.queue.Flush(flushTimeout) }

// NewLogger returns a logger that writes text lines straight to w, so unlike OpenLog's, it blocks if w does. If w is
// systemd's journal, each line has a syslog priority and no timestamp.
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

// priorities maps the first word of a log line to its sd-daemon(3) priority prefix. Without the prefix, journalctl -p
// and syslog would treat every line as informational.
var priorities = map[string]string{"level=ERROR": "<3>", "level=WARN": "<4>", "level=INFO": "<6>", "level=DEBUG": "<7>"}

// prioritised is a writer that adds the syslog priority prefix for systemd's journal to each log line. It relies on
// slog.TextHandler writing one line per call.
type prioritised struct{ io.Writer }

func (p prioritised) Write(line []byte) (int, error) {
	level, _, _ := bytes.Cut(line, []byte(" "))
	prefix := priorities[string(level)]
	prefixed := append([]byte(prefix), line...)
	n, err := p.Writer.Write(prefixed)
	return max(0, n-len(prefix)), err // the caller counts only the bytes of its line
}

// NotifySystemd sends an sd_notify(3) message, such as "READY=1", and logs any error. It does nothing if haldir wasn't
// started by systemd.
func NotifySystemd(log *slog.Logger, state string) {
	if _, err := sd.SdNotify(false /* unsetEnvironment */, state); err != nil {
		log.Warn("cannot notify systemd", "error", err)
	}
}
