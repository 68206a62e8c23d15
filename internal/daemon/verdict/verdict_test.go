package verdict

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/pair"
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

func barred(detail string) hindrance.Hindrance {
	return hindrance.Of(hindrance.Tracker).Described(detail)
}
func host(detail string) hindrance.Hindrance { return hindrance.Of(hindrance.Host).Described(detail) }
func down(servers ...string) hindrance.Hindrance {
	return hindrance.Of(hindrance.ServerDown, servers...)
}

// healthy has the facts on lvs1, the master of a healthy pair.
func healthy() pair.Facts {
	return pair.Facts{
		Now: now, Since: now.Add(-time.Hour), Silence: 3 * time.Second,
		Nodes: []pair.Node{{Name: "lvs1", Here: true}, {Name: "lvs2", Heard: now.Add(-time.Second)}},
		Routers: []pair.Router{
			{
				Name: "edge", Address: "192.0.2.100", Services: []string{"web"}, Trackers: trackers,
				On: []pair.On{{Node: "lvs1", Master: true, Can: true}, {Node: "lvs2", Can: true}},
			},
			{
				Name: "inside", Address: "192.0.2.101",
				On: []pair.On{{Node: "lvs1", Master: true, Can: true}, {Node: "lvs2", Can: true}},
			},
		},
	}
}

