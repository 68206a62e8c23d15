package connsync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"runtime"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

var (
	at      = netip.MustParseAddrPort
	virtual = at("192.0.2.100:80")
	server  = at("192.0.2.11:80")
	direct  = Service{Forward: ipvsctl.DR, Persistence: time.Hour}
)

func all(ipvsctl.Connection) (Service, bool) { return direct, true }

// director is a namespace with a backup daemon.
type director struct {
	testing.TB
	ns     *testenv.Netns
	ipvs   *ipvsnl.Handle
	daemon ipvsctl.SyncDaemon
}

// newDirectors returns two directors with a link between them.
func newDirectors(tb testing.TB, group netip.Addr) (a, b *director) {
	testenv.IPVS(tb)
	daemon := ipvsctl.SyncDaemon{Role: ipvsctl.SyncBackup, Interface: "sync0", ID: 51, Group: group}
	a = &director{TB: tb, ns: testenv.NewNetns(tb), daemon: daemon}
	b = &director{TB: tb, ns: testenv.NewNetns(tb), daemon: daemon}
	a.ns.Connect(tb, daemon.Interface, b.ns)
	for i, d := range []*director{a, b} {
		d.do(func() error {
			return testenv.SetUp(daemon.Interface, fmt.Sprintf("10.9.0.%d/24", i+1), fmt.Sprintf("2001:db8:9::%d/64", i+1))
		})
	}
	for _, d := range []*director{a, b} {
		d.ns.Settle(tb)
		d.do(func() (err error) {
			d.ipvs, err = ipvsnl.Open()
			return err
		})
		tb.Cleanup(func() { _ = d.ipvs.Close() })
		testenv.Must(tb, d.ipvs.StartSync(tb.Context(), daemon))
	}
	return a, b
}

func (d *director) do(fn func() error) {
	d.Helper()
	var err error
	d.ns.Do(d.TB, func() { err = fn() })
	testenv.Must(d.TB, err)
}

// learn brings entries into the table of this director.
func (d *director) learn(entries ...ipvsctl.Connection) {
	d.do(func() error {
		s, err := Copy{Daemon: d.daemon, ToSelf: true}.open()
		if err != nil {
			return err
		}
		defer s.conn.Close()
		for _, entry := range entries {
			s.next.add(entry, direct)
			if s.next.full() {
				err = errors.Join(err, s.flush())
			}
		}
		return errors.Join(err, s.flush())
	})
}

func (d *director) send(c Copy) (sent int) {
	c.Daemon = d.daemon
	d.do(func() (err error) {
		sent, err = c.Send(d.Context())
		return err
	})
	return sent
}

func (d *director) table() (entries []ipvsctl.Connection) {
	d.do(func() error {
		return ipvsnl.Connections(d.Context(), func(c ipvsctl.Connection) bool {
			entries = append(entries, c)
			return true
		})
	})
	return entries
}

func (d *director) awaitEntries(n int) {
	d.Helper()
	testenv.Await(d.TB, fmt.Sprint(n, " entries"), func() bool { return len(d.table()) == n })
}

// awaitRead waits until the backup daemon has read all messages.
func (d *director) awaitRead() {
	testenv.Await(d.TB, "the daemon to read its messages", func() bool {
		var backlog ipvsctl.SyncBacklog
		d.do(func() (err error) {
			backlog, err = ipvsnl.ReadSyncBacklog(ipvsctl.DefaultSyncPort)
			return err
		})
		return backlog.Unread == 0
	})
}

// idle returns established connections of different clients.
func idle(n int) (entries []ipvsctl.Connection) {
	client := netip.MustParseAddr("198.18.0.0")
	for range n {
		client = client.Next()
		entries = append(entries, ipvsctl.Connection{
			Protocol: ipvsctl.TCP,
			Client:   netip.AddrPortFrom(client, 40000),
			Virtual:  virtual,
			Dest:     server,
			State:    established,
			Expires:  time.Hour,
		})
	}
	return entries
}

