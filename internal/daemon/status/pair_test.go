package status

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/verdict"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

// A station that answers ARP requests for the addresses of the master draws its clients away, even without VRRP.
func TestVerdictIncludesSecondMasterWithoutAdverts(t *testing.T) {
	now := time.Now()
	pair := Pair{
		Now: now, Since: now.Add(-time.Hour), Config: configtest.Pair("lvs1"),
		Roles:        map[string]desired.Role{"edge": {State: vrrp.Master, Since: now.Add(-time.Hour)}},
		OtherMasters: map[string]OtherMaster{"edge": {Since: now, Seen: now, With: "02:00:00:00:00:07", Evidence: "arp"}},
	}
	got := verdict.Judge(pair.Facts())
	if got.State != verdict.TwoMasters || !strings.Contains(got.Text, "02:00:00:00:00:07") {
		t.Errorf("%s: %s", got.State, got.Text)
	}
	// If the MAC address belongs to a director, the verdict names that director.
	director := netip.MustParseAddr("192.0.2.2")
	pair.Peers = []peer.Peer{{Message: peer.Message{Node: "lvs2"}, From: director, Last: now.Add(-time.Minute)}}
	pair.OtherMasters["edge"] = OtherMaster{Since: now, Seen: now, With: "02:00:00:00:00:07", Evidence: "arp", Director: director}
	got = verdict.Judge(pair.Facts())
	if want := "Two masters: lvs1 and lvs2 are master."; got.Text != want || !strings.HasPrefix(got.Remedy, "start haldir on lvs2, or run haldir cleanup there") {
		t.Errorf("%q, want %q; remedy %q", got.Text, want, got.Remedy)
	}
	delete(pair.OtherMasters, "edge")
	if got := verdict.Judge(pair.Facts()); got.State == verdict.TwoMasters {
		t.Errorf("without a peer: %s", got.Text)
	}
}

// A printer has an address of the master. While all directors report their roles, it cannot be one of them.
func TestVerdictNamesAForeignDevice(t *testing.T) {
	now := time.Now()
	second := netip.MustParseAddr("192.0.2.101")
	for _, test := range []struct {
		name       string
		mac        string
		since      time.Duration
		silent     time.Duration // of lvs2
		priorities config.Priorities
		want       string
	}{
		{"a printer", "02:00:00:00:00:07", time.Minute, 0, config.Priorities{}, "Another host has 192.0.2.101: clients may reach the MAC address 02:00:00:00:00:07 instead of lvs1."},
		{"without names", "02:00:00:00:00:07", time.Minute, 0, config.Priorities{All: 100}, "Another host has 192.0.2.101: clients may reach the MAC address 02:00:00:00:00:07 instead of lvs1."},
		{"lvs2 may be about to report it", "02:00:00:00:00:07", time.Second, 0, config.Priorities{}, "Two masters: lvs1 and the host 02:00:00:00:00:07 are master."},
		{"perhaps lvs2", "02:00:00:00:00:07", time.Minute, time.Minute, config.Priorities{}, "Two masters: lvs1 and the host 02:00:00:00:00:07 are master."},
		{"perhaps an unnamed node", "02:00:00:00:00:07", time.Minute, time.Minute, config.Priorities{All: 100}, "Two masters: lvs1 and the host 02:00:00:00:00:07 are master."},
		{"a virtual MAC address", "00:00:5e:00:01:33", time.Minute, 0, config.Priorities{}, "Two masters: lvs1 and the host 00:00:5e:00:01:33 are master."},
	} {
		c := configtest.Pair("lvs1")
		if test.priorities.All != 0 {
			c.VRRP[0].Priorities = test.priorities
		}
		pair := Pair{
			Now: now, Since: now.Add(-time.Hour), Config: c,
			Roles:        map[string]desired.Role{"edge": {State: vrrp.Master, Since: now.Add(-time.Hour)}},
			OtherMasters: map[string]OtherMaster{"edge": {Since: now.Add(-test.since), Seen: now, With: test.mac, Evidence: "arp", Address: second}},
			Peers: []peer.Peer{{Last: now.Add(-test.silent), Message: peer.Message{
				Node: "lvs2", Config: c.Digest(), Routers: []peer.Router{{Name: "edge", State: vrrp.Backup.String()}},
			}}},
		}
		got := verdict.Judge(pair.Facts())
		if got.State != verdict.TwoMasters || got.Text != test.want {
			t.Errorf("%s: %s, %q, want %q", test.name, got.State, got.Text, test.want)
		}
		if strings.HasPrefix(test.want, "Another") != strings.Contains(got.Remedy, "haldir arp 192.0.2.101") {
			t.Errorf("%s: remedy %q", test.name, got.Remedy)
		}
	}
}

