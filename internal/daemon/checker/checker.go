// Package checker implements the process that checks real servers. It controls a healthcheck.Runner as
// the director requests, and reports verdicts to the director. The process can safely die at any time, because the
// director keeps the last verdicts and sends them to the next checker.
package checker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/conntrack"
	"github.com/haldir-lb/haldir/internal/linux/vipprobe"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/track"
)

const (
	// beatEvery is the time between two heartbeats.
	beatEvery = 500 * time.Millisecond
	// beatTimeout is how long after a heartbeat the next one counts as missing.
	beatTimeout = beatEvery * 5 / 2
)

// Run checks the targets that the director sends, until ctx ends.
func Run(ctx context.Context, director supervisor.Link, pulse *supervisor.Pulse, log *slog.Logger) error {
	s := &server{director: director, log: log, overload: overload{read: conntrack.Read}}
	s.runner = healthcheck.NewRunner(func(v healthcheck.Verdict) { s.send(KindVerdict, v.ID, v) }, log)
	s.runner.Digest(func(d healthcheck.Digest) { s.send(KindDigest, "", d) })
	s.runner.Review(s.overload.review)
	types := track.Types()
	maps.Copy(types, vipprobe.Types())
	s.runner.Extend(types)
	s.runner.Local(track.TypeProcess, track.TypeNumber)

	loop, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- s.runner.Run(loop) }()

	// The director answers a hello with the targets.
	s.send(supervisor.KindHello, "", supervisor.NewHello())
	beat := pulse.Timer()
	defer beat.Stop()
	for {
		select {
		case err := <-ended:
			return err
		case <-beat.C():
			beat.Set(time.Now().Add(beatEvery))
			if s.runnerResponds(loop) {
				pulse.Beat(supervisor.Checker, beatTimeout)
			}
		case m, ok := <-director.Receive():
			if !ok {
				cancel()
				<-ended
				return fmt.Errorf("receiving from the director process: %w", supervisor.ErrClosed)
			}
			if err := s.handle(loop, m); err != nil {
				log.Warn("invalid message from the director process", "kind", m.Kind, "error", err)
			}
		}
	}
}

// server handles the messages of the director.
type server struct {
	runner   *healthcheck.Runner
	director supervisor.Link
	log      *slog.Logger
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

func (s *server) send(kind, key string, body any) {
	if err := s.director.Send(kind, key, body); err != nil {
		s.log.Warn("sending a message to the director process failed", "kind", kind, "error", err)
	}
}