func TestKernelAcceptsEachKindOfEntry(t *testing.T) {
	var want []ipvsctl.Connection
	for s := range states {
		want = append(want, ipvsctl.Connection{
			Protocol: s.protocol,
			Client:   netip.AddrPortFrom(netip.MustParseAddr("198.51.100.7"), uint16(1+len(want))),
			Virtual:  virtual,
			Dest:     server,
			State:    s.name,
		})
	}
	want = append(want,
		ipvsctl.Connection{Protocol: ipvsctl.TCP, Client: at("198.51.100.7:0"), Virtual: virtual, Dest: server, State: "ASSURED"},
		ipvsctl.Connection{
			Protocol: ipvsctl.TCP,
			Client:   at("[2001:db8:7::7]:40000"),
			Virtual:  at("[2001:db8::100]:80"),
			Dest:     at("[2001:db8::11]:8080"),
			State:    established,
		})
	for i := range want {
		want[i].Expires = 10 * time.Minute
		want[i].Learned = true
	}

	for _, group := range []string{"224.0.0.81", "ff02::81"} {
		a, b := newDirectors(t, netip.MustParseAddr(group))
		a.learn(want...)
		a.awaitEntries(len(want))
		if got := b.table(); len(got) > 0 {
			t.Errorf("%s: a copy for the node itself has reached the other one: %v", group, got)
		}
		if sent := a.send(Copy{Select: all}); sent != len(want) {
			t.Errorf("%s: %d entries were sent, want %d", group, sent, len(want))
		}
		b.awaitEntries(len(want))
		got := b.table()
		options := cmp.Options{
			cmpopts.EquateComparable(netip.AddrPort{}),
			cmpopts.IgnoreFields(ipvsctl.Connection{}, "Expires"),
			cmpopts.SortSlices(func(x, y ipvsctl.Connection) int { return x.Client.Compare(y.Client) }),
		}
		if diff := cmp.Diff(want, got, options); diff != "" {
			t.Errorf("%s (-want +got):\n%s", group, diff)
		}
		for _, c := range got {
			lastsLonger := c.Expires > 11*time.Minute
			if lastsLonger != c.Template() {
				t.Errorf("%s: %+v; only a template gets the whole persistence", group, c)
			}
		}
	}
}

func TestCopyToSelfAssignsEntriesToTheirServer(t *testing.T) {
	const connections = 1000 // several messages
	d, _ := newDirectors(t, netip.Addr{})
	d.learn(idle(connections)...)
	d.awaitEntries(connections)
	service := ipvsctl.Service{
		Key:       ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: virtual.Addr(), Port: virtual.Port()},
		Scheduler: "rr",
		Dests:     []ipvsctl.Dest{{Key: ipvsctl.DestKey{Address: server.Addr(), Port: 80}, Forward: ipvsctl.DR, Weight: 1}},
	}
	owned := func(ipvsctl.ServiceKey) bool { return true }
	_, err := ipvsctl.NewReconciler(d.ipvs).Reconcile(t.Context(), ipvsctl.Table{service}, owned)
	testenv.Must(t, err)
	active := func() uint32 {
		live, err := d.ipvs.Read(t.Context())
		testenv.Must(t, err)
		return live[0].Dests[0].ActiveConns
	}
	if n := active(); n != 0 {
		t.Fatalf("the server has %d connections before the copy", n)
	}
	testenv.Await(t, "the server to count the connections", func() bool {
		d.send(Copy{ToSelf: true, Select: all}) // it skips entries while the kernel deletes those of an earlier test
		return active() == connections
	})

	closed := func(ipvsctl.Connection) (Service, bool) { return Service{Forward: ipvsctl.DR, Closed: true}, true }
	testenv.Await(t, "the server to stop counting closed connections", func() bool {
		d.send(Copy{ToSelf: true, Select: closed})
		return active() == 0
	})
	if c := d.table()[0]; c.State != finWait || c.Expires > 2*time.Minute {
		t.Errorf("a closed connection has the entry %+v, want the kernel's timeout for %s", c, finWait)
	}
}

// If a correction waited for the rest of the table, it could close a new connection from the same port.
func TestCorrectionIsSentBeforeTheNextEntryIsRead(t *testing.T) {
	const connections = 3 // they'd all fit in one message
	a, b := newDirectors(t, netip.Addr{})
	a.learn(idle(connections)...)
	a.awaitEntries(connections)
	corrected := make(map[netip.AddrPort]bool)
	closed := func(c ipvsctl.Connection) (Service, bool) {
		b.awaitEntries(len(corrected))
		corrected[c.Client] = true
		return Service{Forward: ipvsctl.DR, Closed: true}, true
	}
	testenv.Await(t, "a correction for each connection", func() bool {
		a.send(Copy{Select: closed}) // it skips entries while the kernel deletes those of an earlier test
		return len(corrected) == connections
	})
}

