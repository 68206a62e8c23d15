package doctor

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/testutil/firewalls"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The input chain trusts the stand-in, and would drop the later packets of DR connections if conntrack tracked them.
func TestNeedForConntrackSaysWhatItRestsOn(t *testing.T) {
	testenv.HostOnly(t)
	const (
		byInterface = "iifname eth0 oifname outer accept; "
		byAddress   = "ip saddr 192.0.2.0/24 ip daddr != 192.0.2.0/24 accept; "
		byOther     = "iifname eth0 oifname other accept; "
		invalid     = "ct state invalid drop; "
	)
	routeless := standInLayouts["a master without a route"]
	serving := outerLayout{vip: outerBackup.vip, serves: true}
	tests := map[string]struct {
		layout  outerLayout
		forward string
		withDR  bool
		needs   bool
		basis   firewall.Basis
	}{
		"a backup guesses":                 {outerBackup, byInterface, false, true, firewall.StandIn},
		"a master refutes that":            {outerMaster, byInterface, false, false, firewall.RealInterface},
		"a master confirms it":             {outerMaster, byOther, false, true, firewall.RealInterface},
		"a backup doesn't risk DR":         {outerBackup, byInterface, true, false, firewall.StandIn},
		"nor with a rule about addresses":  {outerBackup, byAddress, true, false, firewall.StandIn},
		"nor as a real server":             {serving, byInterface, true, false, firewall.StandIn},
		"unless no rule could help NAT":    {outerBackup, "", true, true, firewall.StandIn},
		"or a rule comes too late to help": {outerBackup, invalid + byInterface, true, true, firewall.StandIn},
		"but it may help if it's in time":  {outerBackup, byInterface + invalid, true, false, firewall.StandIn},
		"a master has nothing to wait for": {routeless, byOther, true, true, firewall.StandIn},
		"a network of its own leaves nothing to refute": {
			outerLayout{vip: outerBackup.vip, own: "203.0.113.2/24"}, byInterface, false, false, firewall.NoBasis,
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := c.layout.host(t, "dr")
			withNAT(w, "203.0.113.100", c.forward)
			if !c.withDR {
				w.cfg.Services = w.cfg.Services[1:]
			}
			w.nft(dropInputExcept("ct state established accept\niifname eth0 accept\n" +
				"ct state new tcp dport { 80, 81 } accept\n"))
			if found := w.inspect(); found.NeedsConntrack != c.needs || found.Basis != c.basis {
				t.Errorf("got the need %v with basis %d, want %v with %d", found.NeedsConntrack, found.Basis, c.needs, c.basis)
			}
		})
	}
}

// The test's reply is dropped before any rule about interfaces, but a real one is tracked by then and gets that far.
func TestDropOfInvalidRepliesOnAStandInClosesNoPort(t *testing.T) {
	testenv.HostOnly(t)
	w := outerBackup.host(t, "dr")
	withNAT(w, "203.0.113.100", "")
	w.nft(`flush chain inet g c; table inet g { chain c {
		ct state invalid drop; iifname eth0 oifname outer ct state established accept; }; }`)
	found := w.inspect()
	if len(found.Ports) == 0 {
		t.Fatal("no port is tested")
	}
	for block, ports := range found.Ports {
		if len(ports.Closed) > 0 {
			t.Errorf("%s has the closed ports %v", block, ports.Closed)
		}
	}
}

func TestDropOfInvalidPacketsOnAStandInDoesNotOutweighAProvenNeed(t *testing.T) {
	testenv.HostOnly(t)
	w := outerBackup.host(t, "dr")
	withNAT(w, "192.0.2.100", "")
	w.nft(dropInputExcept("ct state established accept\nct state invalid drop\niifname eth0 accept\n" +
		"iifname outer ip daddr 203.0.113.100 tcp dport 80 accept\n"))
	if !w.inspect().NeedsConntrack {
		t.Error("NAT doesn't get connection tracking")
	}
}

func TestInspectionSaysWhichVIPsHadAStandIn(t *testing.T) {
	testenv.HostOnly(t)
	for _, layout := range []outerLayout{outerBackup, outerMaster} {
		w := layout.host(t, "dr")
		installed(firewalls.UFW)(w)
		if got := w.inspect().StandIns; got[outerWeb.Addr()] == layout.master {
			t.Errorf("on %+v, got %v", layout, got)
		}
	}
}