func TestVerdict(t *testing.T) {
	for _, test := range []struct {
		name   string
		change func(*pair.Facts)
		state  State
		lines  []string
	}{
		{"all is well", func(*pair.Facts) {}, OK, []string{"OK: lvs1 serves, lvs2 can take over."}},
		{"a replica", func(f *pair.Facts) {
			f.Routers = f.Routers[:1]
			f.Routers[0].On[1] = pair.On{Node: "lvs2", Bar: hindrance.Of(hindrance.NotLeader)}
		}, OK,
			[]string{"OK: lvs1 is the leader and serves; lvs2 follows if it becomes the leader."}},
		{"two leaders", func(f *pair.Facts) {
			f.Routers = f.Routers[:1]
			f.Routers[0].On[1].Leader = true
		}, NotRedundant,
			[]string{"Not redundant: lvs1 serves, but lvs2 also claims to be the leader."}},
		{"no leader", func(f *pair.Facts) {
			f.Routers = []pair.Router{{Address: "192.0.2.100", On: []pair.On{
				{Node: "lvs1", Bar: hindrance.Of(hindrance.NotLeader)},
				{Node: "lvs2", Bar: hindrance.Of(hindrance.NotLeader)},
			}}}
		}, NotServed, []string{"Nobody has 192.0.2.100: lvs1 is not the leader, lvs2 is not the leader."}},
		{"the standby is dead", func(f *pair.Facts) { f.Nodes[1].Heard = now.Add(-40 * time.Second) }, NotRedundant,
			[]string{"Not redundant: lvs1 serves, but lvs2 has been silent for 40 s."}},
		{"the standby was never heard", func(f *pair.Facts) { f.Nodes[1].Heard = time.Time{} }, Unknown,
			[]string{"Unknown whether another node can take over: lvs1 serves, but lvs2 has not been heard since this node started 1 h ago: it does not run haldir, or UDP port 9513 is filtered."}},
		{"haldir has just begun", func(f *pair.Facts) {
			f.Nodes[1].Heard = time.Time{}
			f.Since = now.Add(-time.Second)
		}, Unknown,
			[]string{"Unknown whether another node can take over: lvs1 serves, but lvs2 has not been heard yet."}},
		{"the standby is in maintenance", func(f *pair.Facts) {
			f.Nodes[1].Maintenance = true
			f.Nodes[1].Reason = "new kernel"
		}, NotRedundant,
			[]string{"Not redundant: lvs1 serves, but lvs2 is in maintenance (new kernel)."}},
		{"another configuration", func(f *pair.Facts) { f.Nodes[1].OtherConfig = true }, Differs,
			[]string{"Redundant with a difference: lvs1 serves, lvs2 can take over, but has a different configuration."}},
		{"the master has a different configuration than this node", func(f *pair.Facts) {
			f.Nodes[0].Here = false
			f.Nodes[1].Here = true
			f.Nodes[0].Heard = now
			f.Nodes[0].OtherConfig = true
		}, Differs,
			[]string{"Redundant with a difference: lvs1 serves, lvs2 can take over, but lvs1 has a different configuration."}},
		{"the standby would lack an address", func(f *pair.Facts) {
			f.Nodes[1].OtherConfig = true
			f.Routers[1].On[1].Gap = hindrance.Of(hindrance.Address, "192.0.2.103").Described("is not configured")
		}, NotRedundant, []string{
			"Not redundant (inside): lvs1 serves, but 192.0.2.103 is not configured on lvs2.",
			"Redundant with a difference (edge): lvs1 serves, lvs2 can take over, but has a different configuration.",
		}},
		{"the master lacks an address", func(f *pair.Facts) {
			f.Routers[1].On[0].Gap = hindrance.Of(hindrance.Address, "192.0.2.103").Described("is missing")
		}, NotServed, []string{"Nobody has 192.0.2.103: it is missing on lvs1."}},
		{"the master cannot have an address", func(f *pair.Facts) {
			f.Routers[1].On[0].Lack = host("eth1 does not exist")
			f.Routers[1].On[0].Without = netip.MustParseAddr("192.0.2.103")
		}, NotServed, []string{"Nobody has 192.0.2.103: eth1 does not exist on lvs1."}},
		{"the master cannot load a service", func(f *pair.Facts) {
			f.Routers[1].On[0].Lack = host("ip_vs_mh is missing")
		}, NotServed, []string{"Not served: lvs1 has 192.0.2.101, but ip_vs_mh is missing there."}},
		{"the standby could not have an address", func(f *pair.Facts) {
			f.Routers[1].On[1].Lack = host("eth1 does not exist")
			f.Routers[1].On[1].Without = netip.MustParseAddr("192.0.2.103")
		}, NotRedundant, []string{
			"Not redundant (inside): lvs1 serves, but eth1 does not exist on lvs2.",
			"OK (edge): lvs1 serves, lvs2 can take over.",
		}},
		{"the server of the master is down", func(f *pair.Facts) {
			for i := range f.Routers {
				f.Routers[i].On[0].Lack = down("process haproxy")
			}
		}, NotServed, []string{"Not served: lvs1 has 192.0.2.100 and 192.0.2.101, but process haproxy is down there."}},
		{"the server of the standby is down", func(f *pair.Facts) {
			f.Routers[1].On[1].Lack = down("process haproxy")
		}, NotRedundant, []string{
			"Not redundant (inside): lvs1 serves, but process haproxy is down on lvs2.",
			"OK (edge): lvs1 serves, lvs2 can take over.",
		}},
		{"nothing shows whether the servers answer", func(f *pair.Facts) {
			f.Routers = f.Routers[:1]
			f.Routers[0].Unwatched = true
		}, OK, []string{"OK: lvs1 has the address, lvs2 can take over."}},
		{"the standby has just started", func(f *pair.Facts) {
			f.Routers = f.Routers[:1]
			f.Routers[0].On[1].Bar = hindrance.Of(hindrance.Starting)
		}, NotRedundant,
			[]string{"Not redundant: lvs1 serves, but lvs2 is still starting."}},
		{"haldir is stopped on the standby", func(f *pair.Facts) { f.Nodes[1].Stopped = true }, NotRedundant,
			[]string{"Not redundant: lvs1 serves, but haldir was stopped on lvs2 1 s ago."}},
		{"the previous master is silent", func(f *pair.Facts) {
			f.Routers = f.Routers[:1]
			f.Routers[0].On[1] = pair.On{Node: "lvs2", Silent: now.Add(-400 * time.Millisecond)}
		}, NotRedundant,
			[]string{"Not redundant: lvs1 serves, but lvs2 has been silent for 400 ms."}},
		{"one router cannot move", func(f *pair.Facts) {
			f.Routers[1].On[1].Bar = barred("tracker uplink is down")
		}, NotRedundant, []string{
			"Not redundant (inside): lvs1 serves, but tracker uplink is down on lvs2.",
			"OK (edge): lvs1 serves, lvs2 can take over.",
		}},
		{"each serves something", func(f *pair.Facts) {
			f.Routers[1].On[0].Master = false
			f.Routers[1].On[1].Master = true
		}, OK,
			[]string{"OK (edge): lvs1 serves, lvs2 can take over.", "OK (inside): lvs2 serves, lvs1 can take over."}},
		{"the firewall of the standby drops adverts", func(f *pair.Facts) { f.Nodes[1].DropsReceived = true }, Differs,
			[]string{"Redundant with a difference: lvs1 serves, lvs2 can take over, but the firewall of lvs2 drops VRRP adverts (IP protocol 112)."}},
		{"both firewalls drop adverts", func(f *pair.Facts) {
			f.Nodes[0].DropsReceived = true
			f.Nodes[1].DropsReceived = true
		}, Differs,
			[]string{"Redundant with a difference: lvs1 serves, lvs2 can take over, but the firewalls of lvs1 and lvs2 drop VRRP adverts (IP protocol 112)."}},
		{"the firewall of a silent standby", func(f *pair.Facts) {
			f.Nodes[1].DropsReceived = true
			f.Nodes[1].Heard = now.Add(-40 * time.Second)
		}, NotRedundant, []string{"Not redundant: lvs1 serves, but lvs2 has been silent for 40 s."}},
		{"a silent standby in maintenance", func(f *pair.Facts) {
			f.Nodes[1].Maintenance = true
			f.Nodes[1].Reason = "patches"
			f.Nodes[1].Heard = now.Add(-40 * time.Second)
		}, NotRedundant,
			[]string{"Not redundant: lvs1 serves, but lvs2 is in maintenance (patches), and has been silent for 40 s."}},
		{"a firewall has caused a second master", func(f *pair.Facts) {
			f.Nodes[0].DropsSent = true
			f.Routers[0].On[1].Master = true
			f.Routers[1].On[1].Master = true
		}, TwoMasters,
			[]string{"Two masters: lvs1 and lvs2 are master, and the firewall of lvs1 drops sent VRRP adverts (IP protocol 112)."}},
		{"two masters", func(f *pair.Facts) { f.Routers[0].On[1].Master = true }, TwoMasters,
			[]string{"Two masters (edge): lvs1 and lvs2 are master.", "OK (inside): lvs1 serves, lvs2 can take over."}},
		{"a printer has an address", func(f *pair.Facts) { f.Routers[1].Station = "02:00:00:00:00:07" }, TwoMasters,
			[]string{
				"Another host has 192.0.2.101: clients may reach the MAC address 02:00:00:00:00:07 instead of lvs1.",
				"OK (edge): lvs1 serves, lvs2 can take over.",
			}},
		{"nobody", func(f *pair.Facts) {
			f.Nodes[0].Maintenance = true
			for i := range f.Routers {
				f.Routers[i].On[0].Master = false
				f.Routers[i].On[1].Bar = barred("tracker uplink is down")
			}
		}, NotServed,
			[]string{"Nobody has 192.0.2.100 and 192.0.2.101: lvs1 is in maintenance, tracker uplink is down on lvs2."}},
		{"this node hears no other node", func(f *pair.Facts) {
			f.Nodes[1].Heard = now.Add(-time.Minute)
			for i := range f.Routers {
				f.Routers[i].On[0] = pair.On{Node: "lvs1", Bar: barred("link down"), Deaf: true}
			}
		}, CutOff, []string{"Cut off: link down on lvs1, which cannot tell whether another node serves."}},
		{"this node hears over another link that no node serves", func(f *pair.Facts) {
			for i := range f.Routers {
				f.Routers[i].On[0] = pair.On{Node: "lvs1", Bar: barred("link down"), Deaf: true}
				f.Routers[i].On[1].Bar = barred("tracker uplink is down")
			}
		}, NotServed, []string{"Nobody has 192.0.2.100 and 192.0.2.101: link down on lvs1, tracker uplink is down on lvs2."}},
		{"no real servers on either", func(f *pair.Facts) {
			f.Nodes[0].Unserved = []string{"web"}
			f.Nodes[1].Unserved = []string{"web"}
		}, NotServed, []string{"Not served: too few real servers of web answer clients."}},
		{"no real servers on the standby", func(f *pair.Facts) { f.Nodes[1].Unserved = []string{"web"} }, NotRedundant,
			[]string{
				"Not redundant (edge): lvs1 serves, but lvs2 reaches too few real servers of web.",
				"OK (inside): lvs1 serves, lvs2 can take over.",
			}},
		{"clients fail", func(f *pair.Facts) { f.Routers[0].On[0].Outage = "connections to web do not complete" }, NotServed,
			[]string{"Not served: lvs1 has 192.0.2.100, but connections to web do not complete there."}},
		{"one network is lost", func(f *pair.Facts) {
			f.Routers = f.Routers[:1]
			f.Routers[0].Lost = "eth1"
			f.Routers[0].Apart = "lvs1 and lvs2"
		}, NotRedundant,
			[]string{"Not redundant: lvs1 has the address, but lvs1 and lvs2 no longer hear each other on eth1."}},
		{"a real server answers ARP", func(f *pair.Facts) {
			f.Routers = f.Routers[:1]
			f.Routers[0].Server = "192.0.2.11"
		}, TwoMasters,
			[]string{"Another host has 192.0.2.100: real server 192.0.2.11 answers for it, so clients may bypass lvs1."}},
		{"a node alone", func(f *pair.Facts) {
			f.Routers = f.Routers[:1]
			f.Routers[0].On = f.Routers[0].On[:1]
		}, OK, []string{"OK: lvs1 serves; no other node is configured."}},
		{"the best of several counts", func(f *pair.Facts) {
			f.Nodes = append(f.Nodes, pair.Node{Name: "lvs3", Heard: now.Add(-time.Hour)})
			for i := range f.Routers {
				f.Routers[i].On = append(f.Routers[i].On, pair.On{Node: "lvs3", Can: true})
			}
		}, OK, []string{"OK: lvs1 serves, lvs2 can take over."}},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := healthy()
			test.change(&f)
			v := Judge(f)
			rightText := slices.Equal(v.Lines, test.lines) && v.Text == test.lines[0]
			outage := v.State == NotServed || v.State == CutOff
			if v.State != test.state || !rightText || v.Served == outage {
				t.Errorf("%+v\nwant %s, %q", v, test.state, test.lines)
			}
		})
	}
}

func TestManyRoutersAreOneLine(t *testing.T) {
	f := healthy()
	for range 60 {
		f.Routers = append(f.Routers, f.Routers[0])
	}
	f.Nodes[1].Heard = now.Add(-3 * time.Hour)
	if v := Judge(f); len(v.Lines) != 1 || v.Text != "Not redundant: lvs1 serves, but lvs2 has been silent for 3 h." {
		t.Errorf("%+v", v)
	}
}
