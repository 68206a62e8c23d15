package acceptance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

const (
	// dialTimeout lets a client repeat its SYN once.
	dialTimeout = 2500 * time.Millisecond
	// partPeriod is the longest time between two parts of a download.
	partPeriod = 2 * time.Second
	// answerTimeout is longer than any wait that the rules allow, so that a client hides none by giving up.
	answerTimeout = 30 * time.Second
)

// keepAlive lets a client that waits for an answer learn that its server is gone.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Second, Interval: time.Second}

// habit is how a client uses its connections. It opens one after the other, and never repeats a request.
type habit struct {
	name     string
	life     time.Duration // of a connection; if zero, it has one request
	idle     bool          // it has a request at its beginning and one at its end, and sends nothing in between
	download bool
	http2    bool
	narrow   bool // it fetches a large file through the narrow path
	second   bool // it uses a layout's second service
}

func (r recipe) habits() []habit {
	all := []habit{
		{name: "young", life: time.Second},
		{name: "busy", life: r.life()},
		{name: "idle", life: r.life(), idle: true},
		{name: "download", life: r.life(), download: true},
	}
	if r.proxies() {
		all = append(all, habit{name: "HTTP/2", life: r.life(), http2: true})
	}
	if r.layout.secondJob() != "" {
		all = append(all,
			habit{name: "young, second service", life: time.Second, second: true},
			habit{name: "busy, second service", life: r.life(), second: true})
	}
	return all
}

// pace returns the pause of a client between two requests. The guest cannot afford more of them.
func (r recipe) pace() time.Duration {
	if r.inGuest() {
		return 500 * time.Millisecond
	}
	return 100 * time.Millisecond
}

// steadyPeriod returns the time between two connections of the steady client.
func (r recipe) steadyPeriod() time.Duration {
	if r.inGuest() {
		return 250 * time.Millisecond
	}
	if r.dualStack { // it has two such clients
		return 40 * time.Millisecond
	}
	return 20 * time.Millisecond
}

// startClients starts a steady client and a narrow one in each family, and the flows of a UDP service. Each other habit
// gets two clients whose connections overlap, if possible in different families. stop lets them finish their requests.
func (s *site) startClients() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	sources := s.inServedFamilies(s.clientAddress)
	for _, source := range sources {
		running.Go(func() { client{site: s, source: source, id: judge.Steady}.runSteadily(ctx) })
		if s.narrow[source] != nil {
			narrow := client{site: s, source: source, habit: habit{narrow: true}, id: "narrow download"}
			running.Go(func() { narrow.run(ctx, 0) })
		}
	}
	for _, h := range s.habits() {
		for i, firstLife := range []time.Duration{h.life, h.life / 2} {
			c := client{site: s, source: sources[i%len(sources)], habit: h, id: fmt.Sprint(h.name, " ", i+1)}
			running.Go(func() { c.run(ctx, firstLife) })
		}
	}
	if listener, found := s.udpListener(); found {
		for i := range flows {
			running.Go(func() { s.runFlow(ctx, fmt.Sprint("UDP ", i+1), listener) })
		}
	}
	return func() {
		cancel()
		running.Wait()
	}
}

type client struct {
	site   *site
	habit  habit
	id     string
	source netip.Addr
}

// target returns the destination of a new connection.
func (c client) target() netip.AddrPort {
	target := *c.site.target.Load()
	if c.habit.second {
		target = netip.AddrPortFrom(target.Addr(), secondPort)
	}
	if c.source.Is6() {
		return netip.AddrPortFrom(twin(target.Addr()), target.Port())
	}
	return target
}

func (c client) run(ctx context.Context, life time.Duration) {
	pause := c.site.pace()
	if c.habit.narrow { // each of its requests costs a connection
		pause *= 3
	}
	for ctx.Err() == nil {
		c.useConnection(ctx, life)
		life = c.habit.life
		_ = syncx.Sleep(ctx, pause)
	}
}

// runSteadily opens connections with one request each, and does not wait for their answers.
func (c client) runSteadily(ctx context.Context) {
	var open sync.WaitGroup
	defer open.Wait()
	ticker := time.NewTicker(c.site.steadyPeriod())
	defer ticker.Stop()
	for ctx.Err() == nil {
		open.Go(func() { c.useConnection(ctx, 0) })
		<-ticker.C
	}
}

// useConnection opens a connection, and uses it until it fails, its life is over, or the context ends.
func (c client) useConnection(ctx context.Context, life time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, life)
	defer cancel()
	conn := &connection{client: c}
	defer conn.close()
	pause, next := c.site.pace(), conn.request
	switch {
	case c.habit.idle:
		pause, next = life, conn.wake
	case c.habit.download:
		pause, next = 0, conn.receive
	}
	works := conn.exchange(conn.open)
	for works && ctx.Err() == nil {
		_ = syncx.Sleep(ctx, pause)
		works = conn.exchange(next)
	}
}

