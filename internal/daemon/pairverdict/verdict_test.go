package pairverdict

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

var now = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

var trackers = []config.Tracker{
	{Kind: config.TrackProcess, Subject: "haproxy"},
	{Kind: config.TrackFile, Subject: "/etc/haldir/drain"},
	{Kind: config.TrackCheck, Subject: "tcp 127.0.0.1:80", Check: &config.Check{Type: "tcp", Port: 80}},
	{Kind: config.TrackCheck, Subject: "http [::1]:8080/health", Check: &config.Check{Type: "http", Port: 8080}},
	{Kind: config.TrackCheck, Subject: "http 127.0.0.1:8008/primary", Check: &config.Check{Type: "http", Port: 8008}},
}

func ineligibleByTracker(detail string) hindrance.Hindrance {
	return hindrance.Of(hindrance.Tracker).Described(detail)
}

func hostFault(detail string) hindrance.Hindrance {
	return hindrance.Of(hindrance.Host).Described(detail)
}

func serversDown(servers ...string) hindrance.Hindrance {
	return hindrance.Of(hindrance.ServerDown, servers...)
}

// healthyFacts returns the facts on lvs1, the master of a healthy pair.
func healthyFacts() eligibility.Facts {
	return eligibility.Facts{
		Now:     now,
		Since:   now.Add(-time.Hour),
		Silence: 3 * time.Second,
		Nodes:   []eligibility.Node{{Name: "lvs1", Here: true}, {Name: "lvs2", LastMessage: now.Add(-time.Second)}},
		Routers: []eligibility.Router{
			{
				Name:     "edge",
				Address:  "192.0.2.100",
				Services: []string{"web"},
				Trackers: trackers,
				Members:  []eligibility.Member{{Node: "lvs1", Master: true, CanTakeOver: true}, {Node: "lvs2", CanTakeOver: true}},
			},
			{
				Name:    "inside",
				Address: "192.0.2.101",
				Members: []eligibility.Member{{Node: "lvs1", Master: true, CanTakeOver: true}, {Node: "lvs2", CanTakeOver: true}},
			},
		},
	}
}

