package preflight

import (
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestCheckNamesUnfitUnits(t *testing.T) {
	cfg := &config.Config{
		Files: []string{"haldir.toml"},
		VRRP: []config.VRRP{
			{Name: "edge", Priority: 100, Units: []string{"good.service", "boot.service"}},
			{Name: "elsewhere", Units: []string{"boot.service"}},
		},
	}
	problem := func(unit string, _ []string) string {
		if unit == "good.service" {
			return ""
		}
		return unit
	}
	found := checkUnits(cfg, problem)
	const want = `haldir.toml: vrrp "edge" units[1] = "boot.service": boot.service`
	if len(found) != 1 || found[0].Error() != want {
		t.Errorf("found %v, want only boot.service of the router that this node runs", found)
	}
}

func TestCheckProposesAFreeRouterID(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Files = []string{"haldir.toml"}
	advert := func(id uint8, address string) facts.Advert {
		return facts.Advert{
			Interface: "eth0",
			Source:    netip.MustParseAddr("192.0.2.7"),
			VRID:      id,
			Addresses: []netip.Addr{netip.MustParseAddr(address)},
		}
	}
	const warningStart = `haldir.toml: vrrp "edge" router_id = 51: ` +
		`192.0.2.7 already uses this router_id for other VIPs (did you mean router_id = `
	partner := advert(51, "192.0.2.100")
	stranger := advert(51, "192.0.2.200")
	tests := map[string]struct {
		heard []facts.Advert
		want  string
	}{
		"the other node":            {[]facts.Advert{partner}, ""},
		"a different number":        {[]facts.Advert{advert(52, "192.0.2.200")}, ""},
		"a stranger":                {[]facts.Advert{stranger}, warningStart + "100?)"},
		"strangers with both":       {[]facts.Advert{stranger, advert(100, "192.0.2.201")}, warningStart + "101?)"},
		"a stranger, and the other": {[]facts.Advert{partner, stranger}, warningStart + "100?)"},
	}
	for name, test := range tests {
		got := ""
		if found := usedRouterIDs(c, test.heard); len(found) > 0 {
			got = found.Error()
		}
		if got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}

func TestCheckNamesWhatTheKernelLacks(t *testing.T) {
	real := []config.Real{{Address: netip.MustParseAddr("192.0.2.11")}}
	tunnels := func(kind string) config.Service {
		s := config.Service{Name: kind, Scheduler: "wlc", Forward: "tun", Real: real}
		s.Attributes.Tunnel.Type = kind
		return s
	}
	cfg := &config.Config{
		Files: []string{"haldir.toml"},
		Services: []config.Service{
			{Name: "web", Scheduler: "wlc", Real: real},
			{Name: "mail", Scheduler: "twos"},
			tunnels("ipip"),
			tunnels("gre"),
		},
	}
	ipvs := netif.ModuleLoaded
	module := func(name string) (netif.ModuleState, error) {
		if name == "ip_vs_twos" {
			return netif.ModuleAbsent, nil
		}
		return ipvs, nil
	}
	const (
		twos    = `haldir.toml: service "mail" scheduler = "twos": this kernel has no module ip_vs_twos (allowed: a scheduler that it has, such as "wlc")`
		gre     = `haldir.toml: service "gre" tunnel.type = "gre": this kernel does not support these tunnels or their checksum (allowed: "ipip", without checksum)`
		unknown = `haldir.toml: service "gre" tunnel.type = "gre": cannot tell whether this kernel supports these tunnels: ip_vs is not loaded (remedy: modprobe ip_vs)`
	)
	noTunnels := func(ipvsctl.Tunnel) (bool, error) { return false, nil }
	errs, warnings := checkIPVS(cfg, module, noTunnels)
	if len(errs) != 2 || len(warnings) != 0 {
		t.Fatalf("checkIPVS = %v, %v; want two errors and no warning", errs, warnings)
	}
	if errs[0].Error() != twos || errs[1].Error() != gre {
		t.Errorf("the errors are %v; want\n%s\n%s", errs, twos, gre)
	}

	ipvs = netif.ModuleAvailable
	errs, warnings = checkIPVS(cfg, module, nil)
	if len(errs) != 1 || len(warnings) != 1 {
		t.Fatalf("before ip_vs is loaded: %v, %v; want one error and one warning", errs, warnings)
	}
	if warnings[0].Error() != unknown {
		t.Errorf("before ip_vs is loaded: %v; want\n%s", warnings, unknown)
	}
}
