package probe

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// Visit is a probe for a drill on a different machine. It connects only to the drill and to the services that the
// drill names.
type Visit struct {
	Drill netip.AddrPort
	Key   Key
	// Standby is set if this probe runs on the other node.
	Standby Standby
	// Say prints a line of progress.
	Say func(format string, args ...any)
	// Concluded receives the result of the drill before Run returns, if the drill reports it. If it is nil, Run does
	// not wait for that.
	Concluded func(Conclusion)
}

// permanentError is a refusal by the drill, against which a retry cannot help.
type permanentError string

func (e permanentError) Error() string { return string(e) }

// visit is a running Visit.
type visit struct {
	Visit
	http    http.Client
	message beat // the message that the next heartbeat sends
	// exchanges lists the answered messages, which prove that the network of this machine worked at those times.
	exchanges []exchange
	// quickest is the shortest round trip so far.
	quickest time.Duration
	// ahead is how far this clock is ahead of the drill's, as measured in the quickest exchange.
	ahead time.Duration
}

// exchange is a message to the drill that got an answer.
type exchange struct{ asked, answered time.Time }

// Run waits for the drill, sends the requests that it asks for, delivers the measurements and returns them.
func (v Visit) Run(ctx context.Context) (report.Clients, error) {
	config, err := v.Key.tls()
	if err != nil {
		return report.Clients{}, err
	}
	name, _ := os.Hostname() // after an error, the report shows no name
	first := beat{ID: rand.Text(), Node: name, Waits: v.Concluded != nil}
	p := &visit{Visit: v, message: first, quickest: time.Hour}
	dialer := net.Dialer{Timeout: beatTimeout}
	p.http = http.Client{
		Timeout: beatTimeout,
		Transport: &http.Transport{
			TLSClientConfig:     config,
			TLSHandshakeTimeout: beatTimeout,
			DialContext:         dialer.DialContext,
		},
	}
	defer p.http.CloseIdleConnections()

	options, err := p.awaitOptions(ctx)
	if err != nil {
		return report.Clients{}, err
	}
	for _, t := range options.Targets {
		p.Say("Sending %d requests per second to %s over %s.", t.Rate, t.Address, strings.ToUpper(t.Protocol))
	}

	prober := newLocal(p.Standby)
	started := make(chan error, 1)
	starting, giveUp := context.WithCancel(ctx)
	defer giveUp()
	var start sync.WaitGroup
	start.Go(func() { started <- prober.Start(starting, options) })
	if err := p.follow(ctx, prober, started, options); err != nil {
		giveUp()
		start.Wait()
		_, _, _ = prober.Stop(ctx)
		return report.Clients{}, err
	}

	uncertainty := p.quickest / 2
	clock := report.Clock{
		Node:  p.message.Node,
		Ahead: api.MillisecondsOf(p.ahead),
		Error: api.MillisecondsOf(uncertainty),
	}
	clients, finishErr := prober.finish(p.exchanges)
	result := results{ID: p.message.ID, Clients: clients, Clock: clock}
	if finishErr != nil {
		result.Problem = finishErr.Error()
	}
	result.Clients.Shift(-p.ahead)
	if err := p.deliver(ctx, result); err != nil {
		return clients, fmt.Errorf("the drill did not receive the measurements: %w", err)
	}
	if p.message.Waits {
		p.awaitConclusion(ctx)
	}
	return clients, finishErr
}

// awaitConclusion waits for the result of the drill, and confirms that it has arrived.
func (v *visit) awaitConclusion(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, goneAfter)
	defer cancel()
	for {
		o, err := v.beat(ctx)
		if err == nil && o.Conclusion != nil {
			c := o.Conclusion
			v.message.Waits = false
			_, _ = v.beat(ctx) // the drill may close its port before it answers
			result := safetext.Line(string(c.Result), maxResult)
			why := safetext.Line(c.Reason, maxReason)
			v.Concluded(Conclusion{Result: report.Result(result), Reason: why})
			return
		}
		if isPermanent(err) || drillEnded(err) {
			return
		}
		if err := syncx.Sleep(ctx, beatEvery); err != nil {
			return
		}
	}
}

// awaitOptions waits for the options of the drill.
func (v *visit) awaitOptions(ctx context.Context) (Options, error) {
	waited := false
	reached := false // whether the drill has ever answered
	var lastAnswer time.Time
	for {
		every := beatEvery
		o, err := v.beat(ctx)
		stopped := err == nil && o.Stop
		closed := drillEnded(err) && reached
		switch {
		case ctx.Err() != nil:
			return Options{}, context.Cause(ctx)
		case isPermanent(err):
			return Options{}, err
		case stopped || closed:
			return Options{}, errors.New("the drill ended before it began")
		case err != nil && reached:
			if time.Since(lastAnswer) > lostAfter {
				return Options{}, fmt.Errorf("the drill no longer answers: %w", err)
			}
		case err != nil:
			if !waited {
				waited = true
				v.Say("Waiting for a drill at %s (%v). Press Ctrl-C to stop.", v.Drill, err)
				v.Say("If it's already running, check that the node's firewall allows TCP port %d from here.", v.Drill.Port())
			}
			every = seekEvery
		case o.Probe != nil:
			checked, err := o.Probe.Checked()
			if err != nil {
				return checked, fmt.Errorf("the drill sent invalid options: %w", err)
			}
			return checked, nil
		default:
			if !reached {
				v.Say("Connected to the drill at %s. Waiting for it to start.", v.Drill)
			}
			reached = true
			lastAnswer = time.Now()
		}
		if err := syncx.Sleep(ctx, every); err != nil {
			return Options{}, err
		}
	}
}

