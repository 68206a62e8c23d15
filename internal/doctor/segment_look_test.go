package doctor

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
)

func TestLookUsesInterfacesOfTheRouters(t *testing.T) {
	cfg := cluster("dr")
	cfg.VRRP[0].Interval = 2 * time.Second
	want := facts.Look{
		Ask:    []facts.Question{{Interface: "eth0", Address: vip}},
		Listen: []string{"eth0"},
		For:    4 * time.Second,
	}
	own := netip.MustParseAddr("192.0.2.2")
	want.Own = []facts.Question{{Interface: "eth0", Address: own}}
	got := Look(Input{Host: onSegment(noChange), Config: cfg})
	if d := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{})); d != "" {
		t.Errorf("look (-want +got):\n%s", d)
	}
	// Another host on the segment may have a different interface name.
	other := onSegment(func(h *facts.Host) {
		h.Links[0].Name = "lan"
		h.Addresses[0].Interface = "lan"
	})
	cfg.VRRP[0].Priority = 0 // it is no director
	want = facts.Look{
		Ask: []facts.Question{{Interface: "lan", Address: vip}},
		Own: []facts.Question{{Interface: "lan", Address: own}},
		For: time.Second,
	}
	got = Look(Input{Host: other, Config: cfg})
	if d := cmp.Diff(want, got, cmpopts.EquateComparable(netip.Addr{})); d != "" {
		t.Errorf("look of another host (-want +got):\n%s", d)
	}
	if got := Look(Input{}); len(got.Ask) > 0 || len(got.Listen) > 0 {
		t.Errorf("look of nothing = %+v", got)
	}
}

func TestLookLastsForTheSlowestRouterOfAnInterface(t *testing.T) {
	cfg := cluster("dr")
	cfg.VRRP[0].Interval = 100 * time.Millisecond
	slow := cfg.VRRP[0]
	slow.Name = "slow"
	slow.Interval = 2 * time.Second
	cfg.VRRP = append(cfg.VRRP, slow)

	got := Look(Input{Host: onSegment(noChange), Config: cfg})
	if got.For != 4*time.Second || len(got.Listen) != 1 {
		t.Errorf("listens on %q for %v, want eth0 for 4s", got.Listen, got.For)
	}
}

// The kernel does not report the decisions of the old iptables, and would log every rule that a traced packet passes.
func TestNoTestPacketsWithTheOldIptables(t *testing.T) {
	host := onSegment(func(h *facts.Host) { h.Firewall.NFT = []string{"filter"} })
	in := Input{
		Host:    host,
		Config:  cluster("dr"),
		Status:  status("backup"),
		Segment: answered(peerMAC),
	}
	if len(Look(in).Packets) == 0 {
		t.Error("no test packets with tables of nftables")
	}
	host.Firewall.Legacy = []string{"ip filter", "ip6 mangle"}
	if n := len(Look(in).Packets); n > 0 {
		t.Errorf("%d test packets with the old iptables, want none", n)
	}
	found := Examine(in)
	unclear := len(found) == 1 && found[0].ID == "firewall-unclear"
	if !unclear || !strings.HasSuffix(found[0].Evidence, "has tables: ip filter, ip6 mangle") {
		t.Errorf("found %+v, want that the firewall is unclear because of these tables", found)
	}
}
