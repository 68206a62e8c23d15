package proxies

import (
	"bufio"
	"context"
	"errors"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// pace is the time between a client's requests, and between the lines of a stream.
	pace       = 300 * time.Millisecond
	streamPath = "/stream"
)

// clients use the VIP. They have no timeouts, so only an answer or a reset ends their wait.
type clients struct {
	fresh     tally // opens a connection for each request
	keepAlive tally // sends all requests on one connection, and reconnects as a browser would
	stream    tally // only waits for data, and reconnects if the stream ends

	host    *testsite.Host
	ctx     context.Context
	running sync.WaitGroup
	dialing sync.RWMutex // a dial can outlive its request, but mustn't outlive the host
}

func newClients(t *testing.T, host *testsite.Host) *clients {
	c := &clients{host: host, ctx: t.Context()}
	t.Cleanup(func() {
		c.running.Wait()
		c.dialing.Lock()
		defer c.dialing.Unlock()
	})
	return c
}

// tally is what one kind of client has got so far.
type tally struct {
	mu  sync.Mutex
	got results
}

type results struct {
	web1, web2, failures int // the answers through each node, and the requests that failed
	answeredAt           time.Time
	longestWait          time.Duration // between two answers
}

func (t *tally) read() results {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.got
}

// add counts a line of an answer. Anything but a node's name is a failure.
func (t *tally) add(line string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch line {
	case "web1":
		t.got.web1++
	case "web2":
		t.got.web2++
	default:
		t.got.failures++
		return
	}
	if !t.got.answeredAt.IsZero() {
		t.got.longestWait = max(t.got.longestWait, time.Since(t.got.answeredAt))
	}
	t.got.answeredAt = time.Now()
}

func (c *clients) transport(keepAlive bool) *http.Transport {
	dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		c.dialing.RLock()
		defer c.dialing.RUnlock()
		if c.ctx.Err() != nil {
			return nil, errors.New("the test has ended")
		}
		c.host.Do(func() error {
			conn, err = (&net.Dialer{KeepAlive: -1}).DialContext(c.ctx, network, address)
			return nil
		})
		return conn, err
	}
	return &http.Transport{DialContext: dial, DisableKeepAlives: !keepAlive}
}

// get makes one request. A stream never ends on its own, so its end is a failure.
func (c *clients) get(ctx context.Context, via *http.Transport, path string, t *tally) {
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+vip+path, nil) // the URL is valid
	response, err := via.RoundTrip(request)
	if err == nil {
		defer response.Body.Close()
	}
	complete := false
	if err == nil && response.StatusCode == http.StatusOK {
		lines := bufio.NewScanner(response.Body)
		for lines.Scan() {
			t.add(lines.Text())
		}
		complete = lines.Err() == nil && path != streamPath
	}
	if !complete && ctx.Err() == nil {
		t.add("")
	}
}

// repeat calls a function with a pause after each call, until the context ends.
func (c *clients) repeat(ctx context.Context, do func()) {
	c.running.Go(func() {
		for err := ctx.Err(); err == nil; err = syncx.Sleep(ctx, pace) {
			do()
		}
	})
}

func (c *clients) startFresh() {
	via := c.transport(false)
	c.repeat(c.ctx, func() { c.running.Go(func() { c.get(c.ctx, via, "/fresh", &c.fresh) }) })
}

func (c *clients) startKeepAlive() {
	via := c.transport(true)
	c.repeat(c.ctx, func() { c.get(c.ctx, via, "/keep-alive", &c.keepAlive) })
}

func (c *clients) startStream() {
	via := c.transport(false)
	c.repeat(c.ctx, func() { c.get(c.ctx, via, streamPath, &c.stream) })
}
