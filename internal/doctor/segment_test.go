package doctor

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

var (
	ownMAC   = net.HardwareAddr{2, 0, 0, 0, 0, 2}
	peerMAC  = net.HardwareAddr{2, 0, 0, 0, 0, 3}
	realMAC  = net.HardwareAddr{2, 0, 0, 0, 0, 0x11}
	peerAddr = netip.MustParseAddr("192.0.2.3")
)

// onSegment returns a director with 192.0.2.2/24 on eth0.
func onSegment(change func(*facts.Host)) *facts.Host {
	return directorFacts(func(h *facts.Host) {
		h.Links[0].MAC = ownMAC
		h.Addresses = []facts.Address{{
			Address: netif.Address{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.2/24")},
			Scope:   "global",
		}}
		h.Neighbours = map[netip.Addr]net.HardwareAddr{real: realMAC, peerAddr: peerMAC}
		change(h)
	})
}

func holdsVIP(h *facts.Host) {
	h.Addresses = append(h.Addresses, facts.Address{
		Address: netif.Address{Interface: "eth0", Prefix: netip.PrefixFrom(vip, 24)},
		Ours:    true,
		Proto:   netif.Protocol,
	})
}

func answered(macs ...net.HardwareAddr) *facts.Segment {
	var answers []arp.Answer
	for _, mac := range macs {
		answers = append(answers, arp.Answer{MAC: mac})
	}
	return answeredBy(answers...)
}

func answeredBy(answers ...arp.Answer) *facts.Segment {
	question := facts.Question{Interface: "eth0", Address: vip}
	return &facts.Segment{
		Owners:   map[facts.Question][]arp.Answer{question: answers},
		Listened: time.Second,
	}
}

func heard(adverts ...facts.Advert) *facts.Segment {
	s := answered(peerMAC)
	s.Adverts = adverts
	return s
}

// peerAdvert returns an advert of the peer.
func peerAdvert() facts.Advert {
	return facts.Advert{
		Interface: "eth0",
		Source:    peerAddr,
		Version:   3,
		VRID:      51,
		Priority:  150,
		Interval:  time.Second,
		Addresses: []netip.Addr{vip},
	}
}

// changedAdvert returns an advert of the peer after a change.
func changedAdvert(change func(*facts.Advert)) facts.Advert {
	a := peerAdvert()
	change(&a)
	return a
}

// advertFrom returns an advert like that of the peer, from a different source.
func advertFrom(source netip.Addr) facts.Advert {
	a := peerAdvert()
	a.Source = source
	return a
}

// advertFor returns an advert of the peer with a different virtual address.
func advertFor(address string) facts.Advert {
	a := peerAdvert()
	a.Addresses = []netip.Addr{netip.MustParseAddr(address)}
	return a
}

func status(state vrrpstate.State) *api.Status {
	return &api.Status{Routers: []api.RouterStatus{{Name: "edge", State: state, Interface: "eth0", VRID: 51}}}
}

func TestFindingsOnTheSegment(t *testing.T) {
	thirdNode := netip.MustParseAddr("192.0.2.4")
	lowerPriority := changedAdvert(func(a *facts.Advert) { a.Priority = 90 })
	resignation := changedAdvert(func(a *facts.Advert) { a.Priority = 0 })
	otherInterval := changedAdvert(func(a *facts.Advert) { a.Interval = 100 * time.Millisecond })
	otherVersion := changedAdvert(func(a *facts.Advert) { a.Version = 2 })
	otherVRID := changedAdvert(func(a *facts.Advert) { a.VRID = 7 })
	tests := []struct {
		name    string
		host    *facts.Host
		status  *api.Status
		segment *facts.Segment
		want    []string
		with    string // a part of the first finding's evidence
	}{
		{
			name:    "the peer has it",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: answered(peerMAC),
			want:    nil,
		},
		{
			name:    "this host has it",
			host:    onSegment(holdsVIP),
			status:  status("master"),
			segment: answered(),
			want:    nil,
		},
		{
			name:    "nobody has it",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: answered(),
			want:    []string{"vip-unanswered"},
			with:    "no host on eth0 answered",
		},
		{
			name:    "nobody was asked",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: &facts.Segment{},
			want:    nil,
		},
		{
			name:    "two have it",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: answered(peerMAC, net.HardwareAddr{2, 0, 0, 0, 0, 9}),
			want:    []string{"duplicate-vip"},
			with:    "02:00:00:00:00:03 and 02:00:00:00:00:09",
		},
		{
			name:    "this host and another have it",
			host:    onSegment(holdsVIP),
			status:  status("master"),
			segment: answered(peerMAC),
			want:    []string{"duplicate-vip"},
			with:    "this host and 02:00:00:00:00:03",
		},
		{
			name:    "this host has it, and answers on another interface too",
			host:    onSegment(holdsVIP),
			status:  status("master"),
			segment: answeredBy(arp.Answer{MAC: realMAC, Own: true}),
			want:    nil,
		},
		{
			name:    "this host has it on another interface",
			host:    onSegment(noChange),
			status:  status("master"),
			segment: answeredBy(arp.Answer{MAC: realMAC, Own: true}),
			want:    nil,
		},
		{
			name:    "a real server has it",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: answered(realMAC),
			want:    []string{"vip-answered-by-real-server"},
			with:    "real server 192.0.2.11",
		},
		{
			name: "a neighbour that is wrong",
			host: onSegment(func(h *facts.Host) {
				h.Neighbours[vip] = realMAC
			}),
			status:  status("backup"),
			segment: answered(peerMAC),
			want:    []string{"neighbour-wrong"},
			with:    "the neighbour table has 02:00:00:00:00:11, but 02:00:00:00:00:03 answers",
		},
		{
			name:    "the peer's adverts",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: heard(peerAdvert()),
			want:    nil,
		},
		{
			name:    "a change of the priority is no second master",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: heard(peerAdvert(), lowerPriority),
			want:    nil,
		},
		{
			name:    "other addresses",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: heard(advertFor("192.0.2.200")),
			want:    []string{"vrid-duplicate"},
			with:    "addresses 192.0.2.200; the configuration has 192.0.2.100",
		},
		{
			name:    "another interval",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: heard(otherInterval),
			want:    []string{"vrrp-mismatch"},
			with:    "every 100ms",
		},
		{
			name:    "another version",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: heard(otherVersion),
			want:    []string{"vrrp-mismatch"},
			with:    "version 2",
		},
		{
			name:    "two masters beside this one",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: heard(peerAdvert(), advertFrom(thirdNode)),
			want:    []string{"two-masters"},
			with:    "192.0.2.3 and 192.0.2.4",
		},
		{
			name:    "another master beside this one",
			host:    onSegment(noChange),
			status:  status("master"),
			segment: heard(peerAdvert()),
			want:    []string{"two-masters"},
			with:    "this host and 192.0.2.3",
		},
		{
			name:    "a resigning node is not a master",
			host:    onSegment(noChange),
			status:  status("master"),
			segment: heard(resignation),
			want:    nil,
		},
		{
			name:    "another cluster",
			host:    onSegment(noChange),
			status:  status("backup"),
			segment: heard(otherVRID),
			want:    []string{"vrrp-foreign"},
			with:    "virtual router 7 of 192.0.2.3",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			cfg := cluster("dr")
			cfg.VRRP[0].Version = 3
			found := Examine(Input{Host: tt.host, Config: cfg, Status: tt.status, Segment: tt.segment})
			got := without(ids(found), "clock-unsynchronised")
			if d := cmp.Diff(tt.want, got); d != "" {
				t.Errorf("kinds of findings (-want +got):\n%s", d)
			}
			if len(found) > 0 && !strings.Contains(found[0].Evidence, tt.with) {
				t.Errorf("evidence = %q, want %q in it", found[0].Evidence, tt.with)
			}
		})
	}
}

