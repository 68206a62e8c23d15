package main

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// On a host without IPVS, haldir check --director reports an error, as haldir run does. There is no error if the
// kernel module can be loaded.
func TestCheckKnowsWhetherThereIsIPVS(t *testing.T) {
	state, err := netif.Module("ip_vs")
	if err != nil {
		t.Fatal(err)
	}
	want, code := "", exitDone
	switch state {
	case netif.ModuleAbsent:
		want, code = "this host cannot be a director of services", exitUsage
	case netif.ModuleUnknown:
		want = "cannot tell whether this host supports services"
	}
	status, out, errs := haldir("check", "-c", write(t, router+service), "--node", "lvs1", "--director")
	if said := out + errs; status != code || !strings.Contains(said, want) || want == "" && strings.Contains(said, "director of services") {
		t.Errorf("ip_vs is %s: exit status %d, %q; want %d, %q", state, status, said, code, want)
	}
	if status, out, errs := haldir("check", "-c", write(t, router), "--node", "lvs1", "--director"); status != exitDone {
		t.Errorf("without services: exit status %d, %q, %q", status, out, errs)
	}
}

// The kernel decides on test packets as on those of the other director.
func TestCheckNamesTheClosedFirewall(t *testing.T) {
	testenv.Root(t)
	m := newMachine(t)
	cmd := exec.Command(testenv.Program(t, "firewall", "nft"), "-f", "-")
	cmd.Stdin = strings.NewReader("table inet filter {\nchain mine { type filter hook input priority 0; policy drop; udp dport 9513 accept\n}\n}\n")
	m.ns.Do(t, func() {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("nft: %v: %s", err, out)
		}
	})
	status, text := m.run(nil, "check", "-c", m.config, "--node", "lvs1", "--director", "--run-dir", m.runDir)
	const want = "the firewall drops VRRP adverts received on lan (remedy: nft insert rule inet filter mine meta l4proto 112 accept"
	if status != exitDone || !strings.Contains(text, want) || strings.Contains(text, "messages") {
		t.Errorf("exit status %d: %s, want %d, %q, and nothing about messages", status, text, exitDone, want)
	}
}

func TestCheckNamesWhatTheKernelLacks(t *testing.T) {
	real := []config.Real{{Address: netip.MustParseAddr("192.0.2.11")}}
	tunnels := func(kind string) config.Service {
		s := config.Service{Name: kind, Scheduler: "wlc", Forward: "tun", Real: real}
		s.Attributes.Tunnel.Type = kind
		return s
	}
	cfg := &config.Config{Files: []string{"haldir.toml"}, Services: []config.Service{{Name: "web", Scheduler: "wlc", Real: real}, {Name: "mail", Scheduler: "twos"}, tunnels("ipip"), tunnels("gre")}}
	ipvs := netif.ModuleLoaded
	module := func(name string) (netif.ModuleState, error) {
		if name == "ip_vs_twos" {
			return netif.ModuleAbsent, nil
		}
		return ipvs, nil
	}
	const (
		twos    = `haldir.toml: service "mail" scheduler = "twos": this kernel has no module ip_vs_twos (legal: a scheduler that it has, such as "wlc")`
		gre     = `haldir.toml: service "gre" tunnel.type = "gre": this kernel does not support these tunnels or their checksum (legal: "ipip", without checksum)`
		unknown = `haldir.toml: service "gre" tunnel.type = "gre": cannot tell whether this kernel supports these tunnels: ip_vs is not loaded (remedy: modprobe ip_vs)`
	)
	wrong, doubts := lacksIPVS(cfg, module, func(ipvsctl.Tunnel) (bool, error) { return false, nil })
	if len(wrong) != 2 || wrong[0].Error() != twos || wrong[1].Error() != gre || len(doubts) != 0 {
		t.Errorf("lacksIPVS = %v, %v; want\n%s\n%s", wrong, doubts, twos, gre)
	}
	ipvs = netif.ModuleAvailable
	if wrong, doubts := lacksIPVS(cfg, module, nil); len(wrong) != 1 || len(doubts) != 1 || doubts[0].Error() != unknown {
		t.Errorf("before ip_vs is loaded: %v, %v; want\n%s", wrong, doubts, unknown)
	}
}
