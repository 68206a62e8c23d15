package probe

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// Server accepts one probe from a different machine, and implements Prober with it.
type Server struct {
	server *http.Server
	served sync.WaitGroup

	mu       sync.Mutex
	changed  chan struct{} // closed and replaced at each change
	id       string        // of the first probe; empty until one arrives
	latest   beat          // the last heartbeat of that probe
	heard    time.Time     // when that heartbeat arrived
	order    order         // the answer to the next heartbeat
	ending   time.Time     // when the drill requested the results; zero before that
	stopSent bool          // the probe has received that request
	// patience is Patience except in tests.
	patience time.Duration
	result   *results // nil until the probe delivers its measurements
}

const (
	// goneAfter is how long a probe may be silent during a drill before it counts as gone.
	goneAfter = 30 * time.Second
	// Patience is how long a drill waits at its end for a message from its probe. A probe sends many messages per second.
	Patience = 5 * time.Second
)

// Open returns a Server that accepts a probe that knows the key. Closing the Server also closes the listener.
func Open(listener net.Listener, key Key) (*Server, error) {
	config, err := key.tls()
	if err != nil {
		return nil, err
	}
	s := &Server{patience: Patience, changed: make(chan struct{})}
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+beatPath, s.beat)
	mux.HandleFunc("POST "+resultsPath, s.results)
	s.server = &http.Server{
		Handler:           mux,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       goneAfter,
		WriteTimeout:      goneAfter,
		IdleTimeout:       goneAfter,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
	api.Bound(s.server)
	secured := tls.NewListener(listener, config)
	s.served.Go(func() { _ = s.server.Serve(secured) }) // ends with Close
	return s, nil
}

// Close ends the connection and accepts no other probe.
func (s *Server) Close() error {
	defer s.served.Wait()
	return s.server.Close()
}

// Arrived waits for a probe and returns the name of its machine.
func (s *Server) Arrived(ctx context.Context) (node string, err error) {
	err = s.waitFor(ctx, "waiting for a probe", func() (bool, error) {
		node = s.latest.Node
		arrived := s.id != ""
		return arrived, nil
	})
	return node, err
}

// Start implements Prober.
func (s *Server) Start(ctx context.Context, o Options) error {
	o, err := o.Checked()
	if err != nil {
		return err
	}
	s.change(func() { s.order.Probe = &o })
	return s.waitFor(ctx, "starting the probe", func() (bool, error) {
		if s.latest.Problem != "" {
			return false, fmt.Errorf("the probe on %s: %s", s.latest.Node, s.latest.Problem)
		}
		return s.latest.Sending, nil
	})
}

// Progress implements Prober. It returns the latest message of the probe.
func (s *Server) Progress() Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.latest.Progress
	p.Silent = time.Since(s.heard)
	return p
}

// BeforeReturn implements Prober.
func (s *Server) BeforeReturn() {
	s.change(func() { s.order.BeforeReturn = true })
}

// Stop implements Prober.
func (s *Server) Stop(ctx context.Context) (report.Clients, []report.Clock, error) {
	s.change(func() {
		s.order.Stop = true
		s.ending = time.Now()
	})
	var result *results
	err := s.waitFor(ctx, "waiting for the measurements of the probe", func() (bool, error) {
		result = s.result
		if result == nil {
			return false, nil
		}
		if result.Problem != "" {
			return false, fmt.Errorf("the probe on %s: %s", s.latest.Node, result.Problem)
		}
		return true, nil
	})
	if err != nil {
		return report.Clients{}, nil, err
	}
	return result.Clients, []report.Clock{result.Clock}, nil
}

// Conclude passes the result of the drill to a probe that waits for it.
func (s *Server) Conclude(ctx context.Context, c Conclusion) {
	s.change(func() { s.order.Conclusion = &c })
	ctx, cancel := context.WithTimeout(ctx, s.patience)
	defer cancel()
	// A probe that misses the result judges its measurements by itself.
	_ = s.waitFor(ctx, "passing on the result", func() (bool, error) {
		probeWaits := s.result != nil && s.latest.Waits
		return !probeWaits, nil
	})
}

// change calls fn with the lock held and wakes all calls of waitFor.
func (s *Server) change(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
	close(s.changed)
	s.changed = make(chan struct{})
}

// waitFor blocks until the function met returns true or an error, or until the probe has been silent for too long. It
// calls met with the lock held.
func (s *Server) waitFor(ctx context.Context, what string, met func() (bool, error)) error {
	for {
		s.mu.Lock()
		changed := s.changed
		known := s.id != ""
		heard := s.heard
		node := s.latest.Node
		deadline := s.silenceDeadline()
		done, err := met()
		s.mu.Unlock()
		if err != nil {
			return err
		}
		if done {
			return nil
		}
		var silent <-chan time.Time
		if known {
			silent = time.After(time.Until(deadline))
		}
		select {
		case <-changed: // check again
		case <-silent:
			silence := time.Since(heard).Round(time.Second)
			return fmt.Errorf("%s: the probe on %s has been silent for %v", what, node, silence)
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", what, context.Cause(ctx))
		}
	}
}

// silenceDeadline returns when the probe counts as gone, unless it sends a message. The caller must hold the lock.
func (s *Server) silenceDeadline() time.Time {
	stopPending := !s.ending.IsZero() && !s.stopSent
	switch {
	case !stopPending:
		return s.heard.Add(goneAfter)
	case s.heard.After(s.ending):
		return s.heard.Add(s.patience)
	}
	// Until the drill ended, the fault may have kept messages of the probe away.
	return s.ending.Add(s.patience)
}

// beat handles a request for orders.
func (s *Server) beat(w http.ResponseWriter, r *http.Request) {
	var b beat
	var answer order
	taken := s.receive(w, r, &b, &b.ID, func() {
		b.Node = safetext.Line(b.Node, maxNodeName)
		b.Problem = safetext.Line(b.Problem, maxProblem)
		s.latest = b
		s.heard = time.Now()
		answer = s.order
		s.stopSent = s.order.Stop
	})
	if !taken {
		return
	}
	answer.Now = time.Now()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // after an error the probe asks again
}

// results receives the measurements of the probe.
func (s *Server) results(w http.ResponseWriter, r *http.Request) {
	var a results
	s.receive(w, r, &a, &a.ID, func() {
		a.Problem = safetext.Line(a.Problem, maxProblem)
		s.result = &a
	})
}

// receive decodes a message, and calls the function note if the message is from the first probe. Otherwise it sends
// an error and returns false. The parameter id points to the ID field of the message.
func (s *Server) receive(w http.ResponseWriter, r *http.Request, into any, id *string, note func()) (taken bool) {
	body := http.MaxBytesReader(w, r.Body, maxResults)
	err := json.NewDecoder(body).Decode(into)
	if err != nil {
		if !errors.Is(err, io.EOF) {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
		return false
	}
	s.change(func() {
		if s.id == "" {
			s.id = *id
		}
		taken = *id != "" && s.id == *id
		if taken {
			note()
		}
	})
	if !taken {
		http.Error(w, "this drill already has a probe", http.StatusConflict)
	}
	return taken
}
