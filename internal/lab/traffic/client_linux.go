package traffic

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/ledger"
	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// request is the payload of each UDP request. Responders ignore any other payload, so they never reply to one
// another's answers.
const request = "haldir lab: who are you?"

// Client is a running client. Its methods are safe for concurrent use.
type Client struct {
	streams []*ledger.Ledger // the outcomes of the requests of each stream
	sending context.Context  // ends with Close, Stop or an error
	end     context.CancelCauseFunc
	ended   chan struct{} // closed when every request has an outcome

	mu     sync.Mutex
	latest map[string]Tick // the latest tick of each stream, by its name
	ticked chan struct{}   // closed and replaced at each tick
}

// Start starts a client in the network namespace with this path. It calls watch, which may be nil, for each tick in
// order; watch must not block.
func Start(cfg ClientConfig, namespace string, watch func(Tick)) (*Client, error) {
	if len(cfg.Streams) == 0 {
		return nil, errors.New("the client has no requests to send")
	}
	c := &Client{
		ended:  make(chan struct{}),
		latest: make(map[string]Tick),
		ticked: make(chan struct{}),
	}
	c.sending, c.end = context.WithCancelCause(context.Background())

	begin := time.Now()
	var running sync.WaitGroup
	for _, stream := range cfg.Streams {
		// The probe applies the timeout. The ledger allows more time, because a delayed probe reads answers late.
		outcomes := ledger.New(stream.Name(), begin, 2*cfg.Timeout)
		c.streams = append(c.streams, outcomes)
		target := probe.Target{
			Address:  stream.Target,
			Protocol: stream.Protocol,
			Rate:     stream.Rate,
			Who:      "line",
		}
		if stream.Protocol == "udp" {
			target.Send = []byte(request)
		}
		send := func() error {
			return probe.Record(c.sending, target, stream.Sources, cfg.Timeout, begin, outcomes)
		}
		running.Go(func() {
			if err := inNamespace(namespace, send); err != nil {
				c.end(fmt.Errorf("sending requests to %s: %w", stream.Target, err))
			}
		})
	}
	running.Go(func() { c.report(begin, watch) })
	go func() {
		running.Wait()
		close(c.ended)
	}()
	return c, nil
}

// report reports ticks until the client ends.
func (c *Client) report(begin time.Time, watch func(Tick)) {
	for syncx.Sleep(c.sending, ledger.TickLength/2) == nil {
		for _, s := range c.streams {
			for _, t := range s.Ticks(time.Since(begin)) {
				if watch != nil {
					watch(t)
				}
				c.publish(t)
			}
		}
	}
}

// publish records a tick, and wakes the callers of Until.
func (c *Client) publish(t Tick) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.latest[t.Stream] = t
	close(c.ticked)
	c.ticked = make(chan struct{})
}

// Until waits until a tick of the stream ("udp" or "tcp") meets the condition. It ignores ticks from before the call.
// The parameter what describes the condition in error messages.
func (c *Client) Until(ctx context.Context, stream, what string, condition func(Tick) bool) error {
	seen := time.Now()
	for {
		c.mu.Lock()
		tick := c.latest[stream]
		ticked := c.ticked
		c.mu.Unlock()
		if tick.At.After(seen) {
			seen = tick.At
			if condition(tick) {
				return nil
			}
		}
		select {
		case <-ticked: // look at the new tick
		case <-c.sending.Done():
			return fmt.Errorf("waiting for the client to see %s: %w", what, context.Cause(c.sending))
		case <-ctx.Done():
			return fmt.Errorf("waiting for the client to see %s: %w", what, context.Cause(ctx))
		}
	}
}

// Mark begins a new phase in the reports, and all later requests count toward that phase. It returns when the earlier
// requests are answered, so that the next action of the lab does not make them fail. It waits at most ledger.Calm: a
// request without an answer after that time has already failed.
func (c *Client) Mark(ctx context.Context, phase string) error {
	ctx, cancel := context.WithTimeout(ctx, ledger.Calm)
	defer cancel()
	for _, s := range c.streams {
		s.Mark(phase)
	}
	for _, s := range c.streams {
		for s.Waiting() && ctx.Err() == nil {
			time.Sleep(ledger.TickLength / 10)
		}
	}
	return nil
}

// EndPhase begins a phase without a name. It returns each stream's report of the phase before, as soon as all requests
// of that phase have an outcome.
func (c *Client) EndPhase(ctx context.Context) (reports []Report, err error) {
	for _, s := range c.streams {
		s.Mark("")
	}
	for _, s := range c.streams {
		report, ok := s.Previous()
		for !ok {
			if err := syncx.Sleep(ctx, ledger.TickLength/10); err != nil {
				return nil, fmt.Errorf("waiting for the client's last answers: %w", err)
			}
			report, ok = s.Previous()
		}
		reports = append(reports, report)
	}
	return reports, nil
}

// errStopped is the error that Until reports after the client has ended.
var errStopped = errors.New("it has ended")

// Close stops the requests without a report.
func (c *Client) Close() { c.end(errStopped) }

// Stop stops the requests, waits for the outstanding answers and returns a report for each stream and phase,
// in order.
func (c *Client) Stop(ctx context.Context) ([]Report, error) {
	c.Close()
	select {
	case <-c.ended:
	case <-ctx.Done():
		return nil, fmt.Errorf("ending the client: %w", context.Cause(ctx))
	}
	if err := context.Cause(c.sending); !errors.Is(err, errStopped) {
		return nil, err
	}
	var reports []Report
	for _, s := range c.streams {
		reports = append(reports, s.Reports()...)
	}
	return reports, nil
}
