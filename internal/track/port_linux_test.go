package track

import (
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestPortPassesWhileItsServerAcceptsClients(t *testing.T) {
	const pass, hangs = healthcheck.ReasonConnected, healthcheck.ReasonHangs
	var contacts atomic.Int32
	serves := func(conn net.Conn) {
		_, _ = io.Copy(io.Discard, conn)
		_ = conn.Close()
	}
	timesOut := func(conn net.Conn) {
		_ = conn.SetDeadline(time.Now().Add(AcceptTimeout / 6))
		serves(conn)
	}
	rejects := func(conn net.Conn) { _ = conn.Close() }
	tests := map[string]struct {
		probe, published bool
		waiting          int            // clients that connect first
		server           func(net.Conn) // handles one connection after the other; nil if it accepts none
		want             healthcheck.Reason
	}{
		"a web server":            {probe: true, server: serves, want: pass},
		"a container":             {probe: true, published: true, server: serves, want: pass},
		"a dead container":        {probe: true, published: true, server: rejects, want: healthcheck.ReasonClosed},
		"a rate limit":            {probe: true, server: rejects, want: pass},
		"a slow backend":          {probe: true, server: func(net.Conn) {}, want: pass},
		"an idle one that hangs":  {probe: true, want: hangs},
		"a database":              {server: func(net.Conn) { contacts.Add(1) }, want: pass},
		"a database with a queue": {waiting: 1, want: hangs},
		"a slow server":           {probe: true, waiting: 50, server: timesOut, want: pass},
	}
	t.Cleanup(func() {
		if contacts.Load() > 0 {
			t.Error("the database saw the check")
		}
	})
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			listener, err := net.Listen("tcp4", "127.0.0.1:0")
			testenv.Must(t, err)
			defer listener.Close()
			for range test.waiting {
				conn, err := net.Dial("tcp", listener.Addr().String())
				testenv.Must(t, err)
				defer conn.Close()
			}
			go func() {
				for test.server != nil {
					conn, err := listener.Accept()
					if err != nil {
						return
					}
					defer conn.Close()
					test.server(conn)
				}
			}()
			check, err := Port{Probe: test.probe}.checker(&Servers{Publishes: func(uint16) bool { return test.published }})
			testenv.Must(t, err)
			target := healthcheck.Target{Address: netip.MustParseAddrPort(listener.Addr().String())}
			if got := check(t.Context(), time.Now(), target); got.Reason != test.want {
				t.Errorf("got %+v, want %q", got, test.want)
			}
			testenv.Must(t, listener.Close())
			testenv.Await(t, "the closed port to be noticed", func() bool {
				return check(t.Context(), time.Now(), target).Reason == healthcheck.ReasonRefused
			})
		})
	}
}