// follow exchanges messages with the drill until the drill stops the probe. If the drill cannot be reached, the probe
// continues for a while. If the fault itself makes the drill unreachable, the probe continues for up to
// options.Longest.
func (v *visit) follow(ctx context.Context, prober *local, started <-chan error, options Options) error {
	heard := time.Now()
	missed := false
	until := time.Now().Add(options.Longest)
	for time.Now().Before(until) {
		select {
		case err := <-started:
			if err != nil {
				v.message.Problem = err.Error()
				_, _ = v.beat(ctx)
				return err
			}
			v.message.Sending = true
			started = nil
		default: // do not wait for the start
		}
		if v.message.Sending {
			v.message.Progress = prober.Progress()
		}
		limit := heard.Add(goneAfter)
		why := ""
		if options.Silent {
			limit = until
			why = ", as expected for this fault"
		}
		asked := time.Now()
		o, err := v.beat(ctx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err == nil:
			v.exchanges = append(v.exchanges, exchange{asked: asked, answered: time.Now()})
			if missed {
				v.Say("Reconnected to the drill.")
			}
			heard = time.Now()
			missed = false
			if o.BeforeReturn && v.message.Sending {
				prober.BeforeReturn()
			}
			if o.Stop && v.message.Sending {
				return nil
			}
		case isPermanent(err):
			return err
		case drillEnded(err):
			return fmt.Errorf("the drill ended without the measurements of this probe: %w", err)
		case time.Now().After(limit):
			return fmt.Errorf("the drill no longer answers: %w", err)
		case !missed && time.Since(heard) > missedAfter:
			missed = true
			v.Say("Lost contact with the drill (%v)%s. Measuring continues until %s at the latest.",
				err, why, limit.Format(time.TimeOnly))
		}
		if err := syncx.Sleep(ctx, beatEvery); err != nil {
			return err
		}
	}
	return nil
}

// deliver sends the results. It retries for a while if the drill cannot be reached.
func (v *visit) deliver(ctx context.Context, a results) error {
	v.http.Timeout = goneAfter
	until := time.Now().Add(goneAfter)
	for {
		err := v.post(ctx, resultsPath, a, nil)
		if err == nil {
			return nil
		}
		hopeless := isPermanent(err) || drillEnded(err)
		if hopeless || time.Now().After(until) {
			return err
		}
		if err := syncx.Sleep(ctx, beatEvery); err != nil {
			return err
		}
	}
}

// beat asks the drill for orders and for the time.
func (v *visit) beat(ctx context.Context) (order, error) {
	var o order
	asked := time.Now()
	if err := v.post(ctx, beatPath, v.message, &o); err != nil {
		return o, err
	}
	if took := time.Since(asked); took < v.quickest {
		v.quickest = took
		halfway := asked.Add(took / 2) // about when the drill read its clock
		v.ahead = halfway.Sub(o.Now)
	}
	return o, nil
}

// post sends body as JSON, and decodes the answer into the parameter into, unless that is nil.
func (v *visit) post(ctx context.Context, path string, body, into any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return err
	}
	endpoint := "https://" + v.Drill.String() + path
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, bytes.NewReader(data))
	if err != nil {
		return err
	}
	response, err := v.http.Do(request)
	if err != nil {
		return shortError(err)
	}
	defer func() { _ = response.Body.Close() }()
	answer, err := io.ReadAll(io.LimitReader(response.Body, maxOrder))
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return permanentError(strings.TrimSpace(string(answer)))
	}
	if into == nil {
		return nil
	}
	return json.Unmarshal(answer, into)
}

// shortError returns a short error for a failed request to the drill. It keeps ECONNREFUSED, which drillEnded tests
// for.
func shortError(err error) error {
	if errors.Is(err, secret.ErrOtherKey) || strings.Contains(err.Error(), "bad certificate") {
		return permanentError("the drill has a different key: copy the one that it shows now")
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		return syscall.ECONNREFUSED
	}
	return errors.New(reason(err))
}

// drillEnded reports whether err shows that the port of the drill is closed, which means that the drill has ended. The
// process that listens there survives every fault.
func drillEnded(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) }

// reason returns the message of the system call in an error, without addresses.
func reason(err error) string {
	if number, ok := errors.AsType[syscall.Errno](err); ok {
		return number.Error()
	}
	if late, ok := errors.AsType[net.Error](err); ok && late.Timeout() {
		return "no answer in time"
	}
	return err.Error()
}

func isPermanent(err error) bool {
	_, is := errors.AsType[permanentError](err)
	return is
}
