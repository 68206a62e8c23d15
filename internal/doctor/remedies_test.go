package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func TestRemedyFitsTheSituation(t *testing.T) {
	hearsMaster := func(in *Input) { in.Segment = heard(peerAdvert()) }
	keepalivedMaster := func(in *Input) {
		in.Status = nil
		in.Host.OtherManagers = []string{"keepalived"}
		in.Host.Addresses[1].Proto = 0
	}
	tests := map[string]struct {
		change   func(*Input)
		id, want string
	}{
		"no multicast": {
			func(in *Input) { in.Config.VRRP[0].Priorities.ByNode["there"] = 90 },
			"duplicate-vip", `drops multicast: add peers = ["192.0.2.2", "ADDRESS OF there"]`,
		},
		"no unicast": {
			func(in *Input) { in.Config.VRRP[0].Peers = []netip.Addr{peerAddr} },
			"duplicate-vip", "IP protocol 112",
		},
		"a real server answers": {
			func(in *Input) { in.Segment = answered(realMAC) },
			"duplicate-vip", silenceRealServer,
		},
		"adverts arrive":             {hearsMaster, "two-masters", "the same configuration and pair key"},
		"keepalived runs":            {keepalivedMaster, "other-director", replaceKeepalived},
		"keepalived has the address": {keepalivedMaster, "vip-foreign", replaceKeepalived},
	}
	for name, tt := range tests {
		in := Input{Host: onSegment(holdsVIP), Config: cluster("dr"), Status: status("master"), Segment: answered(peerMAC)}
		tt.change(&in)
		if got := remedyOf(in, tt.id); !strings.Contains(got, tt.want) {
			t.Errorf("%s: the remedy of %s is %q, want %q", name, tt.id, got, tt.want)
		}
	}
}

func TestMulticastThatArrivesIsNotBlamed(t *testing.T) {
	segment := answered(peerMAC, []byte{2, 0, 0, 0, 0, 9})
	segment.Adverts = []facts.Advert{peerAdvert()}
	in := Input{Host: onSegment(noChange), Config: cluster("dr"), Status: status("backup"), Segment: segment}
	if got := remedyOf(in, "duplicate-vip"); !strings.HasPrefix(got, "choose a different address") {
		t.Errorf("the remedy is %q", got)
	}
}

func TestDuplicateOnARealServerAllowsForAnARPFilter(t *testing.T) {
	in := Input{Host: onSegment(holdsVIP), Config: cluster("dr"), Segment: answered(peerMAC)}
	in.Config.VRRP[0].Priority = 0 // this host is no director
	in.Host.Addresses[0].Prefix = netip.PrefixFrom(real, 24)
	in.Host.Addresses[1].Proto = 0
	f, _ := slicesx.Find(Examine(in), func(f Finding) bool { return f.ID == "duplicate-vip" })
	if !strings.HasSuffix(f.Evidence, unlessARPFiltered) {
		t.Errorf("the evidence is %q", f.Evidence)
	}
}

func remedyOf(in Input, id string) string {
	f, _ := slicesx.Find(Examine(in), func(f Finding) bool { return f.ID == id })
	return f.Remedy
}