// lvs3 has a new configuration that names it, and serves. lvs1 is silent.
func TestVerdictNamesAMasterThatOnlyOthersConfigure(t *testing.T) {
	now := time.Now()
	from := netip.MustParseAddr("192.0.2.3")
	pair := Pair{
		Now: now, Since: now.Add(-time.Hour), Config: configtest.Pair("lvs2"), Masters: []netip.Addr{from},
		Roles: map[string]desired.Role{"edge": {State: vrrp.Backup, Master: from, Since: now.Add(-time.Hour)}},
		Peers: []peer.Peer{
			{Last: now.Add(-time.Minute), From: netip.MustParseAddr("192.0.2.1"), Message: peer.Message{Node: "lvs1", Run: "1"}},
			{Last: now, From: from, Message: peer.Message{Node: "lvs3", Run: "3", Routers: []peer.Router{{Name: "edge", State: vrrp.Master.String()}}}},
		},
	}
	if got := verdict.Judge(pair.Facts()); !slices.Equal(got.By, []string{"lvs3"}) || got.Text != "OK: lvs3 has the address, lvs2 can take over." {
		t.Errorf("%q by %q, want lvs3", got.Text, got.By)
	}
}

// A missing interface is no broken cable.
func TestVerdictNamesMissingInterface(t *testing.T) {
	now := time.Now()
	pair := Pair{
		Now: now, Since: now.Add(-time.Hour), Config: configtest.Pair("lvs1"), Interfaces: []string{"ens18"},
		Roles: map[string]desired.Role{"edge": {State: vrrp.Init, Reason: vrrp.ReasonLinkDown}},
	}
	got := verdict.Judge(pair.Facts())
	if want := "Cut off: " + pair.Config.VRRP[0].Interface + " does not exist on lvs1,"; !strings.HasPrefix(got.Text, want) || !strings.Contains(got.Remedy, "it has ens18") {
		t.Errorf("%q, want %q; remedy %q", got.Text, want, got.Remedy)
	}
}

// Both nodes report the same verdict if a host lacks something. A message without the field Lacks leaves
// that unknown.
func TestVerdictIncludesWhatAHostLacks(t *testing.T) {
	now := time.Now()
	vip := netip.MustParseAddr("192.0.2.100")
	lack := track.Lack{What: "eth1 does not exist", Address: vip}
	for _, test := range []struct {
		name         string
		here         track.Lack  // lvs1, the master
		there        peer.Router // lvs2
		want         string
		wantObstacle string
	}{
		{"nothing", track.Lack{}, peer.Router{Lacks: peer.Nothing}, "OK: lvs1 has the address, lvs2 can take over.", ""},
		{"unknown", track.Lack{}, peer.Router{}, "OK: lvs1 has the address, lvs2 can take over.", ""},
		{"the standby", track.Lack{}, peer.Router{Lacks: lack.What, Without: vip}, "Not redundant: lvs1 has the address, but eth1 does not exist on lvs2.", "eth1 does not exist there"},
		{"the master", lack, peer.Router{Lacks: peer.Nothing}, "Nobody has 192.0.2.100: eth1 does not exist on lvs1.", ""},
		{"both", lack, peer.Router{Lacks: lack.What, Without: vip}, "Nobody has 192.0.2.100: eth1 does not exist on lvs1.", ""},
	} {
		pair := func(node string, role desired.Role, lacking track.Lack, other string, there peer.Router) *Pair {
			c := configtest.Pair(node)
			return &Pair{
				Now: now, Since: now.Add(-time.Hour), Config: c, Roles: map[string]desired.Role{"edge": role}, Lacking: map[string]track.Lack{"edge": lacking},
				Peers: []peer.Peer{{Message: peer.Message{Node: other, Config: c.Digest(), Routers: []peer.Router{there}}, Last: now}},
			}
		}
		test.there.Name, test.there.State = "edge", vrrp.Backup.String()
		here := peer.Router{Name: "edge", State: vrrp.Master.String(), Lacks: test.here.What, Without: test.here.Address}
		master := pair("lvs1", desired.Role{State: vrrp.Master, Since: now.Add(-time.Hour)}, test.here, "lvs2", test.there)
		theirs := track.Lack{What: test.there.Lacks, Address: test.there.Without}
		if theirs.What == peer.Nothing {
			theirs.What = ""
		}
		standby := pair("lvs2", desired.Role{State: vrrp.Backup, Since: now.Add(-time.Hour)}, theirs, "lvs1", here)
		for _, p := range []*Pair{master, standby} {
			if got := verdict.Judge(p.Facts()).Text; got != test.want {
				t.Errorf("%s: %s reports %q, want %q", test.name, p.Config.Node, got, test.want)
			}
		}
		// If this node lacks something too, a handover loses nothing.
		if got := master.Hindrance("lvs2", master.Config.VRRP[0]); got != test.wantObstacle {
			t.Errorf("%s: lvs2 cannot take over: %q, want %q", test.name, got, test.wantObstacle)
		}
	}
}

