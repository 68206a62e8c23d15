package clientwatch

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// database is a master with a tracker for port 8404, which also listens on 80, 5432 and 9100.
type database struct {
	untracked bool // inspectQueues uses a config without trackers
	*testing.T
	node, client *testenv.Netns
	listeners    map[uint16]net.Listener
	inspector    Inspector
}

func newDatabase(t *testing.T) *database {
	testenv.Root(t)
	testenv.HostOnly(t)
	node, client := testenv.NewNetns(t), testenv.NewNetns(t)
	d := &database{T: t, node: node, client: client, listeners: make(map[uint16]net.Listener)}
	node.Connect(t, "eth0", client)
	client.Do(t, func() { testenv.Must(t, testenv.SetUp("eth0", "192.0.2.50/24")) })
	node.Do(t, func() {
		testenv.Must(t, testenv.SetUp("lo"))
		testenv.Must(t, testenv.SetUp("eth0", "192.0.2.1/24", "192.0.2.100/24"))
		for _, port := range []uint16{80, 5432, 8404, 9100} {
			listener, err := net.Listen("tcp", fmt.Sprint(":", port))
			testenv.Must(t, err)
			t.Cleanup(func() { _ = listener.Close() })
			d.listeners[port] = listener
		}
	})
	t.Cleanup(func() { d.inspector.usage.readShort(time.Now(), nil) })
	return d
}

// connect opens a connection, and returns the function that closes it, first at the client.
func (d *database) connect(from *testenv.Netns, to string) (hangUp func()) {
	var conn net.Conn
	var err error
	from.Do(d, func() { conn, err = net.DialTimeout("tcp", to, testenv.Patience) })
	testenv.Must(d, err)
	accepted, err := d.listeners[netip.MustParseAddrPort(to).Port()].Accept()
	testenv.Must(d, err)
	return func() { testenv.Must(d, errors.Join(conn.Close(), accepted.Close())) }
}

func (d *database) usedPorts() (used []string) {
	c, _ := tracking("tcp", "", 8404)
	c.Services = nil
	d.node.Do(d, func() { used = d.inspector.Inspect(d.Context(), time.Now(), c, FromPeers{}).Ports["edge"].Used })
	return used
}

func TestOnlyOtherHostsAtTheVirtualAddressUseAPort(t *testing.T) {
	d := newDatabase(t)
	t.Cleanup(d.connect(d.client, "192.0.2.100:5432"))
	t.Cleanup(d.connect(d.client, "192.0.2.1:9100"))
	t.Cleanup(d.connect(d.node, "192.0.2.100:8404"))
	if used := d.usedPorts(); !slices.Equal(used, []string{"5432/tcp"}) {
		t.Errorf("the used ports are %q, want only 5432/tcp", used)
	}
}

func TestShortConnectionsUseAPortButASingleOneDoesNot(t *testing.T) {
	d := newDatabase(t)
	used := d.usedPorts()
	d.connect(d.client, "192.0.2.100:9100")()
	testenv.Await(t, "a used port", func() bool {
		for range 10 {
			d.connect(d.client, "192.0.2.100:5432")()
		}
		used = d.usedPorts()
		return len(used) > 0
	})
	if !slices.Equal(used, []string{"5432/tcp"}) {
		t.Errorf("the used ports are %q, want only 5432/tcp", used)
	}
}

func TestOneShortConnectionUsesATrackedPort(t *testing.T) {
	d := newDatabase(t)
	d.usedPorts()
	// The kernel reports a closed socket a moment later, so that a report can fall between two watches.
	testenv.Await(t, "the tracked port to be used", func() bool {
		d.connect(d.client, "192.0.2.100:8404")()
		return slices.Contains(d.usedPorts(), "8404/tcp")
	})
}

func TestWatchPausesOnABusyHost(t *testing.T) {
	d := newDatabase(t)
	d.usedPorts()
	for range 2000 {
		d.connect(d.client, "192.0.2.100:5432")()
	}
	if used := d.usedPorts(); len(used) != 1 || d.inspector.usage.endWatch != nil {
		t.Errorf("the used ports are %q, and the watch continues: %v", used, d.inspector.usage.endWatch != nil)
	}
}
