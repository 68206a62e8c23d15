package eligibility

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestAdvertiser(t *testing.T) {
	second, linkLocal := netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("fe80::9")
	backup := peermsg.Router{Name: "edge", State: vrrpstate.Backup}
	master := peermsg.Router{Name: "edge", State: vrrpstate.Master}
	resigned := peermsg.Router{Name: "edge", State: vrrpstate.Backup, WasMasterMS: 1}
	tests := map[string]struct {
		third  bool // the config also names lvs3
		own    vrrp.State
		source netip.Addr
		report peermsg.Router // of lvs2
		age    time.Duration
		want   string
	}{
		"its address":                 {true, vrrp.Backup, second, backup, 0, "lvs2"},
		"the only other node":         {false, vrrp.Backup, linkLocal, backup, 0, "lvs2"},
		"one of two":                  {true, vrrp.Backup, linkLocal, backup, 0, ""},
		"it reports the role":         {true, vrrp.Backup, linkLocal, master, 0, "lvs2"},
		"its report is old":           {true, vrrp.Backup, linkLocal, master, time.Minute, ""},
		"it has resigned":             {true, vrrp.Backup, linkLocal, resigned, 0, ""},
		"it resigned for this node":   {true, vrrp.Master, linkLocal, resigned, 0, "lvs2"},
		"it died before we took over": {true, vrrp.Master, linkLocal, master, time.Minute, "lvs2"},
	}
	for name, test := range tests {
		c := configtest.Pair("lvs1")
		if test.third {
			c.VRRP[0].Priorities.ByNode["lvs3"] = 50
		}
		p := peermsg.Peer{Node: "lvs2", Routers: []peermsg.Router{test.report}, From: second, Last: noon.Add(-test.age)}
		v := nodeview.View{
			Index: nodeview.NewIndex(c),
			Now:   noon,
			Roles: map[string]desired.Role{"edge": {State: test.own}},
			Peers: []peermsg.Peer{p},
		}
		if got, _ := Advertiser(v, "edge", test.source); got != test.want {
			t.Errorf("%s: the sender is %q, want %q", name, got, test.want)
		}
	}
}
