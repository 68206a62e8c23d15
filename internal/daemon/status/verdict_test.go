package status

import (
	"net/netip"
	"strings"
	"testing"
	"time"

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