// connection is one HTTP connection of a client.
type connection struct {
	client
	tcp    *net.TCPConn
	http   *http.ClientConn
	body   io.Reader // of the last answer
	server string    // that has answered
	opened judge.Moment
	worked judge.Moment // when the last exchange ended
	// abort ends the exchange that is in progress, and with it the connection.
	ctx   context.Context
	abort context.CancelCauseFunc
}

// exchange records an action, and reports whether it succeeded.
func (c *connection) exchange(action func() error) bool {
	r := c.site.recorder
	e := judge.Exchange{Client: c.id, IPv6: c.source.Is6(), Opens: c.ctx == nil, Since: c.worked, Began: r.now()}
	if c.habit.download && c.source.Is6() && c.site.proxies() {
		// A socket of IPv6 still sends when its address has left. So the last part does not show that the connection worked.
		e.Since = max(c.opened, c.worked-partPeriod)
	}
	if e.Opens {
		c.opened = e.Began
		e.Since = e.Began
		c.ctx, c.abort = context.WithCancelCause(context.Background())
	}
	timeout := time.AfterFunc(answerTimeout, func() { c.abort(os.ErrDeadlineExceeded) })
	defer timeout.Stop()
	if err := action(); err != nil {
		e.Err = essence(err)
	}
	e.Ended = r.now()
	e.Opened = c.opened
	e.Server = c.server
	c.worked = e.Ended
	r.with(func(record *judge.Record) { record.Exchanges = append(record.Exchanges, e) })
	return e.Err == ""
}

// essence describes an error without the ports, so that equal errors have equal texts.
func essence(err error) string {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno.Error()
	}
	if failure, ok := errors.AsType[*net.OpError](err); ok {
		return failure.Op + ": " + failure.Err.Error()
	}
	return err.Error()
}

// unusedPort returns a new source port. The kernel would soon pick an old one again, which a former master's conntrack
// may still remember. After a crash, its firewall would then drop that connection's segments instead of resetting it.
func (s *site) unusedPort() uint16 { return 1024 + uint16(s.portsUsed.Add(1)%30000) }

// open connects, and sends the first request.
func (c *connection) open() (err error) {
	dialer := net.Dialer{Timeout: dialTimeout, KeepAlive: -1}
	if !c.habit.idle {
		dialer.KeepAliveConfig = keepAlive
	}
	if c.habit.narrow {
		dialer.LocalAddr = net.TCPAddrFromAddrPort(c.site.narrow[c.source].NewSource())
	} else if c.site.layout.generated() {
		dialer.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(c.source, c.site.unusedPort()))
	}
	transport := http.Transport{
		Protocols: new(http.Protocols),
		DialContext: func(context.Context, string, string) (net.Conn, error) {
			conn, err := c.site.outside.Dial(dialer, "tcp", c.target().String())
			if err != nil {
				return nil, err
			}
			c.tcp = conn.(*net.TCPConn)
			return newOrderedConn(conn), nil
		},
	}
	transport.Protocols.SetHTTP1(!c.habit.http2)
	transport.Protocols.SetUnencryptedHTTP2(c.habit.http2)
	c.http, err = transport.NewClientConn(c.ctx, "http", c.site.service.String())
	if err != nil {
		return err
	}
	if c.habit.download {
		return c.get("/download")
	}
	return c.request()
}

func (c *connection) get(path string) error {
	request, err := http.NewRequestWithContext(c.ctx, http.MethodGet, "http://"+c.site.service.String()+path, nil)
	if err != nil {
		return err
	}
	response, err := c.http.RoundTrip(request)
	if err != nil {
		return err
	}
	c.body = response.Body
	c.server = cmp.Or(response.Header.Get(serverHeader), c.server)
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	return nil
}

func (c *connection) request() error {
	path := "/"
	if c.habit.narrow {
		path = "/large"
	}
	if err := c.get(path); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, c.body)
	return err
}

// wake sends the request that ends an idle time.
func (c *connection) wake() error {
	_ = c.tcp.SetKeepAliveConfig(keepAlive) // the request reports a closed connection
	return c.request()
}

// receive waits for the next part of a download.
func (c *connection) receive() error {
	_, err := c.body.Read(make([]byte, 4096))
	return err
}

func (c *connection) close() {
	if c.http != nil {
		_ = c.http.Close()
	}
	c.abort(nil)
}
