package clientwatch

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// dial opens a connection from the client, which stays in the accept queue until the test accepts it.
func (d *database) dial(to string) (conn net.Conn) {
	var err error
	d.client.Do(d, func() { conn, err = net.DialTimeout("tcp", to, testenv.Patience) })
	testenv.Must(d, err)
	d.Cleanup(func() { _ = conn.Close() })
	return conn
}

func (d *database) accept(port uint16) net.Conn {
	conn, err := d.listeners[port].Accept()
	testenv.Must(d, err)
	d.Cleanup(func() { _ = conn.Close() })
	return conn
}

// inspectQueues judges the kernel's accept queues as if nothing had happened for the given time, and returns the states
// of the stuck ones.
func (d *database) inspectQueues(idle time.Duration) (states []doctor.ClientPortState) {
	var r queueReading
	d.node.Do(d, func() {
		var err error
		r.queues, err = tcpconn.ReadQueues(d.Context())
		testenv.Must(d, err)
		r.loads, err = r.queues.ReadLoads(d.Context())
		testenv.Must(d, err)
		serves := tcpconn.Serves(d.Context(), []netip.Addr{netip.MustParseAddr("192.0.2.100")})
		r.serves = func() bool { return serves }
	})
	d.inspector.queues.overloaded = nil
	for _, load := range r.loads {
		load.Waited += idle
	}
	c, _ := tracking("tcp", "", 8404)
	if d.untracked {
		c.VRRP[0].Track = nil
	}
	c.Services = nil
	for _, p := range d.inspector.queues.judge(c, r) {
		states = append(states, p.State)
	}
	return states
}

func TestServerThatAcceptsNobodyIsAnOutageUnlessItHasClients(t *testing.T) {
	const vip = "192.0.2.100"
	hangs, unclear := []doctor.ClientPortState{doctor.Closed}, []doctor.ClientPortState{doctor.Doubtful}
	// atLimit leaves one connection open on a port, and a client waiting on port 80.
	atLimit := func(port uint16) func(*database) {
		return func(d *database) {
			d.dial(fmt.Sprint(vip, ":", port))
			d.accept(port)
			d.dial(vip + ":80")
		}
	}
	tests := map[string]struct {
		stays           bool // although it hangs
		tracks          bool
		before, between func(*database)
		want            []doctor.ClientPortState
	}{
		"an idle site":               {},
		"a client waits":             {before: func(d *database) { d.dial(vip + ":5432") }, want: hangs},
		"beside a tracked port":      {tracks: true, before: func(d *database) { d.dial(vip + ":9100") }, want: hangs, stays: true},
		"a scan of the tracked port": {tracks: true, before: func(d *database) { _ = d.dial(vip + ":8404").Close() }, want: hangs},
		"a scan of another port":     {before: func(d *database) { _ = d.dial(vip + ":9100").Close() }},
		"the node's own address":     {before: func(d *database) { d.dial("192.0.2.1:9100") }},
		"a client gave up after its request": {
			before: func(d *database) {
				conn := d.dial(vip + ":80")
				_, _ = conn.Write([]byte("GET"))
				_ = conn.Close()
			},
			want: hangs,
		},
		"a slow server": {
			before:  func(d *database) { d.dial(vip + ":80"); d.dial(vip + ":80") },
			between: func(d *database) { _ = d.accept(80).Close() },
		},
		"at its limit":             {before: atLimit(80), want: unclear},
		"at a limit for all ports": {before: atLimit(5432), want: unclear},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			d := newDatabase(t)
			d.untracked = !test.tracks
			if test.before != nil {
				test.before(d)
			}
			if got := d.inspectQueues(0); got != nil {
				t.Errorf("a single look finds %v", got)
			}
			if test.between != nil {
				test.between(d)
			}
			if got := d.inspectQueues(inspectEvery); !slices.Equal(got, test.want) {
				t.Errorf("the stuck queues are %v, want %v", got, test.want)
			}
			if moves := len(d.inspector.queues.hung) > 0; moves != (slices.Equal(test.want, hangs) && !test.stays) {
				t.Errorf("the ports that move the VIP are %v", d.inspector.queues.hung)
			}
			if err := d.inspector.queues.overload(); (err != nil) != slices.Equal(test.want, unclear) {
				t.Errorf("the overload is %v", err)
			}
		})
	}
}

// Otherwise an old master would look healthy once its clients are gone, and get the VIP back.
func TestServerHangsUntilItAcceptsTheClientsThatWereReset(t *testing.T) {
	d := newDatabase(t)
	d.untracked = true
	client := d.dial("192.0.2.100:80").(*net.TCPConn)
	d.inspectQueues(0)
	d.inspectQueues(time.Minute)
	testenv.Must(t, errors.Join(client.SetLinger(0), client.Close()))
	for range 3 {
		if got := d.inspectQueues(time.Minute); !slices.Equal(got, []doctor.ClientPortState{doctor.Closed}) {
			t.Fatalf("after the reset, the states are %v", got)
		}
	}
	d.accept(80)
	if got := d.inspectQueues(time.Minute); len(got) > 0 || len(d.inspector.queues.hung) > 0 {
		t.Errorf("with an empty queue, the states are %v", got)
	}
}

// A server that accepts nobody may only be full, and a move would cut all of its clients off.
func TestServerWithClientsOnlyLosesTheVIPOnceItIgnoresThem(t *testing.T) {
	d := newDatabase(t)
	client := d.dial("192.0.2.100:8404")
	d.accept(8404)
	d.dial("192.0.2.100:8404")
	d.inspectQueues(0)
	if got := d.inspectQueues(inspectEvery); !slices.Contains(got, doctor.Closed) || len(d.inspector.queues.hung) > 0 {
		t.Errorf("the tracked port is %v, and the hung ports are %v", got, d.inspector.queues.hung)
	}
	_, err := client.Write([]byte("GET"))
	testenv.Must(t, err)
	testenv.Await(t, "the server to count as hung", func() bool {
		d.inspectQueues(inspectEvery)
		return len(d.inspector.queues.hung) > 0
	})
}

func TestQueueThatMovesSlowlyIsAnOverload(t *testing.T) {
	d := newDatabase(t)
	for range 3 {
		d.dial("192.0.2.100:80")
	}
	d.inspectQueues(inspectEvery)
	_ = d.accept(80).Close()
	got := d.inspectQueues(inspectEvery)
	if !slices.Equal(got, []doctor.ClientPortState{doctor.Doubtful}) || d.inspector.queues.overload() == nil {
		t.Errorf("the queues are %v, and the overload is %v", got, d.inspector.queues.overload())
	}
}
