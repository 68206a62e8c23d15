package nftrace

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/linux/conntrack"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// holdVariable makes a process of this binary hold a session until it is killed.
const holdVariable = "HALDIR_TEST_HOLD"

func TestMain(m *testing.M) {
	if os.Getenv(holdVariable) != "" {
		session, err := Start()
		if err == nil {
			err = session.Send(0, Packet{In: "eth0", Destination: at("192.0.2.2:0")})
		}
		if err != nil {
			println(err.Error())
			os.Exit(1)
		}
		_, _ = os.Stdout.Write([]byte{'>'})
		select {}
	}
	os.Exit(testenv.Main(m))
}

var at = netip.MustParseAddrPort

// newHost returns a host with an interface.
func newHost(t *testing.T) *testenv.Netns {
	testenv.Root(t)
	ns := testenv.NewNetns(t)
	far := testenv.NewNetns(t)
	var err error
	ns.Do(t, func() {
		err = netlink.LinkAdd(&netlink.Veth{
			LinkAttrs:     netlink.LinkAttrs{Name: "eth0"},
			PeerName:      "eth0",
			PeerNamespace: netlink.NsFd(far.Fd()),
		})
	})
	testenv.Must(t, err)
	far.Do(t, func() { err = testenv.SetUp("eth0") })
	testenv.Must(t, err)
	ns.Do(t, func() { err = testenv.SetUp("eth0", "192.0.2.2/24", "2001:db8::2/64") })
	testenv.Must(t, err)
	return ns
}

// The last chain counts the packets of IPv4 that leave the host.
const rules = `
table inet filter {
	chain input {
		type filter hook input priority 0; policy drop;
		ct state invalid drop
		tcp dport 22 jump ssh
		tcp dport 23 reject with tcp reset
		udp dport 53 reject
	}
	chain ssh { meta mark set 7 accept
	}
	chain output { type filter hook output priority 0; ct state untracked drop
	}
	chain leave { type filter hook postrouting priority 2147483647; meta nfproto ipv4 counter
	}
}
`

