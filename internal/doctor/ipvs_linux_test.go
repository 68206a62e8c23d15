package doctor

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// balancer returns a director whose kernel has the services, with persistence. No daemon runs that would repair the
// faults of the tests.
func balancer(t *testing.T, mode string) *ward {
	w := director(t, mode)
	w.status = nil
	byMode := map[string]ipvsctl.Forward{
		"dr":   ipvsctl.DR,
		"nat":  ipvsctl.NAT,
		"snat": ipvsctl.NAT,
		"tun":  ipvsctl.TUN,
	}
	forward := byMode[mode]
	for _, listen := range w.cfg.Services[0].Listen {
		for _, real := range w.cfg.Services[0].At(listen).Real {
			w.addService(forward, listen, netip.AddrPortFrom(real.Address, listen.Port()))
		}
	}
	for _, key := range []string{"expire_nodest_conn", "expire_quiescent_template", "conn_reuse_mode", "pmtu_disc"} {
		w.sysctl("net/ipv4/vs/"+key, "1")
	}
	return w
}

// kernelDo runs fn with the IPVS table of the ward.
func (w *ward) kernelDo(fn func(*ipvsnl.Handle) error) {
	w.t.Helper()
	w.do(func() error {
		handle, err := ipvsnl.Open()
		if err != nil {
			return err
		}
		defer func() { _ = handle.Close() }()
		return fn(handle)
	})
}

// addService adds a service with one real server to the kernel.
func (w *ward) addService(forward ipvsctl.Forward, at, to netip.AddrPort) {
	w.t.Helper()
	w.kernelDo(func(handle *ipvsnl.Handle) error {
		service := ipvsctl.Service{
			Key:         ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: at.Addr(), Port: at.Port()},
			Scheduler:   ipvsctl.DefaultScheduler,
			Persistence: time.Minute,
		}
		dest := ipvsctl.Dest{
			Key:     ipvsctl.DestKey{Address: to.Addr(), Port: to.Port()},
			Forward: forward,
			Weight:  1,
		}
		errs := handle.Apply(w.t.Context(), []ipvsctl.Op{
			{Kind: ipvsctl.AddService, Service: service},
			{Kind: ipvsctl.AddDest, Service: service, Dest: dest},
		})
		return errors.Join(errs...)
	})
}

// tunnelServer returns a real server with a tunnel and a suitable MSS.
func tunnelServer(t *testing.T, mode string) *ward {
	w := realServer(t, mode)
	w.setMSS(1436)
	device := netif.DeviceIPIP
	if mode == "gre" {
		device = netif.DeviceGRE
	}
	w.removeAddress("lo", "192.0.2.100/32")
	w.do(func() error { return new(netif.RealServer).EnsureTunnel(w.t.Context(), device, 0) })
	w.sysctl("net/ipv4/conf/"+device+"/rp_filter", "2")
	w.addAddress(device, "192.0.2.100/32")
	return w
}

// observingClock limits the doctor to the clock when it observes the segment.
func observingClock(host hostMaker) hostMaker {
	return func(t *testing.T, mode string) *ward {
		w := host(t, mode)
		w.look = func(facts.Look) *facts.Segment {
			seen := facts.LookAround(t.Context(), facts.Look{For: time.Millisecond})
			seen.Late = 0
			return seen
		}
		return w
	}
}

// setClockStatus sets the state of the machine's clock, which no other program changes here.
func setClockStatus(status int32) func(*ward) {
	return func(w *ward) {
		const modes = unix.ADJ_STATUS | unix.ADJ_MAXERROR | unix.ADJ_ESTERROR
		if _, err := unix.Adjtimex(&unix.Timex{Modes: modes, Status: status}); err != nil {
			w.t.Error(err)
		}
	}
}

// inInitialNamespace runs fn in the initial network namespace, which has some global limits.
func (w *ward) inInitialNamespace(fn func() error) {
	w.t.Helper()
	w.do(func() error { // on a temporary thread
		ns, err := netns.GetFromPid(1)
		if err != nil {
			return err
		}
		defer func() { _ = ns.Close() }()
		if err := netns.Set(ns); err != nil {
			return err
		}
		return fn()
	})
}

