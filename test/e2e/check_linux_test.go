package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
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
		want = "this host can't load-balance services"
		code = exitUsage
	case netif.ModuleUnknown:
		want = "cannot tell whether this host supports services"
	}
	withService := writeConfig(t, router+service)
	status, out, errs := haldir("check", "-c", withService, "--node", "lvs1", "--director")
	said := out + errs
	needless := want == "" && strings.Contains(said, "load-balance services")
	if status != code || !strings.Contains(said, want) || needless {
		t.Errorf("ip_vs is %s: exit status %d, %q; want %d, %q", state, status, said, code, want)
	}
	withoutService := writeConfig(t, router)
	status, out, errs = haldir("check", "-c", withoutService, "--node", "lvs1", "--director")
	if status != exitDone {
		t.Errorf("without services: exit status %d, %q, %q", status, out, errs)
	}
}

func TestCheckDirectorWarnsOfAMissingKey(t *testing.T) {
	path := writeConfig(t, router+"hmac = \"enforce\"\n")
	status, out, errs := haldir("check", "-c", path, "--node", "lvs1", "--director")
	const want = "hmac needs the pair key"
	if status != exitDone || !strings.Contains(out+errs, want) {
		t.Errorf("exit status %d, %q, %q; want %d and %q", status, out, errs, exitDone, want)
	}
}

// The firewall treats the test packets of haldir check like packets from the other director.
func TestCheckNamesTheClosedFirewall(t *testing.T) {
	testenv.Root(t)
	m := newMachine(t)
	nft := testenv.Tool(t, "nft")
	cmd := exec.Command(nft, "-f", "-")
	cmd.Stdin = strings.NewReader("table inet filter {\n" +
		"chain mine { type filter hook input priority 0; policy drop; udp dport 9513 accept\n" +
		"}\n" +
		"}\n")
	m.ns.Do(t, func() {
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("nft: %v: %s", err, out)
		}
	})
	status, text := m.run(nil, "check", "-c", m.config, "--node", "lvs1", "--director", "--run-dir", m.runDir)
	const want = "the firewall drops VRRP adverts received on lan " +
		"(remedy: nft insert rule inet filter mine meta l4proto 112 accept"
	if status != exitDone || !strings.Contains(text, want) {
		t.Errorf("exit status %d: %s, want %d and %q", status, text, exitDone, want)
	}
	if strings.Contains(text, "messages") {
		t.Errorf("the output is %s, want nothing about messages", text)
	}
	_, passed, _ := strings.Cut(text, "These checks passed")
	if !strings.Contains(passed, "interfaces: found lan") || strings.Contains(passed, "firewall") {
		t.Errorf("the passed checks are %q, want the interface, but not the firewall", passed)
	}
}
