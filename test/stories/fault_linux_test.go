package stories

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func answered(tick traffic.Tick) bool   { return tick.Sent > 0 && tick.Good() == tick.Sent }
func unanswered(tick traffic.Tick) bool { return tick.Sent > 0 && tick.Good() == 0 }

// startServedClient starts the client and waits until all UDP requests are answered.
func startServedClient(t *testing.T, c *lab.Cluster) *lab.ClientRun {
	t.Helper()
	client, err := c.StartClient(timeoutContext(t, patience), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Until(timeoutContext(t, patience), "udp", "answers", answered); err != nil {
		t.Fatal(err)
	}
	return client
}

// finalUDPReport stops the client and returns its UDP report for a phase.
func finalUDPReport(t *testing.T, client *lab.ClientRun, phase string) traffic.Report {
	t.Helper()
	reports, err := client.Stop(timeoutContext(t, 20*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	r, ok := lab.Find(reports, "udp", phase)
	if !ok {
		t.Fatalf("no report for phase %q in %+v", phase, reports)
	}
	return r
}

func TestLinkFaultsAreSeenByTheClientAndTheKernel(t *testing.T) {
	tests := []struct {
		name    string
		fault   func(*lab.Node) error
		carrier bool // during the fault
	}{
		{"cut", (*lab.Node).Cut, false},
		{"silence", (*lab.Node).Silence, true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := newBareCluster(t)
			d1 := c.Node("d1")
			client := startServedClient(t, c)
			if err := test.fault(d1); err != nil {
				t.Fatal(err)
			}
			if err := client.Until(timeoutContext(t, patience), "udp", "no answers", unanswered); err != nil {
				t.Error(err)
			}
			if got, err := hasCarrier(d1); got != test.carrier || err != nil {
				t.Errorf("carrier of d1 during the fault = %v, %v, want %v", got, err, test.carrier)
			}
			if err := d1.Restore(); err != nil {
				t.Fatal(err)
			}
			if err := client.Until(timeoutContext(t, patience), "udp", "answers again", answered); err != nil {
				t.Error(err)
			}
			if got, err := hasCarrier(d1); !got || err != nil {
				t.Errorf("carrier of d1 after the fault = %v, %v, want true", got, err)
			}
			r := finalUDPReport(t, client, "start")
			if len(r.Episodes) != 1 || r.Failed() != r.Gap.Failed {
				t.Errorf("report = %+v, want one outage with all losses", r)
			}
			if r.Gap.Open || r.Gap.AtLeast < 100*time.Millisecond {
				t.Errorf("outage = %+v, want it to have ended after at least 100ms", r.Gap)
			}
		})
	}
}

func TestOutageLastsAsLongAsTheResponderIsDown(t *testing.T) {
	c := newBareCluster(t)
	d1 := c.Node("d1")
	client := startServedClient(t, c)
	if err := client.Mark(timeoutContext(t, patience), "dead"); err != nil {
		t.Fatal(err)
	}
	begin := time.Now()
	if err := d1.StopResponder(timeoutContext(t, patience)); err != nil {
		t.Fatal(err)
	}
	killed := time.Now()
	err := client.Until(timeoutContext(t, patience), "udp", "refusals", func(tick traffic.Tick) bool {
		return tick.Failed > 0 && tick.Good() == 0
	})
	if err != nil {
		t.Fatal(err)
	}
	restart := time.Now()
	if err := d1.StartResponder(timeoutContext(t, patience)); err != nil {
		t.Fatal(err)
	}
	ready := time.Now()
	if err := client.Until(timeoutContext(t, patience), "udp", "answers again", answered); err != nil {
		t.Fatal(err)
	}
	r := finalUDPReport(t, client, "dead")
	if len(r.Episodes) != 1 || r.Episodes[0].Failed() != r.Gap.Failed {
		t.Fatalf("report = %+v, want one outage without answers", r)
	}
	// The port was closed from killed to restart, and open before begin and after ready. Allow for the
	// client's period and its own delays.
	slack := 2*time.Millisecond + 2*r.Lateness.Max
	if least := restart.Sub(killed) - slack; r.Gap.Duration < least {
		t.Errorf("outage = %v, want at least %v", r.Gap.Duration, least)
	}
	if most := ready.Sub(begin) + slack; r.Gap.AtLeast > most {
		t.Errorf("outage at least = %v, want at most %v", r.Gap.AtLeast, most)
	}
	e := r.Episodes[0]
	earliest := begin.Add(-slack)
	latest := killed.Add(slack)
	if e.Start.Before(earliest) || e.Start.After(latest) {
		t.Errorf("start of the outage = %v, want between %v and %v", e.Start, begin, killed)
	}
	if r.Refused == 0 {
		t.Error("no request was refused, want ICMP errors from the closed port to be seen")
	}
}

func TestPartitionSeparatesOnlyTheDirectors(t *testing.T) {
	c := newCluster(t, lab.DefaultSpec(lab.ForwardNone), lab.Options{})
	d1 := c.Node("d1")
	d2 := c.Node("d2")
	router := c.Node(lab.Router)
	awaitReachable(t, d1, d2)
	if err := c.Partition(); err != nil {
		t.Fatal(err)
	}
	awaitReachable(t, router, d1)
	awaitReachable(t, router, d2)
	if answersARP(t, d1, d2) {
		t.Error("d1 reaches d2 in spite of the partition")
	}
	if err := c.Heal(); err != nil {
		t.Fatal(err)
	}
	awaitReachable(t, d1, d2)
}

func TestRebootEndsTheWaitForAnUnansweredARPRequest(t *testing.T) {
	p := newPair(t, lab.DefaultSpec(lab.ForwardNone))
	d1 := p.Node("d1")
	absent := lab.Host(lab.IPv4.Segment, 77)
	waiting := func() bool {
		neighbours := testenv.List(t, func() ([]netlink.Neigh, error) {
			return d1.NS.Links.NeighList(0, netlink.FAMILY_V4)
		})
		return slices.ContainsFunc(neighbours, func(n netlink.Neigh) bool {
			return n.IP.Equal(absent.AsSlice()) && n.State == netlink.NUD_INCOMPLETE
		})
	}
	sendToAbsent := func() error {
		discard := netip.AddrPortFrom(absent, 9)
		conn, err := net.Dial("udp", discard.String())
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.Write([]byte("anybody there?"))
		return err
	}
	slowRetries := lab.SysctlSetting{Path: "net/ipv4/neigh/" + lab.Interface + "/retrans_time_ms", Value: "60000"}
	testenv.Must(t, d1.NS.Sysctl(slowRetries))
	testenv.Must(t, d1.Crash())
	testenv.Await(t, "the kernel of d1 to ask for a neighbour", func() bool {
		_ = d1.Do(sendToAbsent)
		return waiting()
	})
	testenv.Must(t, d1.Reboot(timeoutContext(t, patience)))
	if waiting() {
		t.Error("after the reboot, d1 still waits for an answer to its request from before")
	}
}

func TestRebootForgetsTheSocketsOfKilledServers(t *testing.T) {
	p := newPair(t, lab.DefaultSpec(lab.ForwardNone))
	d1 := p.Node("d1")
	ctx := timeoutContext(t, patience)
	testenv.Must(t, d1.AwaitServing(ctx))
	address := netip.AddrPortFrom(p.Spec.VIP(), 4711).String()
	var server net.Listener
	testenv.Must(t, d1.Do(func() (err error) {
		server, err = net.Listen("tcp", address)
		return err
	}))
	defer server.Close()
	var client net.Conn
	testenv.Must(t, p.Node(lab.Client).Do(func() (err error) {
		client, err = net.DialTimeout("tcp", address, patience)
		return err
	}))
	defer client.Close()
	accepted, err := server.Accept()
	testenv.Must(t, err)
	testenv.Must(t, d1.Crash())
	testenv.Must(t, accepted.Close())

	testenv.Must(t, d1.Reboot(ctx))
	var left []tcpconn.Connection
	testenv.Must(t, d1.Do(func() (err error) {
		left, err = tcpconn.List(p.Spec.VIPs())
		return err
	}))
	if len(left) > 0 {
		t.Errorf("after the reboot, d1 still has the connections %v", left)
	}
}