func TestAdvertsOfRouterWithoutAddressesAreExamined(t *testing.T) {
	cfg := cluster("dr")
	cfg.VRRP[0].Version = 3
	cfg.VRRP[0].Addresses = nil
	cfg.Services = nil
	segment := heard(advertFor("192.0.0.8"))
	wantByState := map[vrrpstate.State][]string{"backup": nil, "master": {"two-masters"}}
	for state, want := range wantByState {
		host := onSegment(noChange)
		found := foundIDs(Input{Host: host, Config: cfg, Status: status(state), Segment: segment})
		if d := cmp.Diff(want, without(found, "clock-unsynchronised")); d != "" {
			t.Errorf("kinds of findings on a %s (-want +got):\n%s", state, d)
		}
	}
}

func without(list []string, id string) []string {
	return slices.DeleteFunc(list, func(s string) bool { return s == id })
}

// In a pair of two machines, each is a real server too.
func TestARealServerThatIsADirectorMayAnswer(t *testing.T) {
	cfg := cluster("dr")
	cfg.VRRP[0].Version = 3
	segment := answered(realMAC)
	segment.Adverts = []facts.Advert{advertFrom(real)}
	in := Input{
		Host:    onSegment(noChange),
		Config:  cfg,
		Status:  status("backup"),
		Segment: segment,
	}
	if got := foundIDs(in); len(got) > 0 {
		t.Errorf("findings = %v, want none", got)
	}
}

