package doctor

import (
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// interval is the advert interval in the tests of the segment.
const interval = 100 * time.Millisecond

// observing makes the doctor observe the segment for a second.
func observing(host hostMaker) hostMaker {
	return func(t *testing.T, mode string) *ward {
		w := host(t, mode)
		w.cfg.VRRP[0].Interval = interval
		w.look = func(want facts.Look) *facts.Segment {
			seen := w.lookAround(want, nil)
			seen.Late, seen.Clock = 0, nil // they depend on this machine
			return seen
		}
		return w
	}
}

// addToStation adds addresses to the host at the other end of the cable.
func (w *ward) addToStation(addrs ...string) {
	w.t.Helper()
	var err error
	w.far.Do(w.t, func() {
		err = testenv.SetUp("eth0", addrs...)
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

// stationMAC returns the MAC address of the station.
func (w *ward) stationMAC() net.HardwareAddr {
	w.t.Helper()
	var mac net.HardwareAddr
	w.far.Do(w.t, func() {
		if link, err := netlink.LinkByName("eth0"); err == nil {
			mac = link.Attrs().HardwareAddr
		}
	})
	return mac
}

// addNeighbour adds an entry to the ward's neighbour table.
func (w *ward) addNeighbour(addr string, mac net.HardwareAddr) {
	w.t.Helper()
	w.changeLink("eth0", func(l netlink.Link) error {
		return netlink.NeighSet(&netlink.Neigh{
			LinkIndex:    l.Attrs().Index,
			IP:           net.ParseIP(addr),
			HardwareAddr: mac,
			State:        netlink.NUD_PERMANENT,
		})
	})
}

// The addresses of the station as another director.
const (
	otherDirector  = "192.0.2.3"
	otherDirector6 = "fe80::3"
)

// sendAdverts makes the station repeat an advert until the test ends.
func (w *ward) sendAdverts(source string, change func(*vrrp.Packet)) {
	w.t.Helper()
	p := vrrp.Packet{Version: 3, VRID: 51, Priority: 100, Interval: interval}
	from := netip.MustParseAddr(source)
	group := netip.MustParseAddr("224.0.0.18")
	network := "ip4:112"
	if from.Is6() {
		group = netip.MustParseAddr("ff02::12")
		network = "ip6:112"
	}
	for _, v := range w.cfg.VRRP[0].Addresses {
		if v.Addr().Is4() == from.Is4() {
			p.Addresses = append(p.Addresses, v.Addr())
		}
	}
	change(&p)
	message, err := p.Append(nil, from, group)
	if err != nil {
		w.t.Fatal(err)
	}
	own := &net.IPAddr{IP: from.AsSlice()}
	to := &net.IPAddr{IP: group.AsSlice()}
	if from.Is6() {
		own.Zone = w.far.Zone(w.t, "eth0")
		to.Zone = own.Zone
	}
	var conn net.Conn
	w.far.Do(w.t, func() { conn, err = net.DialIP(network, own, to) })
	if err != nil {
		w.t.Fatal(err)
	}
	ticker := time.NewTicker(50 * time.Millisecond)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for range ticker.C {
			if _, err := conn.Write(message); err != nil {
				return
			}
		}
	}()
	w.t.Cleanup(func() {
		_ = conn.Close()
		<-ended
		ticker.Stop()
	})
}

func asConfigured(*vrrp.Packet) {}

// otherMaster makes the station a healthy master.
func otherMaster(w *ward) {
	w.addToStation(otherDirector+"/24", otherDirector6+"/64", "192.0.2.100/24", "2001:db8::100/64")
	w.sendAdverts(otherDirector, asConfigured)
	w.sendAdverts(otherDirector6, asConfigured)
}

func TestFaultsOfTheSegmentAreFound(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, segmentFaults)
}

var segmentFaults = []fault{
	{
		name: "a healthy segment, seen by its backup",
		host: observing(director),
		mode: "dr",
		make: otherMaster,
		want: nil,
	},
	{
		name: "a healthy segment, seen by its master",
		host: observing(master),
		mode: "dr",
		make: func(*ward) {},
		want: nil,
	},
	{
		name: "a healthy segment, seen by a real server",
		host: observing(realServer),
		mode: "dr",
		make: otherMaster,
		want: nil,
	},
	{
		name: "the gateway of a real server advertises the virtual address",
		host: observing(realServer),
		mode: "dr",
		make: func(w *ward) {
			otherMaster(w)
			w.setGateway(otherDirector, "eth0")
		},
		want:     []string{"gateway-is-director"},
		title:    "the gateway of this host is a director, but service web forwards by dr",
		evidence: "route for replies from 192.0.2.100: via 192.0.2.3 on eth0",
	},
	{
		name: "the gateway of a real server answers for the virtual address",
		host: observing(realServer),
		mode: "dr",
		make: func(w *ward) {
			w.addToStation(otherDirector+"/24", "192.0.2.100/24", "2001:db8::100/64")
			w.addNeighbour(otherDirector, w.stationMAC())
			w.setGateway(otherDirector, "eth0")
		},
		want:  []string{"gateway-is-director"},
		title: "the gateway of this host is a director, but service web forwards by dr",
	},
	{
		name: "a healthy segment, seen by the backup of two boxes",
		host: observing(twoBox),
		mode: "dr",
		make: otherMaster,
		want: nil,
	},
	{
		name:     "a virtual address here and elsewhere",
		host:     observing(master),
		mode:     "dr",
		make:     func(w *ward) { w.addToStation(otherDirector+"/24", "192.0.2.100/24") },
		want:     []string{"duplicate-vip"},
		title:    "2 hosts have 192.0.2.100",
		evidence: "hosts on eth0: this host and ",
	},
	{
		name:     "a virtual address of IPv6 here and elsewhere",
		host:     observing(master),
		mode:     "dr",
		make:     func(w *ward) { w.addToStation(otherDirector+"/24", "2001:db8::100/64") },
		want:     []string{"duplicate-vip"},
		title:    "2 hosts have 2001:db8::100",
		evidence: "hosts on eth0: this host and ",
	},
	{
		name: "a real server that answers for the virtual address",
		host: observing(director),
		mode: "dr",
		make: func(w *ward) {
			w.addToStation("192.0.2.11/24", "192.0.2.100/32", "2001:db8::100/64")
			w.addNeighbour("192.0.2.11", w.stationMAC())
		},
		want:     []string{"vip-answered-by-real-server", "vip-answered-by-real-server"},
		title:    "real server 192.0.2.11 answers for 192.0.2.100",
		evidence: "(real server 192.0.2.11) answers for 192.0.2.100",
	},
	{
		name:     "no host has the addresses",
		host:     observing(director),
		mode:     "dr",
		make:     func(*ward) {},
		want:     []string{"vip-unanswered", "vip-unanswered"},
		title:    "no host has 192.0.2.100",
		evidence: "no host on eth0 answered for 192.0.2.100 within 1s",
	},
	{
		name: "an entry of the neighbour table that is wrong",
		host: observing(bystander),
		mode: "dr",
		make: func(w *ward) {
			otherMaster(w)
			w.addNeighbour("192.0.2.100", net.HardwareAddr{2, 0, 0, 0, 0, 0x99})
		},
		want:     []string{"neighbour-wrong"},
		title:    "this host has the wrong MAC address for 192.0.2.100",
		evidence: "the neighbour table has 02:00:00:00:00:99, but ",
	},
	{
		name: "an entry of the neighbour table of IPv6 that is wrong",
		host: observing(bystander),
		mode: "dr",
		make: func(w *ward) {
			otherMaster(w)
			w.addNeighbour("2001:db8::100", net.HardwareAddr{2, 0, 0, 0, 0, 0x99})
		},
		want:     []string{"neighbour-wrong"},
		title:    "this host has the wrong MAC address for 2001:db8::100",
		evidence: "the neighbour table has 02:00:00:00:00:99, but ",
	},
	{
		name: "another cluster with our number",
		host: observing(director),
		mode: "dr",
		make: func(w *ward) {
			otherMaster(w)
			w.addToStation("192.0.2.4/24")
			w.sendAdverts("192.0.2.4", func(p *vrrp.Packet) {
				p.Addresses = []netip.Addr{netip.MustParseAddr("192.0.2.200")}
			})
		},
		want:     []string{"vrid-duplicate"},
		title:    "192.0.2.4 sends adverts of virtual router 51 whose addresses differ from those of edge",
		evidence: "addresses 192.0.2.200; the configuration has 192.0.2.100",
	},
	{
		name: "another cluster with our number over IPv6",
		host: observing(director),
		mode: "dr",
		make: func(w *ward) {
			otherMaster(w)
			w.addToStation("fe80::4/64")
			w.sendAdverts("fe80::4", func(p *vrrp.Packet) {
				p.Addresses = []netip.Addr{netip.MustParseAddr("2001:db8::200")}
			})
		},
		want:     []string{"vrid-duplicate"},
		title:    "fe80::4 sends adverts of virtual router 51 whose addresses differ from those of edge/ipv6",
		evidence: "addresses 2001:db8::200; the configuration has 2001:db8::100",
	},
	{
		name: "a second master",
		host: observing(master),
		mode: "dr",
		make: func(w *ward) {
			w.addToStation(otherDirector + "/24")
			w.sendAdverts(otherDirector, asConfigured)
		},
		want:     []string{"two-masters"},
		title:    "edge has 2 masters",
		evidence: "adverts came from this host and 192.0.2.3",
	},
	{
		name: "a second master over IPv6",
		host: observing(master),
		mode: "dr",
		make: func(w *ward) {
			w.addToStation(otherDirector6 + "/64")
			w.sendAdverts(otherDirector6, asConfigured)
		},
		want:     []string{"two-masters"},
		title:    "edge/ipv6 has 2 masters",
		evidence: "adverts came from this host and fe80::3",
	},
	{
		name: "a master with another interval",
		host: observing(director),
		mode: "dr",
		make: func(w *ward) {
			w.addToStation(otherDirector+"/24", "192.0.2.100/24", "2001:db8::100/64")
			w.sendAdverts(otherDirector, func(p *vrrp.Packet) { p.Interval = time.Second })
		},
		want:     []string{"vrrp-mismatch"},
		title:    "the adverts of 192.0.2.3 for edge differ from this host's configuration",
		evidence: "every 1s, addresses 192.0.2.100; the configuration has version 3, every 100ms",
	},
	{
		name: "other virtual routers",
		host: observing(director),
		mode: "dr",
		make: func(w *ward) {
			otherMaster(w)
			w.sendAdverts(otherDirector, func(p *vrrp.Packet) { p.VRID = 7 })
		},
		want:     []string{"vrrp-foreign"},
		title:    "other virtual routers in this segment: 1",
		evidence: "heard virtual router 7 of 192.0.2.3 on eth0",
	},
}

func TestFaultsOfTheMachineAreFound(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, machineFaults)
}

// pauseRepeatedly stops and continues a process several times.
func (w *ward) pauseRepeatedly(p *os.Process) {
	for range 8 {
		for _, signal := range []os.Signal{unix.SIGSTOP, unix.SIGCONT} {
			if err := p.Signal(signal); err != nil {
				w.t.Error(err)
			}
			<-time.After(30 * time.Millisecond)
		}
	}
}

var machineFaults = []fault{
	{
		name: "a machine that stops and goes on",
		host: observing(director),
		mode: "dr",
		make: func(w *ward) {
			otherMaster(w)
			w.cfg.VRRP[0].Interval = 10 * time.Millisecond
			w.look = func(want facts.Look) *facts.Segment {
				seen := w.lookAround(want, w.pauseRepeatedly)
				seen.Clock = nil
				seen.Adverts = nil // their interval now differs from the configured one
				return seen
			}
		},
		want:     []string{"scheduler-late"},
		title:    "this machine delays processes by more than an advert interval",
		evidence: "too late; adverts are due every 10ms",
	},
}
