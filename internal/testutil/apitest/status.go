// Package apitest contains answers of the API for the tests of several packages.
package apitest

import (
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// FullStatus returns a status that prints every kind of line.
func FullStatus() api.Status {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) time.Time { return now.Add(-d) }
	yes := true
	no := false
	two := uint32(2)
	zero := uint32(0)
	recent := api.MillisecondsOf(740 * time.Millisecond)
	return api.Status{
		API:     api.Version,
		Node:    "lvs1",
		At:      now,
		Release: "1.2.3 abcdef012345",
		Pair: api.PairStatus{
			State:  api.PairNotRedundant,
			Text:   "Not redundant (edge): lvs2 is in maintenance.",
			Served: true,
			By:     []string{"lvs1"},
			Lines: []string{
				"Not redundant (edge): lvs2 is in maintenance.",
				"OK (inside): lvs1 serves, lvs3 can take over.",
			},
		},
		Maintenance: &api.Maintenance{
			Since:  ago(3 * time.Hour),
			By:     api.Caller{User: "root", Login: "alice"},
			Reason: "new kernel",
		},
		Config: api.ConfigStatus{Path: "/etc/haldir/haldir.toml", Digest: "0123456789abcdef", Loaded: ago(49 * time.Hour)},
		Processes: []api.ProcessStatus{
			{Role: "supervisor", PID: 100, Since: ago(49 * time.Hour)},
			{Role: "speaker", PID: 101, Since: ago(49 * time.Hour), Scheduling: "round robin, real-time priority 10"},
			{
				Role:       "director",
				PID:        140,
				Since:      ago(90 * time.Second),
				Restarts:   1,
				LastExit:   "signal: killed",
				Down:       api.MillisecondsOf(12 * time.Millisecond),
				Scheduling: "ordinary, nice 0",
			},
			{
				Role:       "checker",
				Since:      ago(300 * time.Millisecond),
				Restarts:   12,
				LastExit:   "exit status 1",
				Scheduling: "ordinary, nice 0",
			},
		},
		Routers: []api.RouterStatus{
			{
				Name:           "edge",
				Interface:      "eth0",
				VRID:           51,
				State:          vrrpstate.Master,
				Since:          ago(25 * time.Hour),
				Reason:         "master silent",
				Priority:       110,
				BasePriority:   150,
				PriorityReason: "process named down: -40",
				Nodes: []api.NodeRole{
					{
						Node:       "lvs1",
						State:      vrrpstate.Master,
						Priority:   110,
						Configured: 150,
						For:        api.MillisecondsOf(25 * time.Hour),
					},
				},
				Trackers: []api.TrackerStatus{
					{Name: "interface eth1", State: api.HealthUp, Since: ago(time.Hour)},
					{
						Name:    "process named",
						State:   api.HealthDown,
						Since:   ago(time.Minute),
						Checked: &recent,
						Reason:  "process not running",
						Detail:  "0 of 1",
						Weight:  -40,
						Effect:  "-40",
					},
					{
						Name:    "gateway 192.0.2.254 by ping",
						State:   api.HealthUnknown,
						Reason:  "check cannot be made",
						Detail:  "no socket",
						Warning: true,
					},
					{
						Name:    "script /uplink",
						State:   api.HealthDown,
						Since:   ago(time.Minute),
						Checked: &recent,
						Reason:  "timeout",
						Stale:   true,
						Effect:  "not eligible",
					},
				},
				Units: []api.UnitStatus{
					{Name: "wg-quick@wg0.service", State: "active"},
					{Name: "dhcpd.service", State: "failed"},
					{Name: "lost.service"},
				},
				Notified: &api.NotifyStatus{State: "master", At: ago(25 * time.Hour), Took: &recent},
				Interval: api.MillisecondsOf(time.Second),
				Peer:     &api.PeerStatus{Address: "192.0.2.2", Priority: 100, Age: api.MillisecondsOf(25 * time.Hour)},
				Addresses: []api.AddressStatus{
					{Address: "192.0.2.100/24", Interface: "eth0", Present: &yes, Ours: true, Announced: ago(42 * time.Second)},
					{Address: "192.0.2.101/24", Interface: "eth0", Present: &yes},
					{Address: "192.0.2.102/24", Interface: "eth0", Present: &no, Announced: ago(time.Second)},
					{Address: "192.0.2.103/24", Interface: "eth0"},
					{Address: "10.1.0.100/16", Interface: "eth10", Present: &yes, Ours: true},
					{Address: "198.51.100.7/24", Interface: "eth1", Present: &yes, Ours: true, Extra: true},
				},
			},
			{
				Name:      "inner",
				Interface: "eth1",
				VRID:      52,
				State:     vrrpstate.Backup,
				Since:     ago(1500 * time.Millisecond),
				Reason:    "successor heard",
				Priority:  100,
				Ceded:     true,
				Nodes: []api.NodeRole{
					{Node: "lvs1", State: vrrpstate.Backup, Priority: 100, For: api.Milliseconds(1500)},
				},
				Interval: api.MillisecondsOf(100 * time.Millisecond),
				Peer: &api.PeerStatus{
					Address:  "10.0.0.2",
					Priority: 150,
					Age:      api.MillisecondsOf(33 * time.Millisecond),
					Checksum: "rfc9568",
				},
				Moved: &api.MovedStatus{
					Addresses: []string{"203.0.113.10", "203.0.113.11"},
					Problem:   "429 Too Many Requests",
					Again:     now.Add(4 * time.Second),
				},
			},
			{
				Name:      "lost",
				Interface: "eth2",
				VRID:      53,
				State:     vrrpstate.Unknown,
				Interval:  api.MillisecondsOf(time.Second),
				Nodes:     []api.NodeRole{{Node: "lvs1", State: vrrpstate.Unknown}},
			},
		},
		Interfaces: []api.InterfaceStatus{
			{
				Interface: "eth0",
				Family:    "IPv4",
				Dropped:   map[string]uint64{"unknown VRID": 7, "checksum": 1},
				Strangers: []api.StrangerStatus{
					{VRID: 15, Address: "192.0.2.2", Age: api.MillisecondsOf(33 * time.Second)},
					{VRID: 60, Address: "192.0.2.60"},
					{VRID: 61, Address: "192.0.2.60"},
					{VRID: 62, Address: "192.0.2.60"},
					{VRID: 63, Address: "192.0.2.60"},
					{VRID: 64, Address: "192.0.2.60"},
				},
			},
			{Interface: "eth1", Family: "IPv4"},
		},
		Groups: []api.GroupStatus{
			{
				Name:    "both",
				Members: []string{"edge", "inner"},
				Notified: &api.NotifyStatus{
					State:   "backup",
					At:      ago(time.Minute),
					Took:    &recent,
					Problem: "http://hooks.example.org: connection refused",
					Again:   now.Add(4 * time.Second),
				},
			},
			{Name: "other", Members: []string{"a", "b"}, Notified: &api.NotifyStatus{State: "fault", At: ago(time.Second)}},
		},
		Directors: []api.DirectorStatus{
			{
				Node:       "lvs2",
				Address:    "192.0.2.2",
				Age:        recent,
				SameConfig: true,
				Release:    "1.2.3",
				Routers: []api.PeerRouter{
					{Name: "edge", State: vrrpstate.Backup, Priority: 100},
					{Name: "inner", State: vrrpstate.Master, Priority: 150},
				},
				Judgements: []api.OtherJudgement{{Target: "web 192.0.2.12:80", Ours: api.HealthDown, Theirs: api.HealthUp}},
			},
			{
				Node:    "lvs3",
				Address: "192.0.2.3",
				Age:     api.MillisecondsOf(time.Minute),
				Silent:  true,
				Digest:  "fedcba9876543210",
				Release: "1.2.2",
			},
		},
		Services: []api.ServiceStatus{
			{
				Name:      "web",
				Router:    "edge",
				Protocol:  "tcp",
				Listen:    "192.0.2.100:80",
				Forward:   forwarding.DR,
				Scheduler: "wlc",
				Loaded:    &yes,
				Stats:     &api.Stats{Connections: 123456},
				Pool:      api.PoolStatus{State: api.PoolSorry, Quorum: 3, Up: 2.5, All: 7},
				Sorry: &api.RealStatus{
					Address: netip.MustParseAddrPort("192.0.2.9:80"),
					Health:  api.HealthUnchecked,
					Weight:  &two,
					Active:  3,
				},
				Leaving: []api.LeavingStatus{
					{
						Address:  netip.MustParseAddrPort("192.0.2.19:80"),
						Active:   1,
						Inactive: 20,
						Since:    ago(10 * time.Second),
						Until:    now.Add(time.Minute),
					},
				},
				Real: []api.RealStatus{
					{
						Address:  netip.MustParseAddrPort("192.0.2.11:80"),
						Health:   api.HealthUp,
						Checked:  &recent,
						Weight:   &two,
						Active:   17,
						Inactive: 204,
					},
					{
						Address:     netip.MustParseAddrPort("192.0.2.12:80"),
						Health:      api.HealthDown,
						Checked:     &recent,
						Reason:      "connection refused",
						HealthSince: ago(5 * time.Minute),
					},
					{Address: netip.MustParseAddrPort("192.0.2.13:80"), Health: api.HealthUnknown},
					{Address: netip.MustParseAddrPort("192.0.2.14:80"), Health: api.HealthUnchecked, Weight: &zero},
					{
						Address: netip.MustParseAddrPort("192.0.2.15:80"),
						Health:  api.HealthUp,
						Checked: &recent,
						Stale:   true,
						Weight:  &two,
					},
					{Address: netip.MustParseAddrPort("192.0.2.16:80"), Health: api.HealthUp, Weight: &two, Rising: 100},
					{
						Address: netip.MustParseAddrPort("192.0.2.17:80"),
						Health:  api.HealthUp,
						Weight:  &zero,
						Overrides: []api.Override{
							{What: "weight", Weight: 7, By: "root for alice", At: ago(time.Hour)},
							{What: "drain", By: "bob", At: ago(time.Minute), Until: now.Add(4 * time.Minute), Reason: "new disk"},
						},
					},
					{
						Address: netip.MustParseAddrPort("192.0.2.18:80"),
						Health:  api.HealthUp,
						Overrides: []api.Override{
							{What: "drain", By: "bob", At: ago(time.Hour), Until: ago(time.Minute), Ended: ago(time.Minute), Left: 1},
						},
					},
				},
			},
			{Name: "dns", Protocol: "udp", Listen: "192.0.2.100:53", Forward: forwarding.NAT, Scheduler: "rr", Loaded: &no},
			{Name: "mail", Protocol: "tcp", Listen: "192.0.2.100:25", Forward: forwarding.TUN, Scheduler: "rr"},
		},
		Removed: []api.RemovedStatus{{
			Service: "tcp 192.0.2.100:81",
			Leaving: []api.LeavingStatus{
				{
					Address: netip.MustParseAddrPort("192.0.2.19:81"),
					Active:  2,
					Since:   ago(10 * time.Second),
					Until:   ago(time.Second),
				},
			},
		}},
		Foreign:  []string{"tcp 198.51.100.1:443"},
		Problems: []string{`service "web": 192.0.2.12:80 is down: connection refused`},
		Unknown:  []string{"the IPVS table: timeout"},
	}
}
