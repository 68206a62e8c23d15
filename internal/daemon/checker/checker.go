// Package checker implements the process that checks real servers. It controls a healthcheck.Runner as
// the director requests, and reports verdicts to the director. The process can safely die at any time, because the
// director keeps the last verdicts and sends them to the next checker.
package checker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/conntrack"
	"github.com/haldir-lb/haldir/internal/linux/vipprobe"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/systemca"
)

const (
	// beatEvery is the time between two heartbeats.
	beatEvery = 500 * time.Millisecond
	// beatTimeout is how long after a heartbeat the next one counts as missing.
	beatTimeout = beatEvery * 5 / 2
)

// fewTargets is up to how many checks do not delay each other on one processor.
const fewTargets = 16

// Options is what the checker needs of its process.
type Options struct {
	Director     supervisor.Link
	Pulse        *supervisor.Pulse // gets the heartbeats; may be nil
	KernelTimer  bool              // see healthcheck.Runner.UseKernelTimer
	OneProcessor func(bool)        // sets or lifts a limit of one processor for the process
	Log          *slog.Logger
}

// Run checks the targets that the director sends, until ctx ends.
func Run(ctx context.Context, o Options) error {
	s := &server{Options: o, overload: overload{read: conntrack.Read}}
	s.runner = healthcheck.NewRunner(func(v healthcheck.Verdict) { s.send(KindVerdict, v.ID, v) }, o.Log)
	s.runner.Digest(func(d healthcheck.Digest) { s.send(KindDigest, "", d) })
	s.runner.Review(s.overload.review)
	types := track.Types()
	maps.Copy(types, vipprobe.Types())
	s.runner.Extend(types)
	s.runner.Local(track.TypeProcess, track.TypeNumber)
	if o.KernelTimer {
		s.runner.UseKernelTimer()
	}

	loop, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- s.runner.Run(systemca.InDaemon(loop)) }()

	// The director answers a hello with the targets.
	s.send(supervisor.KindHello, "", supervisor.NewHello())
	beat := o.Pulse.Timer()
	defer beat.Stop()
	for {
		select {
		case err := <-ended:
			return err
		case <-beat.C():
			beat.Set(time.Now().Add(beatEvery))
			if s.runnerResponds(loop) {
				o.Pulse.Beat(supervisor.Checker, beatTimeout)
			}
		case m, ok := <-o.Director.Receive():
			if !ok {
				cancel()
				<-ended
				return fmt.Errorf("receiving from the director process: %w", supervisor.ErrClosed)
			}
			if err := s.handle(loop, m); err != nil {
				o.Log.Warn("invalid message from the director process", "kind", m.Kind, "error", err)
			}
		}
	}
}

// server handles the messages of the director.
type server struct {
	Options
	runner   *healthcheck.Runner
	overload overload
}

// runnerResponds reports whether the runner answers an empty request.
func (s *server) runnerResponds(ctx context.Context) bool {
	_, err := s.runner.History(ctx, nil)
	return err == nil
}

func (s *server) handle(ctx context.Context, m supervisor.Message) error {
	switch m.Kind {
	case supervisor.KindHello:
		list, err := s.runner.Snapshot(ctx)
		if err != nil {
			return fmt.Errorf("reading the verdicts: %w", err)
		}
		all := Verdicts{Verdicts: make(map[string]healthcheck.Verdict, len(list))}
		for _, v := range list {
			all.Verdicts[v.ID] = v
		}
		s.send(KindVerdicts, "", all)
	case KindTargets:
		return supervisor.Handle(m, func(t Targets) {
			s.OneProcessor(fitsOneProcessor(t.Targets))
			s.overload.trackers.Store(&t.Trackers)
			s.runner.Set(t.Targets, t.Known)
		})
	case KindHistoryRequest:
		var request HistoryRequest
		if err := m.Decode(&request); err != nil {
			return err
		}
		records, err := s.runner.History(ctx, request.Targets)
		if err != nil {
			return fmt.Errorf("reading the history: %w", err)
		}
		key := strconv.FormatUint(request.ID, 10)
		s.send(KindHistory, key, History{ID: request.ID, Records: records})
	default:
		return fmt.Errorf("unknown kind %q", m.Kind)
	}
	return nil
}

// fitsOneProcessor reports whether some checks need only one processor. A program needs a second one, because the
// runtime keeps the first until the kernel has found that program on the disk.
func fitsOneProcessor(targets []healthcheck.Target) bool {
	runsProgram := func(t healthcheck.Target) bool { return t.Type == "exec" }
	return len(targets) <= fewTargets && !slices.ContainsFunc(targets, runsProgram)
}

func (s *server) send(kind, key string, body any) {
	if err := s.Director.Send(kind, key, body); err != nil {
		s.Log.Warn("sending a message to the director process failed", "kind", kind, "error", err)
	}
}