// The kernel's own messages leave a UDP flow with its first server.
func TestCopyReplacesTheServerOfAUDPFlow(t *testing.T) {
	d, _ := newDirectors(t, netip.Addr{})
	second, third := at("192.0.2.12:80"), at("192.0.2.13:80")
	inPool := ipvsctl.DestKey{Address: second.Addr(), Port: second.Port()}
	service := ipvsctl.Service{
		Key:       ipvsctl.ServiceKey{Protocol: ipvsctl.UDP, Address: virtual.Addr(), Port: virtual.Port()},
		Scheduler: "rr",
		Dests:     []ipvsctl.Dest{{Key: inPool, Forward: ipvsctl.DR, Weight: 1}},
	}
	owned := func(ipvsctl.ServiceKey) bool { return true }
	_, err := ipvsctl.NewReconciler(d.ipvs).Reconcile(t.Context(), ipvsctl.Table{service}, owned)
	testenv.Must(t, err)
	flow := func(to netip.AddrPort, learned bool) ipvsctl.Connection {
		c := idle(1)[0]
		c.Protocol, c.State, c.Dest, c.Learned = ipvsctl.UDP, "UDP", to, learned
		return c
	}

	d.learn(flow(server, true), flow(second, false), flow(third, true))
	testenv.Await(t, "the flow to be inactive, at the server that its master chose", func() bool {
		live, err := d.ipvs.Read(t.Context())
		testenv.Must(t, err)
		table, counts := d.table(), live[0].Dests[0]
		return len(table) == 1 && table[0].Dest == second && counts.ActiveConns == 0 && counts.InactiveConns == 1
	})

	move := func(ipvsctl.Connection) (Service, bool) { return Service{Forward: ipvsctl.DR, MoveTo: third}, true }
	testenv.Await(t, "the moved flow to expire without packets", func() bool {
		if table := d.table(); len(table) == 1 && table[0].Dest == second {
			d.send(Copy{ToSelf: true, Select: move})
		}
		return len(d.table()) == 0
	})
}

// BenchmarkCopy compares a copy with the kernel's listing of the same table. No daemon receives the timed copy, because
// all namespaces share one table. A further copy shows the memory, and how many entries arrive.
func BenchmarkCopy(b *testing.B) {
	for _, size := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			master, backup := newDirectors(b, netip.Addr{})
			for entries := idle(size); len(entries) > 0; entries = entries[1000:] {
				master.learn(entries[:1000]...)
				master.awaitRead()
			}
			testenv.Must(b, backup.ipvs.StopSync(context.Background(), backup.daemon))
			var listing, copying time.Duration
			var sent int
			for b.Loop() {
				began := time.Now()
				master.do(list)
				listing += time.Since(began)
				began = time.Now()
				sent = master.send(Copy{Select: all})
				copying += time.Since(began)
			}
			b.ReportMetric(listing.Seconds()/float64(b.N), "s/listing")
			b.ReportMetric(copying.Seconds()/listing.Seconds(), "copy/listing")
			b.ReportMetric(float64(sent), "sent")

			testenv.Must(b, backup.ipvs.StartSync(context.Background(), backup.daemon))
			b.ReportMetric(float64(master.sendAndMeasure())/1e6, "MB-more")
			backup.awaitRead()
			b.ReportMetric(float64(len(backup.table())), "arrived")
		})
	}
}

// sendAndMeasure sends the table, and returns the largest growth of the heap in that time, in bytes.
func (d *director) sendAndMeasure() (growth uint64) {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	before := stats.HeapAlloc
	entries := 0
	d.send(Copy{Select: func(c ipvsctl.Connection) (Service, bool) {
		entries++
		if entries%1000 == 0 {
			runtime.ReadMemStats(&stats)
			growth = max(growth, stats.HeapAlloc-min(before, stats.HeapAlloc))
		}
		return all(c)
	}})
	return growth
}

func list() error {
	f, err := os.Open("/proc/thread-self/net/ip_vs_conn_sync")
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(io.Discard, f)
	return err
}
