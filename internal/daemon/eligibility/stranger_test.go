package eligibility

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestPartnerIsNotCreditedWithTheAdvertsOfAStranger(t *testing.T) {
	const partner, third, linkLocal = "192.0.2.2", "192.0.2.9", "fe80::9"
	tests := map[string]struct {
		adverts   string        // their source
		following time.Duration // for how long this node has heard them
		reported  vrrp.State    // by the partner
		silent    time.Duration // the age of that report
		want      string        // the master
	}{
		"the partner's address":       {partner, time.Minute, vrrp.Backup, 0, "lvs2"},
		"another address":             {third, 0, vrrp.Backup, 0, third},
		"a silent partner":            {third, time.Minute, vrrp.Master, time.Minute, third},
		"a partner that is master":    {third, time.Minute, vrrp.Master, 0, "lvs2"},
		"a partner that hands over":   {third, time.Minute, vrrp.Leaving, 0, "lvs2"},
		"IPv6":                        {linkLocal, time.Minute, vrrp.Backup, 0, linkLocal},
		"IPv6, before the report":     {linkLocal, time.Second, vrrp.Backup, 0, "lvs2"},
		"IPv6, with a silent partner": {linkLocal, time.Hour, vrrp.Backup, time.Minute, "lvs2"},
	}
	for name, test := range tests {
		role := desired.Role{
			State:  vrrp.Backup,
			Master: netip.MustParseAddr(test.adverts),
			Since:  noon.Add(-test.following),
		}
		edge := peermsg.Router{Name: "edge", State: vrrpstate.Of(test.reported)}
		message := peermsg.Message{Node: "lvs2", Routers: []peermsg.Router{edge}}
		in := Inputs{
			Now:    noon,
			Config: configtest.Pair("lvs1"),
			Roles:  map[string]desired.Role{"edge": role},
			Peers: []peermsg.Peer{
				{Message: message, From: netip.MustParseAddr(partner), Interface: "eth0", Last: noon.Add(-test.silent)},
			},
		}
		master, _ := in.Facts().Router("edge").Master()
		wantStranger := test.want != "lvs2"
		if master.Node != test.want || master.Stranger != wantStranger {
			t.Errorf("%s: the master is %q (stranger: %v), want %q", name, master.Node, master.Stranger, test.want)
		}
	}
}

func TestPartnerWithoutTheAddressIsNotItsMaster(t *testing.T) {
	third := netip.MustParseAddr("192.0.2.9")
	for configured, want := range map[netip.Addr]string{vip: "lvs2", vip.Next(): third.String()} {
		s := asBackup()
		s.Roles["edge"] = desired.Role{State: vrrp.Backup, Master: third, Since: longAgo}
		s.report.Name = "other"
		s.message.ConfigDigest = "different"
		s.message.Addresses = []netip.Addr{configured}
		if master, _ := s.Facts().Router("edge").Master(); master.Node != want {
			t.Errorf("if the partner has configured %s, the master is %q, want %q", configured, master.Node, want)
		}
	}
}

func TestPairKeyRemembersWhereAnUnheardPartnerIs(t *testing.T) {
	partner, third := netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.9")
	tests := map[string]struct {
		adverts    netip.Addr
		identified Origin
		listening  time.Duration
		stranger   bool
	}{
		"another address":        {third, Origin{"eth0", partner}, time.Minute, true},
		"the partner's address":  {partner, Origin{"eth0", partner}, time.Minute, false},
		"another interface":      {third, Origin{"eth1", partner}, time.Minute, false},
		"just after the start":   {third, Origin{"eth0", partner}, time.Second, false},
		"possibly on keepalived": {third, Origin{}, time.Minute, false},
	}
	for name, test := range tests {
		in := Inputs{
			Now:        noon,
			Since:      noon.Add(-test.listening),
			Config:     configtest.Pair("lvs1"),
			Roles:      map[string]desired.Role{"edge": {State: vrrp.Backup, Master: test.adverts}},
			Keyed:      true,
			Identified: map[string]Origin{"lvs2": test.identified},
		}
		if master, _ := in.Facts().Router("edge").Master(); master.Stranger != test.stranger {
			t.Errorf("%s: the master is %q (stranger: %v)", name, master.Node, master.Stranger)
		}
	}
}
