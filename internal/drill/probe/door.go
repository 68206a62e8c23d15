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

// Door accepts one probe from a different machine, and implements Prober with it.
type Door struct {
	server *http.Server
	served sync.WaitGroup

	mu       sync.Mutex
	changed  chan struct{} // closed and replaced at each change
	id       string        // of the first probe; empty until one arrives
	latest   beat          // the last heartbeat of that probe
	heard    time.Time     // when that heartbeat arrived
	order    order         // the answer to the next heartbeat
	ending   time.Time     // when the drill requested the account; zero before that
	stopSent bool          // the probe has received that request
	// patience is Patience except in tests.
	patience time.Duration
	result   *account // nil until the probe delivers its measurements
}

const (
	// goneAfter is how long a probe may be silent during a drill before it counts as gone.
	goneAfter = 30 * time.Second
	// Patience is how long a drill waits at its end for a message from its probe. A probe sends many messages per second.
	Patience = 5 * time.Second
)

// Open returns a Door that accepts a probe that knows the key. Closing the Door also closes the listener.
func Open(listener net.Listener, key Key) (*Door, error) {
	config, err := key.tls()
	if err != nil {
		return nil, err
	}
	d := &Door{patience: Patience, changed: make(chan struct{})}
	mux := http.NewServeMux()
	mux.HandleFunc("POST "+beatPath, d.beat)
	mux.HandleFunc("POST "+accountPath, d.account)
	d.server = &http.Server{
		Handler:           mux,
		ReadHeaderTimeout: 5 * time.Second,
		ReadTimeout:       goneAfter,
		WriteTimeout:      goneAfter,
		IdleTimeout:       goneAfter,
		MaxHeaderBytes:    16 << 10,
		ErrorLog:          slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug),
	}
	api.Bound(d.server)
	secured := tls.NewListener(listener, config)
	d.served.Go(func() { _ = d.server.Serve(secured) }) // ends with Close
	return d, nil
}

// Close ends the connection and accepts no other probe.
func (d *Door) Close() error {
	defer d.served.Wait()
	return d.server.Close()
}

// Arrived waits for a probe and returns the name of its machine.
func (d *Door) Arrived(ctx context.Context) (node string, err error) {
	err = d.waitFor(ctx, "waiting for a probe", func() (bool, error) {
		node = d.latest.Node
		arrived := d.id != ""
		return arrived, nil
	})
	return node, err
}

// Start implements Prober.
func (d *Door) Start(ctx context.Context, o Options) error {
	o, err := o.Checked()
	if err != nil {
		return err
	}
	d.change(func() { d.order.Probe = &o })
	return d.waitFor(ctx, "starting the probe", func() (bool, error) {
		if d.latest.Problem != "" {
			return false, fmt.Errorf("the probe on %s: %s", d.latest.Node, d.latest.Problem)
		}
		return d.latest.Sending, nil
	})
}

// Progress implements Prober. It returns the latest message of the probe.
func (d *Door) Progress() Progress {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.latest.Progress
	p.Silent = time.Since(d.heard)
	return p
}

// BeforeReturn implements Prober.
func (d *Door) BeforeReturn() {
	d.change(func() { d.order.BeforeReturn = true })
}

// Stop implements Prober.
func (d *Door) Stop(ctx context.Context) (report.Clients, []report.Clock, error) {
	d.change(func() {
		d.order.Stop = true
		d.ending = time.Now()
	})
	var result *account
	err := d.waitFor(ctx, "waiting for the measurements of the probe", func() (bool, error) {
		result = d.result
		if result == nil {
			return false, nil
		}
		if result.Problem != "" {
			return false, fmt.Errorf("the probe on %s: %s", d.latest.Node, result.Problem)
		}
		return true, nil
	})
	if err != nil {
		return report.Clients{}, nil, err
	}
	return result.Clients, []report.Clock{result.Clock}, nil
}

// Conclude passes the result of the drill to a probe that waits for it.
func (d *Door) Conclude(ctx context.Context, c Conclusion) {
	d.change(func() { d.order.Conclusion = &c })
	ctx, cancel := context.WithTimeout(ctx, d.patience)
	defer cancel()
	// A probe that misses the result judges its measurements by itself.
	_ = d.waitFor(ctx, "passing on the result", func() (bool, error) {
		probeWaits := d.result != nil && d.latest.Waits
		return !probeWaits, nil
	})
}

// change calls fn with the lock held and wakes all calls of waitFor.
func (d *Door) change(fn func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	fn()
	close(d.changed)
	d.changed = make(chan struct{})
}

// waitFor blocks until the function met returns true or an error, or until the probe has been silent for too long. It
// calls met with the lock held.
func (d *Door) waitFor(ctx context.Context, what string, met func() (bool, error)) error {
	for {
		d.mu.Lock()
		changed := d.changed
		known := d.id != ""
		heard := d.heard
		node := d.latest.Node
		deadline := d.silenceDeadline()
		done, err := met()
		d.mu.Unlock()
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
func (d *Door) silenceDeadline() time.Time {
	stopPending := !d.ending.IsZero() && !d.stopSent
	switch {
	case !stopPending:
		return d.heard.Add(goneAfter)
	case d.heard.After(d.ending):
		return d.heard.Add(d.patience)
	}
	// Until the drill ended, the fault may have kept messages of the probe away.
	return d.ending.Add(d.patience)
}

// beat handles a request for orders.
func (d *Door) beat(w http.ResponseWriter, r *http.Request) {
	var b beat
	var answer order
	taken := d.receive(w, r, &b, &b.ID, func() {
		b.Node = safetext.Line(b.Node, maxNodeName)
		b.Problem = safetext.Line(b.Problem, maxProblem)
		d.latest = b
		d.heard = time.Now()
		answer = d.order
		d.stopSent = d.order.Stop
	})
	if !taken {
		return
	}
	answer.Now = time.Now()
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer) // after an error the probe asks again
}

// account receives the measurements of the probe.
func (d *Door) account(w http.ResponseWriter, r *http.Request) {
	var a account
	d.receive(w, r, &a, &a.ID, func() {
		a.Problem = safetext.Line(a.Problem, maxProblem)
		d.result = &a
	})
}

// receive decodes a message, and calls the function note if the message is from the first probe. Otherwise it sends
// an error and returns false. The parameter id points to the ID field of the message.
func (d *Door) receive(w http.ResponseWriter, r *http.Request, into any, id *string, note func()) (taken bool) {
	body := http.MaxBytesReader(w, r.Body, maxAccount)
	err := json.NewDecoder(body).Decode(into)
	if err != nil {
		if !errors.Is(err, io.EOF) {
			http.Error(w, err.Error(), http.StatusBadRequest)
		}
		return false
	}
	d.change(func() {
		if d.id == "" {
			d.id = *id
		}
		taken = *id != "" && d.id == *id
		if taken {
			note()
		}
	})
	if !taken {
		http.Error(w, "this drill already has a probe", http.StatusConflict)
	}
	return taken
}