// The kernel reports which rule decides on each test packet, and neither these nor replies leave the host.
func TestKernelReportsTheWayOfTestPackets(t *testing.T) {
	ns := newHost(t)
	const passes = ""
	tests := []struct {
		packet Packet
		want   string // what drops it, or passes
	}{
		{
			packet: Packet{In: "eth0", Source: at("192.0.2.1:40000"), Destination: at("192.0.2.2:80"), Protocol: rawip.TCP},
			want:   "policy of chain input",
		},
		{
			packet: Packet{In: "eth0", Source: at("192.0.2.1:40000"), Destination: at("192.0.2.2:22"), Protocol: rawip.TCP},
			want:   passes,
		},
		{
			packet: Packet{In: "eth0", Source: at("192.0.2.1:40000"), Destination: at("192.0.2.2:23"), Protocol: rawip.TCP},
			want:   "of chain input",
		},
		{
			packet: Packet{In: "eth0", Source: at("192.0.2.1:40000"), Destination: at("192.0.2.2:53"), Protocol: rawip.UDP},
			want:   "of chain input",
		},
		{
			packet: Packet{
				In:          "eth0",
				Source:      at("192.0.2.1:40000"),
				Destination: at("192.0.2.2:22"),
				Protocol:    rawip.TCP,
				Part:        Answer,
			},
			want: "rule with handle",
		},
		{
			packet: Packet{
				In:          "eth0",
				Source:      at("192.0.2.1:40000"),
				Destination: at("192.0.2.2:22"),
				Protocol:    rawip.TCP,
				Part:        End,
			},
			want: "rule with handle",
		},
		{
			packet: Packet{
				In:          "eth0",
				Source:      at("192.0.2.1:40000"),
				Destination: at("192.0.2.2:22"),
				Protocol:    rawip.TCP,
				Part:        End,
				Tracking:    Untracked,
			},
			want: passes,
		},
		{
			packet: Packet{
				In:          "eth0",
				Source:      at("192.0.2.1:40000"),
				Destination: at("192.0.2.2:22"),
				Protocol:    rawip.TCP,
				Part:        Later,
			},
			want: passes,
		},
		{
			packet: Packet{
				In:          "eth0",
				Source:      at("192.0.2.1:40001"),
				Destination: at("192.0.2.2:22"),
				Protocol:    rawip.TCP,
				Part:        Later,
				Tracking:    HalfOpen,
			},
			want: "rule with handle",
		},
		{
			packet: Packet{
				In:          "eth0",
				Source:      at("192.0.2.1:40002"),
				Destination: at("192.0.2.2:22"),
				Protocol:    rawip.TCP,
				Part:        End,
				Tracking:    Established,
			},
			want: passes,
		},
		{
			packet: Packet{
				In:          "eth0",
				Source:      at("192.0.2.1:40002"),
				Destination: at("192.0.2.2:23"),
				Protocol:    rawip.TCP,
				Part:        End,
				Tracking:    Established,
			},
			want: "of chain input",
		},
		{
			packet: Packet{
				In:          "eth0",
				Source:      at("[2001:db8::1]:40000"),
				Destination: at("[2001:db8::2]:22"),
				Protocol:    rawip.TCP,
			},
			want: passes,
		},
		{
			packet: Packet{In: "eth0", Destination: at("192.0.2.2:0")},
			want:   passes,
		},
		{
			packet: Packet{Out: "eth0", Source: at("192.0.2.2:40000"), Destination: at("192.0.2.1:80"), Protocol: rawip.TCP},
			want:   passes,
		},
		{
			packet: Packet{
				Out:         "eth0",
				Next:        at("192.0.2.1:0").Addr(),
				Source:      at("192.0.2.9:40000"),
				Destination: at("192.0.2.2:80"),
				Protocol:    rawip.TCP,
				Tracking:    Untracked,
			},
			want: "of chain output",
		},
	}
	nft := testenv.Tool(t, "nft")
	ns.Do(t, func() {
		cmd := exec.Command(nft, "-f", "-")
		cmd.Stdin = strings.NewReader(rules)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("nft: %v: %s", err, out)
			return
		}
		session, err := Start()
		if err != nil {
			t.Error(err)
			return
		}
		for i, tt := range tests {
			if err := session.Send(i, tt.packet); err != nil {
				t.Error(err)
			}
		}
		traces, err := session.Stop()
		if err != nil || len(traces) != len(tests) {
			t.Errorf("%d traces, %v, want %d", len(traces), err, len(tests))
			return
		}
		for i, trace := range traces {
			want := tests[i].want
			by, dropped := trace.Dropped()
			wantDropped := want != passes
			wantArrived := !wantDropped
			wrongFate := dropped != wantDropped || trace.Arrived() != wantArrived
			wrongRule := dropped && !strings.Contains(by.String(), want)
			if trace.Test != i || wrongFate || wrongRule {
				t.Errorf("packet %d: dropped %v, arrived %v, %s; want %q", i, dropped, trace.Arrived(), by, want)
			}
		}
		if left := conntrack.Read().Count; left != 0 {
			t.Errorf("%d tracked connections are left", left)
		}
		if mark, by := traces[1].Mark(); mark != 7 || by.Chain != "ssh" {
			t.Errorf("mark %d by %s, want 7 by chain ssh", mark, by)
		}
		list := exec.Command(nft, "--json", "list", "chain", "inet", "filter", "leave")
		out, err := list.CombinedOutput()
		if err != nil {
			t.Errorf("nft: %v: %s", err, out)
			return
		}
		testenv.HasObject(t, string(out), `{"counter": {"packets": 0}}`) // no packet has left the host
	})
}

var request = Packet{In: "eth0", Source: at("192.0.2.1:40000"), Destination: at("192.0.2.2:80"), Protocol: rawip.TCP}

// traceAround sends a request before and after a change of the host.
func traceAround(t *testing.T, change func(*Session) error) (traces []Trace, stopErr error) {
	newHost(t).Do(t, func() {
		session, err := Start()
		if err != nil {
			t.Error(err)
			return
		}
		if err := errors.Join(session.Send(0, request), change(session), session.Send(1, request)); err != nil {
			t.Error(err)
		}
		traces, stopErr = session.Stop()
	})
	return traces, stopErr
}

