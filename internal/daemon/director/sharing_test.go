package director

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// lines carries the connections between directors, and has the content of their key files.
type lines struct {
	mu        sync.Mutex
	listeners map[netip.Addr]*lineListener
	keys      map[netip.Addr][]secret.Key
	wrong     error         // of reading the keys
	disk      chan struct{} // reading the keys waits until it is closed; may be nil
	cut       bool          // packets get lost
}

func newLines() *lines {
	return &lines{listeners: make(map[netip.Addr]*lineListener), keys: make(map[netip.Addr][]secret.Key)}
}

func (l *lines) keysOf(own netip.Addr) ([]secret.Key, error) {
	l.mu.Lock()
	disk := l.disk
	l.mu.Unlock()
	if disk != nil {
		<-disk
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.keys[own], l.wrong
}

// setKeys changes the key file of a director.
func (l *lines) setKeys(own string, keys ...secret.Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keys[netip.MustParseAddr(own)] = keys
}

// setCut makes packets get lost, or arrive again.
func (l *lines) setCut(cut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cut = cut
}

// line is one director's end of the lines.
type line struct {
	*lines
	own netip.Addr
}

type lineListener struct {
	line
	incoming chan net.Conn
	closed   chan struct{}
	closing  sync.Once
}

func (l line) Listen() (net.Listener, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	listener := &lineListener{line: l, incoming: make(chan net.Conn), closed: make(chan struct{})}
	l.listeners[l.own] = listener
	return listener, nil
}

func (l line) Dial(ctx context.Context, _ string, to netip.Addr) (net.Conn, error) {
	l.mu.Lock()
	listener := l.listeners[to]
	cut := l.cut
	l.mu.Unlock()
	if cut {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if listener == nil {
		return nil, errors.New("refused")
	}
	near, far := net.Pipe()
	select {
	case listener.incoming <- far:
		return newBuffered(near), nil
	case <-listener.closed:
		return nil, errors.New("refused")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// buffered is a connection whose writes do not wait for the other side, as with TCP. So the client reads why a server
// refuses it, although the server does not read the request.
type buffered struct {
	net.Conn
	written chan []byte
	closed  chan struct{}
	closing sync.Once
}

func newBuffered(conn net.Conn) *buffered {
	b := &buffered{Conn: conn, written: make(chan []byte, 64), closed: make(chan struct{})}
	go func() {
		for {
			select {
			case data := <-b.written:
				_, _ = conn.Write(data)
			case <-b.closed:
				return
			}
		}
	}()
	return b
}

func (b *buffered) Write(data []byte) (int, error) {
	select {
	case b.written <- bytes.Clone(data):
		return len(data), nil
	case <-b.closed:
		return 0, net.ErrClosed
	}
}

func (b *buffered) Close() error {
	b.closing.Do(func() { close(b.closed) })
	return b.Conn.Close()
}

func (l *lineListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.incoming:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *lineListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

func (l *lineListener) Addr() net.Addr { return &net.TCPAddr{} }

var pairKey = secret.Key{ID: 1, Secret: "the key of this pair"}

// startKeyed starts a pair with the same key, whose servers are up.
func startKeyed(t *testing.T) *pairOfNodes {
	p := startPairOn(t, &applytest.Segment{})
	p.lines.setKeys("192.0.2.1", pairKey)
	p.lines.setKeys("192.0.2.2", pairKey)
	for _, n := range p.nodes {
		n.sendVerdict(configtest.Web1, healthcheck.Up)
		n.sendVerdict(configtest.Web2, healthcheck.Up)
	}
	settle(2 * pairsync.ExchangeInterval)
	return p
}

// overrides returns the overrides of the second real server, as the status shows them.
func (n *testNode) overrides() string {
	n.t.Helper()
	status, err := n.director.backend.Status(n.t.Context())
	if err != nil {
		n.t.Fatal(err)
	}
	var all []string
	for _, o := range status.Services[0].Real[1].Overrides {
		all = append(all, o.String()+" by "+o.By+": "+o.Reason)
	}
	return strings.Join(all, ", ")
}

// An order holds on both nodes, on whichever it is given, and also after a failover.
func TestOrdersHoldForThePair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyed(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		server := two.order("disable", "192.0.2.12")
		if !slices.Equal(server.Others, []api.Partnership{{Node: "lvs1"}}) {
			t.Errorf("the order was shared with %+v, want lvs1", server.Others)
		}
		for _, n := range p.nodes {
			if got := n.overrides(); got != "disabled by alice on lvs2: a disk" {
				t.Errorf("overrides %q, want the one by alice", got)
			}
		}
		p.kill("lvs1")
		settle(election)
		table, err := two.host.Table(t.Context())
		if err != nil || len(table) != 1 || len(table[0].Dests) != 1 {
			t.Errorf("after a failover the table is %+v, %v, want one server", table, err)
		}
		two.order("enable", "192.0.2.12") // the other node is away
		p.start("lvs1")
		settle(election)
		if got := one.overrides() + two.overrides(); got != "" {
			t.Errorf("after its return %q, want the order revoked on both", got)
		}
		ctx := asUser(t.Context(), "bob")
		onlyHere := api.Order{
			Action:  "weight",
			Weight:  3,
			Service: "web",
			Real:    "192.0.2.12",
			Here:    true,
		}
		if _, err := one.director.backend.Order(ctx, onlyHere); err != nil {
			t.Fatal(err)
		}
		settle(2 * pairsync.ExchangeInterval)
		here := one.overrides()
		there := two.overrides()
		if here != "weight 3 by bob on lvs1: " || there != "" {
			t.Errorf("an order for one node: %q there, and %q on the other one", here, there)
		}
	})
}

// A director shares orders only with directors that have the same key. The status shows why it shares nothing with
// others.
func TestDirectorsWithoutTheKeyShareNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		one.sendVerdict(configtest.Web1, healthcheck.Up)
		one.sendVerdict(configtest.Web2, healthcheck.Up)
		steps := []struct {
			when string
			keys []secret.Key // of lvs2
			want string       // in the problems of lvs1
		}{
			{
				when: "without a key there",
				want: "lvs2: it does not accept connections on TCP port 9513",
			},
			{
				when: "with another key",
				keys: []secret.Key{{ID: 1, Secret: "old"}},
				want: "lvs2: it has a different pair key",
			},
		}
		for _, step := range steps {
			p.lines.setKeys("192.0.2.1", pairKey)
			p.lines.setKeys("192.0.2.2", step.keys...)
			settle(2 * pairsync.ExchangeInterval)
			one.order("disable", "192.0.2.12")
			settle(2 * pairsync.ExchangeInterval)
			if got := two.overrides(); got != "" {
				t.Errorf("%s: it has followed an order: %s", step.when, got)
			}
			if got := one.problems(); !strings.Contains(got, step.want) {
				t.Errorf("%s: problems %q, want %q", step.when, got, step.want)
			}
			one.order("enable", "192.0.2.12")
		}
		p.lines.setKeys("192.0.2.2", pairKey)
		one.order("disable", "192.0.2.12")
		settle(2 * pairsync.ExchangeInterval)
		if got := two.overrides(); got == "" {
			t.Error("with the right key it does not follow")
		}
		p.lines.mu.Lock()
		p.lines.wrong = errors.New("other users can read it")
		p.lines.mu.Unlock()
		p.lines.setKeys("192.0.2.1")
		settle(2*pairsync.ExchangeInterval + time.Second)
		if got := one.problems(); !strings.Contains(got, "other users can read it") {
			t.Errorf("problems %q, want why the key is not used", got)
		}
		got := two.problems()
		if !strings.Contains(got, "lvs1: it has no usable pair key") {
			t.Errorf("problems of the other node: %q", got)
		}
		_, reloadErr := one.director.backend.Reconfigure(t.Context(), api.ReconfigureRequest{Pair: true})
		ofOtherNode := api.MaintenanceRequest{Node: "lvs2", On: true}
		_, maintenanceErr := one.director.backend.Maintenance(t.Context(), ofOtherNode)
		for _, err := range []error{reloadErr, maintenanceErr} {
			if err == nil || !strings.Contains(err.Error(), "other users can read it") {
				t.Errorf("%v, want why the key is not used", err)
			}
		}
	})
}

