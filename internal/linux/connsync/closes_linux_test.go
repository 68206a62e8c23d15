package connsync

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// watched is a namespace with a watch, a server and its clients.
type watched struct {
	*testing.T
	*closeWatch
	ns       *testenv.Netns
	listener *net.TCPListener
}

func newWatched(t *testing.T, address string, budget int) watched {
	w := watched{T: t, ns: testenv.NewNetns(t)}
	w.do(func() (err error) {
		w.listener, err = net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at(address)))
		return err
	})
	t.Cleanup(func() { _ = w.listener.Close() })
	w.do(func() (err error) {
		w.closeWatch, err = watchCloses(t.Context(), budget)
		return err
	})
	return w
}

func (w watched) do(fn func() error) {
	w.Helper()
	var err error
	w.ns.Do(w.T, func() { err = fn() })
	testenv.Must(w.T, err)
}

// connection has both ends of a TCP connection, and the entry that IPVS would have for it while it's open.
type connection struct {
	client, server *net.TCPConn
	entry          ipvsctl.Connection
}

// connect opens a connection from a client's port, or from any port if from is the zero value.
func (w watched) connect(from netip.AddrPort) (c connection) {
	w.Helper()
	virtual := w.listener.Addr().(*net.TCPAddr)
	var local *net.TCPAddr
	if from.IsValid() {
		local = net.TCPAddrFromAddrPort(from)
	}
	w.do(func() (err error) {
		if c.client, err = net.DialTCP("tcp", local, virtual); err == nil {
			c.server, err = w.listener.AcceptTCP()
		}
		return err
	})
	w.Cleanup(func() { _ = errors.Join(c.client.Close(), c.server.Close()) })
	client := at(c.client.LocalAddr().String())
	c.entry = ipvsctl.Connection{Protocol: ipvsctl.TCP, Client: client, Virtual: at(virtual.String()), State: established}
	return c
}

// reset makes the client reset a connection, and waits until the server has noticed.
func (w watched) reset(c connection) {
	w.Helper()
	testenv.Must(w, errors.Join(c.client.SetLinger(0), c.client.Close()))
	if _, err := io.ReadAll(c.server); !errors.Is(err, syscall.ECONNRESET) {
		w.Fatalf("the server gets %v, want a reset", err)
	}
}

func (w watched) isRevived(entry ipvsctl.Connection) bool { return w.revived(entry, time.Time{}) }

func (w watched) awaitRevived(what string, c connection, want bool) {
	w.Helper()
	testenv.Await(w, what, func() bool { return w.isRevived(c.entry) == want })
}

func TestKernelShowsWhichConnectionsTheirClientsClose(t *testing.T) {
	for _, address := range []string{"127.0.0.1:80", "[::1]:80"} {
		w := newWatched(t, address, maxSegments)
		var anyPort netip.AddrPort
		open, closedByServer := w.connect(anyPort), w.connect(anyPort)
		closed, reset := w.connect(anyPort), w.connect(anyPort)
		_, err := open.client.Write([]byte("data"))
		testenv.Must(t, errors.Join(err, closedByServer.server.CloseWrite(), closed.client.CloseWrite()))
		w.reset(reset)
		w.awaitRevived("the FIN", closed, true)
		w.awaitRevived("the RST", reset, true)
		if w.isRevived(open.entry) || w.isRevived(closedByServer.entry) {
			t.Errorf("%s: a connection counts as closed although its client may still send", address)
		}
		if w.revived(closed.entry, time.Now()) {
			t.Errorf("%s: a FIN from before the VIP came back counts", address)
		}
		udp, closing := closed.entry, closed.entry
		udp.Protocol = ipvsctl.UDP
		closing.State = "TIME_WAIT"
		if w.isRevived(udp) || w.isRevived(closing) {
			t.Errorf("%s: an entry that isn't an established TCP connection counts as revived", address)
		}

		reused := w.connect(reset.entry.Client)
		w.awaitRevived("a new connection from the same port to count as open", reused, false)
		if !w.isRevived(closed.entry) {
			t.Errorf("%s: the watch has forgotten a connection", address)
		}
	}
}

func TestWatchThatMayHaveMissedASYNKnowsNothing(t *testing.T) {
	const budget = 50
	tests := map[string]struct {
		budget int
		do     func(w watched)
	}{
		"it has ended": {maxSegments, func(w watched) { w.end() }},
		"it has used up its budget": {budget, func(w watched) {
			for range budget {
				w.connect(netip.AddrPort{})
			}
		}},
		"its buffer has overflowed": {maxSegments, func(w watched) {
			rawip.SetReadBuffer(w.sockets[0], 0)
			w.mu.Lock() // keeps it from reading
			defer w.mu.Unlock()
			for range budget {
				w.connect(netip.AddrPort{})
			}
		}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWatched(t, "127.0.0.1:80", test.budget)
			c := w.connect(netip.AddrPort{})
			testenv.Must(t, c.client.CloseWrite())
			w.awaitRevived("the FIN", c, true)
			test.do(w)
			w.awaitRevived("the watch to give up", c, false)
		})
	}
}