// A backup with the same configuration can report more virtual routers than its message can list. With a
// different configuration, some remain unknown.
func TestTheVerdictOnManyRouters(t *testing.T) {
	now := time.Now()
	c := configtest.Pair("lvs1")
	block := c.VRRP[0]
	c.VRRP = nil
	roles := make(map[string]desired.Role)
	m := peer.Message{Node: "lvs2", Run: "1", Seq: 1}
	for i := range 1000 {
		block.Name = fmt.Sprintf("r%d", i)
		c.VRRP = append(c.VRRP, block)
		roles[block.Name] = desired.Role{State: vrrp.Master, Since: now.Add(-time.Hour)}
		m.Routers = append(m.Routers, peer.Router{Name: block.Name, State: vrrp.Backup.String(), Priority: 100})
	}
	for digest, want := range map[string]verdict.State{c.Digest(): verdict.OK, "another": verdict.Unknown} {
		m.Config = digest
		datagrams, err := peer.Encode(m)
		if err != nil {
			t.Fatal(err)
		}
		book := peer.NewBook("self")
		for _, d := range datagrams {
			book.Hear(now, peer.Datagram{Payload: d})
		}
		pair := Pair{Now: now, Since: now.Add(-time.Hour), Config: c, Roles: roles, Peers: book.Peers(now)}
		if got := verdict.Judge(pair.Facts()); got.State != want {
			t.Errorf("%s: %s, want %s", got.State, got.Text, want)
		}
	}
}

// An address moves from edge to back. This node, lvs1, has the new configuration, and lvs2 is master of back with the old one.
func TestVerdictIncludesAnAddressBetweenTwoRouters(t *testing.T) {
	now := time.Now()
	moved := netip.MustParsePrefix("192.0.2.101/24")
	c := configtest.Pair("lvs1")
	back := c.VRRP[0]
	back.Name, back.RouterID, back.Addresses = "back", 52, []netip.Prefix{netip.MustParsePrefix("192.0.2.110/24"), moved}
	c.VRRP = append(c.VRRP, back)
	from := netip.MustParseAddr("192.0.2.2")
	pair := func(routers ...peer.Router) *Pair {
		return &Pair{
			Now: now, Since: now.Add(-time.Hour), Config: c,
			Roles: map[string]desired.Role{"edge": {State: vrrp.Master, Since: now.Add(-time.Hour)}, "back": {State: vrrp.Backup, Master: from, Since: now.Add(-time.Hour)}},
			Peers: []peer.Peer{{Last: now, From: from, Message: peer.Message{Node: "lvs2", Config: "old", Routers: routers, Addresses: c.VIPs()}}},
			heard: map[string]netip.Addr{"back": from}, advertised: map[string][]netip.Addr{"back": {netip.MustParseAddr("192.0.2.110")}},
		}
	}
	edge, master := peer.Router{Name: "edge", State: "backup"}, peer.Router{Name: "back", State: "master"}
	if got, want := verdict.Judge(pair(edge, master).Facts()).Text, `Nobody has 192.0.2.101: it is not in virtual router "back" on lvs2.`; got != want {
		t.Errorf("verdict %q, want %q", got, want)
	}
	// lvs2 is also master of a virtual router that this node does not know. That may have the address.
	if got := verdict.Judge(pair(edge, master, peer.Router{Name: "third", State: "master"}).Facts()); got.State == verdict.NotServed {
		t.Errorf("verdict %q, although another virtual router may have the address", got.Text)
	}
}