func TestVerdict(t *testing.T) {
	tests := []struct {
		name   string
		change func(*eligibility.Facts)
		state  api.PairState
		lines  []string
	}{
		{
			name:   "all is well",
			change: func(*eligibility.Facts) {},
			state:  api.PairOK,
			lines:  []string{"OK: lvs1 serves, lvs2 can take over."},
		},
		{
			name: "a replica",
			change: func(f *eligibility.Facts) {
				f.Routers = f.Routers[:1]
				f.Routers[0].Members[1] = eligibility.Member{Node: "lvs2", Ineligible: hindrance.Of(hindrance.NotLeader)}
			},
			state: api.PairOK,
			lines: []string{"OK: lvs1 is the leader and serves; lvs2 follows if it becomes the leader."},
		},
		{
			name: "two leaders",
			change: func(f *eligibility.Facts) {
				f.Routers = f.Routers[:1]
				f.Routers[0].Members[1].Leader = true
			},
			state: api.PairNotRedundant,
			lines: []string{"Not redundant: lvs1 serves, but lvs2 also claims to be the leader."},
		},
		{
			name: "a new leader before its election",
			change: func(f *eligibility.Facts) {
				f.Routers = f.Routers[:1]
				f.Routers[0].Members[0] = eligibility.Member{Node: "lvs1", Ineligible: hindrance.Of(hindrance.NotLeader)}
				f.Routers[0].Members[1].Leader = true
			},
			state: api.PairNotServed,
			lines: []string{"Not served: no node holds 192.0.2.100: " +
				"lvs1 is not the leader, lvs2 is waiting to take over as the leader."},
		},
		{
			name: "no leader",
			change: func(f *eligibility.Facts) {
				f.Routers = []eligibility.Router{{
					Address: "192.0.2.100",
					Members: []eligibility.Member{
						{Node: "lvs1", Ineligible: hindrance.Of(hindrance.NotLeader)},
						{Node: "lvs2", Ineligible: hindrance.Of(hindrance.NotLeader)},
					},
				}}
			},
			state: api.PairNotServed,
			lines: []string{"Not served: no node holds 192.0.2.100: lvs1 is not the leader, lvs2 is not the leader."},
		},
		{
			name:   "the standby is dead",
			change: func(f *eligibility.Facts) { f.Nodes[1].LastMessage = now.Add(-40 * time.Second) },
			state:  api.PairNotRedundant,
			lines:  []string{"Not redundant: lvs1 serves, but lvs2 has been silent for 40 s."},
		},
		{
			name:   "the standby was never heard",
			change: func(f *eligibility.Facts) { f.Nodes[1].LastMessage = time.Time{} },
			state:  api.PairUnknown,
			lines: []string{"Unknown whether another node can take over: lvs1 serves, " +
				"but lvs2 has not been heard from since this node started 1 h ago: " +
				"haldir isn't running there, or UDP port 9513 is blocked."},
		},
		{
			name: "haldir has just begun",
			change: func(f *eligibility.Facts) {
				f.Nodes[1].LastMessage = time.Time{}
				f.Since = now.Add(-time.Second)
			},
			state: api.PairUnknown,
			lines: []string{"Unknown whether another node can take over: lvs1 serves, " +
				"but lvs2 has not been heard from yet."},
		},
		{
			name: "the standby is in maintenance",
			change: func(f *eligibility.Facts) {
				f.Nodes[1].Maintenance = true
				f.Nodes[1].Reason = "new kernel"
			},
			state: api.PairNotRedundant,
			lines: []string{"Not redundant: lvs1 serves, but lvs2 is in maintenance (new kernel)."},
		},
		{
			name:   "another configuration",
			change: func(f *eligibility.Facts) { f.Nodes[1].OtherConfig = true },
			state:  api.PairDiffers,
			lines:  []string{"Redundant with a difference: lvs1 serves, lvs2 can take over, but has a different configuration."},
		},
		{
			name: "the master has a different configuration than this node",
			change: func(f *eligibility.Facts) {
				f.Nodes[0].Here = false
				f.Nodes[1].Here = true
				f.Nodes[0].LastMessage = now
				f.Nodes[0].OtherConfig = true
			},
			state: api.PairDiffers,
			lines: []string{"Redundant with a difference: lvs1 serves, lvs2 can take over, " +
				"but lvs1 has a different configuration."},
		},
		{
			name: "the standby would lack an address",
			change: func(f *eligibility.Facts) {
				f.Nodes[1].OtherConfig = true
				address := hindrance.Of(hindrance.Address, "192.0.2.103")
				f.Routers[1].Members[1].MissingAddress = address.Described("is not configured")
			},
			state: api.PairNotRedundant,
			lines: []string{
				"Not redundant (inside): lvs1 serves, but 192.0.2.103 is not configured on lvs2.",
				"Redundant with a difference (edge): lvs1 serves, lvs2 can take over, but has a different configuration.",
			},
		},
		{
			name: "the master lacks an address",
			change: func(f *eligibility.Facts) {
				f.Routers[1].Members[0].MissingAddress = hindrance.Of(hindrance.Address, "192.0.2.103").Described("is missing")
			},
			state: api.PairNotServed,
			lines: []string{"Not served: no node holds 192.0.2.103: it is missing on lvs1."},
		},
		{
			name: "the master cannot have an address",
			change: func(f *eligibility.Facts) {
				f.Routers[1].Members[0].Lack = hostFault("eth1 does not exist")
				f.Routers[1].Members[0].LackedAddress = netip.MustParseAddr("192.0.2.103")
			},
			state: api.PairNotServed,
			lines: []string{"Not served: no node holds 192.0.2.103: eth1 does not exist on lvs1."},
		},
		{
			name: "the master cannot load a service",
			change: func(f *eligibility.Facts) {
				f.Routers[1].Members[0].Lack = hostFault("ip_vs_mh is missing")
			},
			state: api.PairNotServed,
			lines: []string{"Not served: lvs1 holds 192.0.2.101, but ip_vs_mh is missing there."},
		},
		{
			name: "the standby could not have an address",
			change: func(f *eligibility.Facts) {
				f.Routers[1].Members[1].Lack = hostFault("eth1 does not exist")
				f.Routers[1].Members[1].LackedAddress = netip.MustParseAddr("192.0.2.103")
			},
			state: api.PairNotRedundant,
			lines: []string{
				"Not redundant (inside): lvs1 serves, but eth1 does not exist on lvs2.",
				"OK (edge): lvs1 serves, lvs2 can take over.",
			},
		},
		{
			name: "the server of the master is down",
			change: func(f *eligibility.Facts) {
				for i := range f.Routers {
					f.Routers[i].Members[0].Lack = serversDown("process haproxy")
				}
			},
			state: api.PairNotServed,
			lines: []string{"Not served: lvs1 holds 192.0.2.100 and 192.0.2.101, but process haproxy is down there."},
		},
		{
			name: "the server of the standby is down",
			change: func(f *eligibility.Facts) {
				f.Routers[1].Members[1].Lack = serversDown("process haproxy")
			},
			state: api.PairNotRedundant,
			lines: []string{
				"Not redundant (inside): lvs1 serves, but process haproxy is down on lvs2.",
				"OK (edge): lvs1 serves, lvs2 can take over.",
			},
		},
		{
			name: "nothing shows whether the servers answer",
			change: func(f *eligibility.Facts) {
				f.Routers = f.Routers[:1]
				f.Routers[0].Unverified = true
			},
			state: api.PairOK,
			lines: []string{"OK: lvs1 holds the VIP, lvs2 can take over."},
		},
		{
			name: "the standby has just started",
			change: func(f *eligibility.Facts) {
				f.Routers = f.Routers[:1]
				f.Routers[0].Members[1].Ineligible = hindrance.Of(hindrance.Starting)
			},
			state: api.PairNotRedundant,
			lines: []string{"Not redundant: lvs1 serves, but lvs2 is still starting."},
		},
		{
			name:   "haldir is stopped on the standby",
			change: func(f *eligibility.Facts) { f.Nodes[1].Stopped = true },
			state:  api.PairNotRedundant,
			lines:  []string{"Not redundant: lvs1 serves, but haldir was stopped on lvs2 1 s ago."},
		},
		{
			name: "the previous master is silent",
			change: func(f *eligibility.Facts) {
				f.Routers = f.Routers[:1]
				f.Routers[0].Members[1] = eligibility.Member{
					Node: "lvs2", SilentSince: now.Add(-400 * time.Millisecond),
				}
			},
			state: api.PairNotRedundant,
			lines: []string{"Not redundant: lvs1 serves, but lvs2 has been silent for 400 ms."},
		},
		{
			name: "one router cannot move",
			change: func(f *eligibility.Facts) {
				f.Routers[1].Members[1].Ineligible = ineligibleByTracker("tracker uplink is down")
			},
			state: api.PairNotRedundant,
			lines: []string{
				"Not redundant (inside): lvs1 serves, but tracker uplink is down on lvs2.",
				"OK (edge): lvs1 serves, lvs2 can take over.",
			},
		},
		{
			name: "each serves something",
			change: func(f *eligibility.Facts) {
				f.Routers[1].Members[0].Master = false
				f.Routers[1].Members[1].Master = true
			},
			state: api.PairOK,
			lines: []string{"OK (edge): lvs1 serves, lvs2 can take over.", "OK (inside): lvs2 serves, lvs1 can take over."},
		},
		{
			name:   "the firewall of the standby drops adverts",
			change: func(f *eligibility.Facts) { f.Nodes[1].DropsReceived = true },
			state:  api.PairDiffers,
			lines: []string{"Redundant with a difference: lvs1 serves, lvs2 can take over, " +
				"but the firewall on lvs2 drops VRRP adverts (IP protocol 112)."},
		},
		{
			name: "both firewalls drop adverts",
			change: func(f *eligibility.Facts) {
				f.Nodes[0].DropsReceived = true
				f.Nodes[1].DropsReceived = true
			},
			state: api.PairDiffers,
			lines: []string{"Redundant with a difference: lvs1 serves, lvs2 can take over, " +
				"but the firewalls on lvs1 and lvs2 drop VRRP adverts (IP protocol 112)."},
		},
		{
			name: "the firewall of a silent standby",
			change: func(f *eligibility.Facts) {
				f.Nodes[1].DropsReceived = true
				f.Nodes[1].LastMessage = now.Add(-40 * time.Second)
			},
			state: api.PairNotRedundant,
			lines: []string{"Not redundant: lvs1 serves, but lvs2 has been silent for 40 s."},
		},
		{
			name: "a silent standby in maintenance",
			change: func(f *eligibility.Facts) {
				f.Nodes[1].Maintenance = true
				f.Nodes[1].Reason = "patches"
				f.Nodes[1].LastMessage = now.Add(-40 * time.Second)
			},
			state: api.PairNotRedundant,
			lines: []string{"Not redundant: lvs1 serves, but lvs2 is in maintenance (patches), and has been silent for 40 s."},
		},
		{
			name: "a firewall has caused a second master",
			change: func(f *eligibility.Facts) {
				f.Nodes[0].DropsSent = true
				f.Routers[0].Members[1].Master = true
				f.Routers[1].Members[1].Master = true
			},
			state: api.PairTwoMasters,
			lines: []string{"Two masters: lvs1 and lvs2 are master, " +
				"and the firewall on lvs1 drops outgoing VRRP adverts (IP protocol 112)."},
		},
		{
			name:   "two masters",
			change: func(f *eligibility.Facts) { f.Routers[0].Members[1].Master = true },
			state:  api.PairTwoMasters,
			lines:  []string{"Two masters (edge): lvs1 and lvs2 are master.", "OK (inside): lvs1 serves, lvs2 can take over."},
		},
		{
			name:   "a printer has an address",
			change: func(f *eligibility.Facts) { f.Routers[1].ConflictMAC = "02:00:00:00:00:07" },
			state:  api.PairTwoMasters,
			lines: []string{
				"Another host has 192.0.2.101: clients may reach the MAC address 02:00:00:00:00:07 instead of lvs1.",
				"OK (edge): lvs1 serves, lvs2 can take over.",
			},
		},
		{
			name: "nobody",
			change: func(f *eligibility.Facts) {
				f.Nodes[0].Maintenance = true
				for i := range f.Routers {
					f.Routers[i].Members[0].Master = false
					f.Routers[i].Members[1].Ineligible = ineligibleByTracker("tracker uplink is down")
				}
			},
			state: api.PairNotServed,
			lines: []string{"Not served: no node holds 192.0.2.100 and 192.0.2.101: lvs1 is in maintenance, " +
				"tracker uplink is down on lvs2."},
		},
		{
			name: "this node hears no other node",
			change: func(f *eligibility.Facts) {
				f.Nodes[1].LastMessage = now.Add(-time.Minute)
				for i := range f.Routers {
					linkDown := ineligibleByTracker("link down")
					f.Routers[i].Members[0] = eligibility.Member{Node: "lvs1", Ineligible: linkDown, NoAdverts: true}
				}
			},
			state: api.PairCutOff,
			lines: []string{"Cut off: link down on lvs1, which cannot tell whether another node serves."},
		},
		{
			name: "this node hears over another link that no node serves",
			change: func(f *eligibility.Facts) {
				for i := range f.Routers {
					linkDown := ineligibleByTracker("link down")
					f.Routers[i].Members[0] = eligibility.Member{Node: "lvs1", Ineligible: linkDown, NoAdverts: true}
					f.Routers[i].Members[1].Ineligible = ineligibleByTracker("tracker uplink is down")
				}
			},
			state: api.PairNotServed,
			lines: []string{"Not served: no node holds 192.0.2.100 and 192.0.2.101: link down on lvs1, " +
				"tracker uplink is down on lvs2."},
		},
		{
			name: "no real servers on either",
			change: func(f *eligibility.Facts) {
				f.Nodes[0].Unserved = []string{"web"}
				f.Nodes[1].Unserved = []string{"web"}
			},
			state: api.PairNotServed,
			lines: []string{"Not served: too few real servers of web answer clients."},
		},
		{
			name:   "no real servers on the standby",
			change: func(f *eligibility.Facts) { f.Nodes[1].Unserved = []string{"web"} },
			state:  api.PairNotRedundant,
			lines: []string{
				"Not redundant (edge): lvs1 serves, but lvs2 reaches too few real servers of web.",
				"OK (inside): lvs1 serves, lvs2 can take over.",
			},
		},
		{
			name:   "clients fail",
			change: func(f *eligibility.Facts) { f.Routers[0].Members[0].Outage = "connections to web do not complete" },
			state:  api.PairNotServed,
			lines:  []string{"Not served: lvs1 holds 192.0.2.100, but connections to web do not complete there."},
		},
		{
			name: "one network is lost",
			change: func(f *eligibility.Facts) {
				f.Routers = f.Routers[:1]
				f.Routers[0].LostInterface = "eth1"
				f.Routers[0].LostBetween = "lvs1 and lvs2"
			},
			state: api.PairNotRedundant,
			lines: []string{"Not redundant: lvs1 holds the VIP, but lvs1 and lvs2 no longer hear each other on eth1."},
		},
		{
			name: "a real server answers ARP",
			change: func(f *eligibility.Facts) {
				f.Routers = f.Routers[:1]
				f.Routers[0].ConflictServer = "192.0.2.11"
			},
			state: api.PairTwoMasters,
			lines: []string{"Another host has 192.0.2.100: real server 192.0.2.11 answers for it, so clients may bypass lvs1."},
		},
		{
			name: "a node alone",
			change: func(f *eligibility.Facts) {
				f.Routers = f.Routers[:1]
				f.Routers[0].Members = f.Routers[0].Members[:1]
			},
			state: api.PairOK,
			lines: []string{"OK: lvs1 serves; no other node is configured."},
		},
		{
			name: "the best of several counts",
			change: func(f *eligibility.Facts) {
				f.Nodes = append(f.Nodes, eligibility.Node{Name: "lvs3", LastMessage: now.Add(-time.Hour)})
				for i := range f.Routers {
					f.Routers[i].Members = append(f.Routers[i].Members, eligibility.Member{Node: "lvs3", CanTakeOver: true})
				}
			},
			state: api.PairOK,
			lines: []string{"OK: lvs1 serves, lvs2 can take over."},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f := healthyFacts()
			test.change(&f)
			v := Judge(f)
			if v.State != test.state {
				t.Errorf("state %s, want %s", v.State, test.state)
			}
			if !slices.Equal(v.Lines, test.lines) {
				t.Errorf("lines %q, want %q", v.Lines, test.lines)
			}
			if v.Text != test.lines[0] {
				t.Errorf("text %q, want the first line", v.Text)
			}
			for _, p := range append(Parts(f, v), Part{Name: "the pair", State: v.State, Cause: v.Cause}) {
				if ok := p.State == api.PairOK; ok != (p.Cause.Name == "") || ok != (p.Cause.Node == "") {
					t.Errorf("%s is %s, and has the cause %+v", p.Name, p.State, p.Cause)
				}
			}
			wantServed := v.State != api.PairNotServed && v.State != api.PairCutOff
			if v.Served != wantServed {
				t.Errorf("served is %v in state %s", v.Served, v.State)
			}
		})
	}
}

func TestManyRoutersAreOneLine(t *testing.T) {
	f := healthyFacts()
	for range 60 {
		f.Routers = append(f.Routers, f.Routers[0])
	}
	f.Nodes[1].LastMessage = now.Add(-3 * time.Hour)
	v := Judge(f)
	if len(v.Lines) != 1 || v.Text != "Not redundant: lvs1 serves, but lvs2 has been silent for 3 h." {
		t.Errorf("%+v", v)
	}
}