// Without a key, a director closes the port for the others.
func TestPortIsOpenOnlyWithAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyed(t)
		defer p.end()
		for _, keys := range [][]secret.Key{{pairKey}, nil, {pairKey}} {
			p.lines.setKeys("192.0.2.1", keys...)
			settle(2 * pairsync.ExchangeInterval)
			stranger := line{p.lines, netip.MustParseAddr("192.0.2.66")}
			conn, err := stranger.Dial(t.Context(), "eth0", netip.MustParseAddr("192.0.2.1"))
			open := err == nil
			hasKey := keys != nil
			if open != hasKey {
				t.Errorf("with %d keys, a connection ends with %v", len(keys), err)
			}
			if err == nil {
				_ = conn.Close()
			}
		}
	})
}

// An exchange waits for the disk that has the key. An order in the meantime must not report the results of an earlier
// one.
func TestOrderIsNotReportedAsSharedBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyed(t)
		defer p.end()
		disk := make(chan struct{})
		p.lines.mu.Lock()
		p.lines.disk = disk
		p.lines.mu.Unlock()
		settle(2 * pairsync.ExchangeInterval)
		others := p.nodes["lvs1"].order("disable", "192.0.2.12").Others
		if len(others) != 1 || others[0].Problem == "" {
			t.Errorf("the order was shared with %+v, want the reason why it was not", others)
		}
		close(disk)
		settle(time.Second)
		if got := p.nodes["lvs2"].overrides(); got == "" {
			t.Error("the other node does not follow later")
		}
	})
}

