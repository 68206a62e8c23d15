package status

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestFirewallIsNotOpenedForAStranger(t *testing.T) {
	const partner, stranger, command = "192.0.2.2", "192.0.2.9", "ufw allow"
	for master, want := range map[string]string{partner: command, stranger: "stop VRRP on " + stranger} {
		var v View
		v.Now = time.Now()
		v.Config = configtest.Pair("lvs1")
		v.Roles = map[string]desired.Role{"edge": {State: vrrp.Backup, Master: netip.MustParseAddr(master)}}
		backup := peermsg.Message{Node: "lvs2", Routers: []peermsg.Router{{Name: "edge", State: vrrpstate.Backup}}}
		v.Peers = []peermsg.Peer{{Message: backup, From: netip.MustParseAddr(partner), Interface: "eth0", Last: v.Now}}
		v.Firewall.In = true
		v.OpenFirewall.Value = command
		if got, _ := v.pairStatus(); !strings.HasPrefix(got.Remedy, want) {
			t.Errorf("with the master %s, the remedy is %q, want %q", master, got.Remedy, want)
		}
	}
}

func TestEvidenceOfAnOpenPortStatesItsLimit(t *testing.T) {
	connects := config.Tracker{Kind: config.TrackCheck, Check: &config.Check{Type: "tcp", Port: 80}}
	asks := config.Tracker{Kind: config.TrackCheck, Check: &config.Check{Type: "http", Port: 80}}
	tests := map[string]struct {
		trackers []config.Tracker
		limited  bool
	}{
		"only a connection": {[]config.Tracker{connects}, true},
		"also a request":    {[]config.Tracker{connects, asks}, false},
		"also a script":     {[]config.Tracker{connects, {Kind: config.TrackScript}}, false},
	}
	for name, test := range tests {
		v := healthyView()
		v.Config.Services = nil
		v.Config.VRRP[0].Track = test.trackers
		v.Clients = map[string]clientwatch.Finding{"edge": {Proof: "a server listened", At: noon}}
		got := v.Status().Pair.Evidence
		if strings.Contains(got, "No request was sent to port 80") != test.limited {
			t.Errorf("%s: %q", name, got)
		}
	}
}