// udev gives each new interface another MAC address.
func TestPacketIsTracedAfterItsReceiverGotAnotherAddress(t *testing.T) {
	traces, err := traceAround(t, func(s *Session) error {
		tap := &netlink.Device{Index: s.receivers["eth0"].index}
		return netlink.LinkSetHardwareAddr(tap, net.HardwareAddr{2, 0, 0, 0, 0, 1})
	})
	if err != nil || len(traces) != 2 || traces[1].Test != 1 || !traces[1].Arrived() {
		t.Errorf("got %+v, %v, want one trace for each packet", traces, err)
	}
}

func TestPacketWithoutTraceFailsTheSession(t *testing.T) {
	traces, err := traceAround(t, func(*Session) error {
		return netlink.LinkSetDown(&netlink.Device{Name: "eth0"})
	})
	if len(traces) != 1 || err == nil || err.Error() != "1 of 2 test packets left no trace" {
		t.Errorf("got %d traces, %v, want the first one and an error for the second", len(traces), err)
	}
}

// leftovers counts our tables and interfaces.
func leftovers(t *testing.T, nft string) int {
	tables, err := exec.Command(nft, "list", "tables").Output()
	if err != nil {
		t.Error(err)
	}
	count := strings.Count(string(tables), " haldir")
	for _, l := range testenv.List(t, netlink.LinkList) {
		if strings.HasPrefix(l.Attrs().Name, "haldir") {
			count++
		}
	}
	return count
}

// The kernel removes what a killed process leaves. Before Linux 5.12, the next session removes the tables.
func TestKilledProcessLeavesNothing(t *testing.T) {
	ns := newHost(t)
	nft := testenv.Tool(t, "nft")
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), holdVariable+"=1")
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	ns.Do(t, func() { err = cmd.Start() })
	if err != nil {
		t.Fatal(err)
	}
	// The process writes one byte when its session has begun.
	if _, err := io.ReadFull(out, make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	ns.Do(t, func() {
		if n := leftovers(t, nft); n != 3 {
			t.Errorf("%d tables and interfaces during the session, want two tables and an interface", n)
		}
		_, err := Start()
		if err == nil || !strings.Contains(err.Error(), "another haldir process") {
			t.Errorf("a second session: %v", err)
		}
		if n := leftovers(t, nft); n != 3 {
			t.Errorf("%d tables and interfaces after the second session was refused, want those of the first one", n)
		}
	})
	_ = cmd.Process.Kill()
	_ = cmd.Wait()
	testenv.Await(t, "the kernel removed the tables and the interface", func() (gone bool) {
		ns.Do(t, func() { gone = leftovers(t, nft) == 0 })
		return gone
	})
	ns.Do(t, func() {
		const addLeftover = "add table inet " + tableName + "; add chain inet " + tableName + " old"
		if out, err := exec.Command(nft, addLeftover).CombinedOutput(); err != nil {
			t.Errorf("nft: %v: %s", err, out)
			return
		}
		session, err := Start()
		if err != nil {
			t.Error(err)
			return
		}
		if _, err := session.Stop(); err != nil {
			t.Error(err)
		}
		if n := leftovers(t, nft); n > 0 {
			t.Errorf("%d tables and interfaces are left", n)
		}
	})
}

// Any user can bind an abstract socket.
func TestHolderOfTheNameWithoutRulesStopsNoSession(t *testing.T) {
	newHost(t).Do(t, func() {
		squatter, err := net.Listen("unix", lockName)
		if err != nil {
			t.Error(err)
			return
		}
		defer squatter.Close()
		session, err := Start()
		if err != nil {
			t.Error(err)
			return
		}
		if _, err := Start(); err == nil || !strings.Contains(err.Error(), "another haldir process") {
			t.Errorf("a second session: %v", err)
		}
		if _, err := session.Stop(); err != nil {
			t.Error(err)
		}
	})
}