// trackConnections fills the connection tracking table, which has room for ten, with connections of the ward.
func trackConnections(connections int) func(*ward) {
	return func(w *ward) {
		const limit = "net/netfilter/nf_conntrack_max"
		w.inInitialNamespace(func() error {
			before, err := netif.ReadSysctl(limit)
			if err != nil {
				return err
			}
			restore := func() error { return netif.WriteSysctl(limit, before) }
			w.t.Cleanup(func() { w.inInitialNamespace(restore) })
			return netif.WriteSysctl(limit, "10")
		})
		w.do(func() error {
			for i := range connections {
				client := net.IPv4(198, 51, 100, 1)
				server := net.IPv4(192, 0, 2, 100)
				port := uint16(40000 + i)
				const udp = unix.IPPROTO_UDP
				query := netlink.IPTuple{SrcIP: client, DstIP: server, SrcPort: port, DstPort: 53, Protocol: udp}
				reply := netlink.IPTuple{SrcIP: server, DstIP: client, SrcPort: 53, DstPort: port, Protocol: udp}
				flow := &netlink.ConntrackFlow{
					FamilyType: netlink.FAMILY_V4,
					TimeOut:    1000,
					Forward:    query,
					Reverse:    reply,
				}
				if err := netlink.ConntrackCreate(netlink.ConntrackTable, netlink.FAMILY_V4, flow); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

func setSysctl(path, value string) func(*ward) { return func(w *ward) { w.sysctl(path, value) } }

// perBucket simulates the counters of a table with so many connections for each of the 4096 buckets of Debian's
// kernels.
func perBucket(n uint32) func(*ward) {
	return func(w *ward) {
		w.table = table(ipvsctl.DR, 80)
		w.table[0].Dests[0].ActiveConns = 4096
		w.table[0].Dests[0].InactiveConns = (n - 1) * 4096
	}
}

// ipvsFaults need a kernel with IPVS and tunnels, which no other program uses.
var ipvsFaults = []fault{
	{
		name: "a healthy balancer",
		host: observingClock(balancer),
		mode: "dr",
		make: setClockStatus(0),
		want: nil,
	},
	{
		name: "a healthy balancer by NAT",
		host: balancer,
		mode: "nat",
		make: func(*ward) {},
		want: nil,
	},
	{
		name:     "connections to removed servers stay",
		host:     balancer,
		mode:     "dr",
		make:     setSysctl("net/ipv4/vs/expire_nodest_conn", "0"),
		want:     []string{"expire-nodest"},
		title:    "connections to removed real servers stay open",
		evidence: "net.ipv4.vs.expire_nodest_conn = 0",
	},
	{
		name:     "a port that is used again stays",
		host:     balancer,
		mode:     "dr",
		make:     setSysctl("net/ipv4/vs/conn_reuse_mode", "0"),
		want:     []string{"conn-reuse"},
		title:    "a reused client port keeps its previous real server",
		evidence: "net.ipv4.vs.conn_reuse_mode = 0",
	},
	{
		name:     "persistence outlasts a weight",
		host:     balancer,
		mode:     "dr",
		make:     setSysctl("net/ipv4/vs/expire_quiescent_template", "0"),
		want:     []string{"expire-quiescent"},
		title:    "persistent clients stay with a real server of weight 0",
		evidence: "net.ipv4.vs.expire_quiescent_template = 0",
	},
	{
		name:     "fragments in tunnels",
		host:     balancer,
		mode:     "tun",
		make:     setSysctl("net/ipv4/vs/pmtu_disc", "0"),
		want:     []string{"pmtu-disc"},
		title:    "path MTU discovery is off for tunnels",
		evidence: "net.ipv4.vs.pmtu_disc = 0",
	},
	{
		name: "DR to another port",
		host: balancer,
		mode: "dr",
		make: func(w *ward) {
			service := netip.MustParseAddrPort("[2001:db8::99]:80")
			server := netip.MustParseAddrPort("[2001:db8::11]:8080")
			w.addService(ipvsctl.DR, service, server)
		},
		want:     []string{"port-mismatch"},
		title:    "tcp [2001:db8::99]:80 forwards to port 8080 of 2001:db8::11, but dr does not change the port",
		evidence: "the IPVS table has tcp [2001:db8::99]:80",
	},
	{
		name:     "source NAT without connection tracking",
		host:     balancer,
		mode:     "snat",
		make:     func(*ward) {},
		want:     []string{"snat-untracked"},
		title:    "connections of IPVS are not tracked, but source NAT needs that",
		evidence: "net.ipv4.vs.conntrack = 0",
	},
	{
		name: "as many connections as the buckets allow",
		host: balancer,
		mode: "dr",
		make: perBucket(8),
		want: nil,
	},
	{
		name:     "too many connections for each bucket",
		host:     balancer,
		mode:     "dr",
		make:     perBucket(9),
		want:     []string{"conn-table-small"},
		title:    "the connection table of IPVS has 9 connections for each bucket",
		evidence: "the hash table has 4096 buckets",
	},
	{
		name: "room for more connections",
		host: balancer,
		mode: "nat",
		make: trackConnections(7),
		want: nil,
	},
	{
		name:     "hardly room for more connections",
		host:     balancer,
		mode:     "nat",
		make:     trackConnections(8),
		want:     []string{"conntrack-full"},
		title:    "the kernel tracks 8 connections, 80 % of its limit",
		evidence: "nf_conntrack_count = 8 of nf_conntrack_max = 10",
	},
	{
		name:     "an unsynchronised clock",
		host:     observingClock(director),
		mode:     "dr",
		make:     setClockStatus(unix.STA_UNSYNC),
		want:     []string{"clock-unsynchronised"},
		title:    "the clock is not synchronised",
		evidence: "STA_UNSYNC",
	},
	{
		name: "connections told as configured",
		host: withSyncID(51),
		mode: "dr",
		make: func(*ward) {},
		want: nil,
	},
	{
		name:  "connections told to another pair",
		host:  withSyncID(52),
		mode:  "dr",
		make:  func(*ward) {},
		want:  []string{"sync-daemon", "sync-daemon"},
		title: "the kernel does not synchronise connections as configured",
		evidence: "the master daemon has interface eth0, id 52, group 224.0.0.81, port 8848; " +
			"the configuration has interface eth0, id 51,",
	},
	{
		name:     "connections told seldom",
		host:     withSyncID(51),
		mode:     "dr",
		make:     setSysctl("net/ipv4/vs/sync_refresh_period", "777"),
		want:     []string{"sync-settings"},
		title:    "connection synchronisation differs from the configuration: sync_refresh_period is 777, not 10",
		evidence: "net.ipv4.vs.sync_refresh_period = 777",
	},
	{
		name:     "a master that may not balance while it listens",
		host:     withSyncID(51),
		mode:     "dr",
		make:     setSysctl("net/ipv4/vs/backup_only", "1"),
		want:     []string{"backup-only"},
		title:    "this director balances nothing while its backup sync daemon runs",
		evidence: "net.ipv4.vs.backup_only = 1",
	},
	{
		name: "a stateless service",
		host: stateless,
		mode: "dr",
		make: func(*ward) {},
		want: nil,
	},
	{
		name:     "a stateless service, and errors are not scheduled",
		host:     stateless,
		mode:     "dr",
		make:     setSysctl("net/ipv4/vs/schedule_icmp", "0"),
		want:     []string{"icmp-unscheduled"},
		title:    "service web is stateless, but the kernel forwards ICMP errors only for connections that it knows",
		evidence: "net.ipv4.vs.schedule_icmp = 0",
	},
	{
		name:     "a stateless service, and first packets alone are scheduled",
		host:     stateless,
		mode:     "dr",
		make:     setSysctl("net/ipv4/vs/sloppy_tcp", "0"),
		want:     []string{"sloppy-off"},
		title:    "service web is stateless, but the kernel schedules only the first packet of a connection",
		evidence: "net.ipv4.vs.sloppy_tcp = 0",
	},
	{
		name: "a healthy tunnel",
		host: tunnelServer,
		mode: "tun",
		make: func(*ward) {},
		want: nil,
	},
	{
		name:     "tunnelled packets",
		host:     tunnelServer,
		mode:     "tun",
		make:     rules(dropInputExcept(letND)),
		want:     []string{"firewall-service"},
		title:    "the firewall drops tunnelled packets of service web and others",
		evidence: "policy",
	},
	{
		name:     "untracked packets of IPVS",
		host:     balancer,
		mode:     "dr",
		make:     rules(chain("output", "drop", "ct state new,related,established accept")),
		want:     []string{"ipvs-conntrack"},
		title:    "the firewall drops " + forwarded,
		evidence: "policy",
	},
	{
		name: "a healthy tunnel by GRE",
		host: tunnelServer,
		mode: "gre",
		make: func(*ward) {},
		want: nil,
	},
	{
		name:     "a tunnel with a strict reverse path filter",
		host:     tunnelServer,
		mode:     "tun",
		make:     setSysctl("net/ipv4/conf/tunl0/rp_filter", "1"),
		want:     []string{"rp-filter-tunnel"},
		title:    "rp_filter is strict on tunl0, which receives packets for 192.0.2.100",
		evidence: "net.ipv4.conf.tunl0.rp_filter = 1",
	},
	{
		name:  "a tunnel that is down",
		host:  tunnelServer,
		mode:  "tun",
		make:  func(w *ward) { w.changeLink("tunl0", netlink.LinkSetDown) },
		want:  []string{"tunnel-missing"},
		title: "this real server of TUN service web has no tunnel",
	},
}

// The cases cannot run in parallel, because they change the clock and limits of the whole machine.
func TestFaultsOfIPVSAreFound(t *testing.T) {
	testenv.GuestOnly(t, "sets the clock and limits of the machine")
	testenv.IPVS(t)
	for _, f := range ipvsFaults {
		t.Run(f.name, func(t *testing.T) { f.play(f.host(t, f.mode)) })
	}
}