// The network of some clouds answers every ARP request itself.
func TestStationThatAnswersForThisHostIsNoDuplicate(t *testing.T) {
	cloud := net.HardwareAddr{0x12, 0x34, 0x56, 0x78, 0x9a, 0xbc}
	in := Input{
		Host:    onSegment(holdsVIP),
		Config:  cluster("dr"),
		Status:  status("master"),
		Segment: answered(cloud),
	}
	if got := foundIDs(in); len(got) != 1 || got[0] != "duplicate-vip" {
		t.Errorf("findings with a second host = %v", got)
	}
	ownQuestion := Look(in).Own[0]
	in.Segment.Owners[ownQuestion] = []arp.Answer{{MAC: cloud}}
	if got := foundIDs(in); len(got) > 0 {
		t.Errorf("findings in a cloud = %v, want none", got)
	}
}

// Clients reach an address on a dummy interface by routes.
func TestInterfaceWithoutARPByNatureIsNotSilent(t *testing.T) {
	for kind, want := range map[string]int{"device": 1, "dummy": 0} {
		host := onSegment(func(h *facts.Host) {
			h.Links[0].NoARP = true
			h.Links[0].Type = kind
		})
		got := foundIDs(Input{Host: host, Config: cluster("dr"), Status: status("backup")})
		if len(got) != want {
			t.Errorf("findings for a %s = %v, want %d", kind, got, want)
		}
	}
}

func TestFirewallIsUnclearWithoutTraces(t *testing.T) {
	examine := func(protocol, untraced string) []string {
		in := Input{
			Host:    onSegment(func(h *facts.Host) { h.Firewall.NFT = []string{"filter"} }),
			Config:  cluster("dr"),
			Status:  status("backup"),
			Segment: answered(peerMAC),
		}
		in.Config.Services[0].Protocol = protocol
		in.Segment.Untraced = untraced
		var evidence []string
		for _, f := range Examine(in) {
			if f.ID == "firewall-unclear" {
				evidence = append(evidence, f.Evidence)
			}
		}
		return evidence
	}
	tests := []struct {
		protocol, untraced string
		want               []string
	}{
		{"tcp", "", nil},
		{"tcp", "no /dev/net/tun", []string{"the doctor cannot trace all test packets: no /dev/net/tun"}},
		{"sctp", "", []string{"the doctor has no test packets for SCTP"}},
	}
	for _, tt := range tests {
		if d := cmp.Diff(tt.want, examine(tt.protocol, tt.untraced)); d != "" {
			t.Errorf("%s, %q (-want +got):\n%s", tt.protocol, tt.untraced, d)
		}
	}
}

func TestAMachineThatIsLateOrHasTheWrongTime(t *testing.T) {
	examine := func(late time.Duration, synchronised bool) []string {
		segment := answered(peerMAC)
		segment.Late = late
		segment.Clock = &facts.Clock{Synchronised: synchronised}
		host := onSegment(noChange)
		return foundIDs(Input{Host: host, Config: cluster("dr"), Status: status("backup"), Segment: segment})
	}
	tests := []struct {
		late         time.Duration
		synchronised bool
		want         []string
	}{
		{999 * time.Millisecond, true, nil}, // the interval is a second
		{time.Second, true, []string{"scheduler-late"}},
		{0, false, []string{"clock-unsynchronised"}},
	}
	for _, tt := range tests {
		if d := cmp.Diff(tt.want, examine(tt.late, tt.synchronised)); d != "" {
			t.Errorf("late by %s, synchronised %v (-want +got):\n%s", tt.late, tt.synchronised, d)
		}
	}
}