// A third machine on the link knows the messages, but not the key.
func TestStrangerChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyed(t)
		defer p.end()
		stranger := netip.MustParseAddr("192.0.2.66")
		forged, err := peermsg.Encode(peermsg.Message{
			Node:         "lvs2",
			RunID:        "x",
			Seq:          1,
			ConfigDigest: "another",
			Overrides:    []peermsg.Override{{Service: "web", Real: "192.0.2.12", What: "disable"}},
		})
		if err != nil {
			t.Fatal(err)
		}
		wrong, err := peermsg.TLS([]secret.Key{{ID: 1, Secret: "guessed"}})
		if err != nil {
			t.Fatal(err)
		}
		tests := map[string]func(net.Conn) net.Conn{
			"without TLS": func(c net.Conn) net.Conn { return c },
			"with another key": func(c net.Conn) net.Conn {
				wrong.VerifyConnection = nil
				return tls.Client(c, wrong)
			},
		}
		messages := wireEnd{wire: p.wire, own: stranger}
		connections := line{lines: p.lines, own: stranger}
		for name, secure := range tests {
			messages.Send(nil, forged)
			client := api.NewPartner("lvs1", "mallory", func(ctx context.Context) (net.Conn, error) {
				conn, err := connections.Dial(ctx, "eth0", netip.MustParseAddr("192.0.2.1"))
				if err != nil {
					return nil, err
				}
				return secure(conn), nil
			})
			record := api.OverrideRecord{
				Service:  "web",
				Real:     "192.0.2.12",
				Override: api.Override{What: "disable"},
				Stamp:    1 << 60,
			}
			exchange := api.Exchange{Node: "lvs2", At: time.Now(), Overrides: []api.OverrideRecord{record}}
			if answer, err := client.Exchange(t.Context(), exchange); err == nil {
				t.Errorf("%s: the answer is %+v", name, answer)
			}
			change := &api.Change{From: "lvs2", Files: []config.Text{{Text: "x"}}}
			if answer, err := client.Apply(t.Context(), api.ReconfigureRequest{Change: change}); err == nil {
				t.Errorf("%s: the answer is %+v", name, answer)
			}
			settle(time.Second)
			for _, n := range p.nodes {
				if got := n.overrides(); got != "" {
					t.Errorf("%s: a director has followed: %s", name, got)
				}
			}
		}
		others := p.nodes["lvs1"].order("disable", "192.0.2.12").Others
		shared := len(others) == 1 && others[0].Problem == ""
		if !shared || p.nodes["lvs2"].overrides() == "" {
			t.Errorf("afterwards an order reaches %+v, want lvs2", others)
		}
	})
}

func TestOrderOfTheOtherNodeSurvivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyed(t)
		defer p.end()
		p.nodes["lvs1"].order("disable", "192.0.2.12")
		p.lines.setCut(true)
		p.kill("lvs1")
		p.kill("lvs2")
		p.start("lvs2")
		settle(election)
		got := p.nodes["lvs2"].overrides()
		if got != "disabled by alice on lvs1: a disk" {
			t.Errorf("overrides %q, want the one by alice", got)
		}
	})
}

// After a link has returned, the first connections fail although no firewall is closed.
func TestOnlyALastingLackOfAnswersIsAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startKeyed(t)
		defer p.end()
		settle(4 * pairsync.ExchangeInterval)
		one := p.nodes["lvs1"]
		complains := func() bool {
			return strings.Contains(one.problems(), "does not answer on TCP port 9513")
		}
		p.lines.setCut(true)
		one.director.pairSync.Wake()
		settle(pairsync.ExchangeInterval)
		if complains() {
			t.Errorf("after one failure: %s", one.problems())
		}
		settle(2 * pairsync.ExchangeInterval)
		if !complains() {
			t.Errorf("after several failures: %q", one.problems())
		}
	})
}