func TestFindingsFromReportsOfTheOtherDirector(t *testing.T) {
	now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	tests := []struct {
		name      string
		announced time.Duration // ago
		change    func(*api.DirectorStatus)
		want      []string
	}{
		{
			name:      "all is well",
			announced: time.Minute,
			change:    func(*api.DirectorStatus) {},
			want:      nil,
		},
		{
			name:      "another configuration",
			announced: time.Minute,
			change: func(d *api.DirectorStatus) {
				d.SameConfig = false
			},
			want: []string{"config-differs"},
		},
		{
			name:      "another configuration of one that is silent",
			announced: time.Minute,
			change: func(d *api.DirectorStatus) {
				d.SameConfig = false
				d.Silent = true
			},
			want: nil,
		},
		{
			name:      "it heard no announcement",
			announced: time.Minute,
			change: func(d *api.DirectorStatus) {
				d.Heard = nil
			},
			want: []string{"announcements-unheard"},
		},
		{
			name:      "it may not have said so yet",
			announced: time.Second,
			change:    func(d *api.DirectorStatus) { d.Heard = nil },
			want:      nil,
		},
		{
			name:      "it does not say all",
			announced: time.Minute,
			change:    func(d *api.DirectorStatus) { d.Heard, d.Partial = nil, true },
			want:      nil,
		},
		{
			name:      "it heard another host",
			announced: time.Minute,
			change: func(d *api.DirectorStatus) {
				d.Heard[0].MAC = "02:00:00:00:00:09"
			},
			want: []string{"announcements-unheard"},
		},
		{
			name:      "it heard the virtual MAC",
			announced: time.Minute,
			change:    func(d *api.DirectorStatus) { d.Heard[0].MAC = "00:00:5e:00:01:33" },
			want:      nil,
		},
		{
			name:      "it is elsewhere",
			announced: time.Minute,
			change:    func(d *api.DirectorStatus) { d.Heard, d.Interface = nil, "eth1" },
			want:      nil,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := status("master")
			s.At = now
			announcedAt := now.Add(-tt.announced)
			s.Routers[0].Addresses = []api.AddressStatus{{Address: "192.0.2.100/24", Announced: announcedAt}}
			d := api.DirectorStatus{
				Node:       "d2",
				Interface:  "eth0",
				SameConfig: true,
				Heard:      []api.AnnouncementEar{{Address: "192.0.2.100", MAC: ownMAC.String()}},
			}
			tt.change(&d)
			s.Directors = []api.DirectorStatus{d}
			got := foundIDs(Input{Host: onSegment(holdsVIP), Config: cluster("dr"), Status: s})
			if d := cmp.Diff(tt.want, got); d != "" {
				t.Errorf("kinds of findings (-want +got):\n%s", d)
			}
		})
	}
}

func TestDirectoryNamesMachines(t *testing.T) {
	cfg := cluster("dr")
	cfg.VRRP[0].Peers = []netip.Addr{peerAddr, netip.MustParseAddr("192.0.2.2")}
	withoutMAC := config.Real{Address: netip.MustParseAddr("192.0.2.12")}
	cfg.Services[0].Real = append(cfg.Services[0].Real, withoutMAC)
	d := NewDirectory(Input{Host: onSegment(noChange), Config: cfg})
	tests := map[string]string{
		"02:00:00:00:00:02": "this host, eth0",
		"02:00:00:00:00:03": "director 192.0.2.3",
		"02:00:00:00:00:11": "real server 192.0.2.11",
		"00:00:5e:00:01:33": "virtual router 51",
		"00:00:5e:00:02:07": "virtual router 7",
		"02:00:00:00:00:12": "",
	}
	for mac, want := range tests {
		parsed, err := net.ParseMAC(mac)
		if err != nil {
			t.Fatal(err)
		}
		if got := d.Name(parsed); got != want {
			t.Errorf("Name(%s) = %q, want %q", mac, got, want)
		}
	}
	toAsk := map[netip.Addr]Machine{withoutMAC.Address: {Role: RealServer, Address: withoutMAC.Address}}
	if diff := cmp.Diff(toAsk, d.Ask(), cmpopts.EquateComparable(netip.Addr{})); diff != "" {
		t.Errorf("to be asked for (-want +got):\n%s", diff)
	}
}
