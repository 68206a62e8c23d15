package e2e

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// inside configures a virtual router on an interface that the machine lacks at first.
const inside = `
[[vrrp]]
name = "inside"
interface = "late"
router_id = 52
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["198.51.100.100/24"]
interval = "100ms"
vmac = true
`

// addLate adds that interface.
func (m *machine) addLate() {
	m.t.Helper()
	m.ip("link", "add", "late", "type", "veth", "peer", "far")
	m.ip("address", "add", "198.51.100.1/24", "dev", "late")
	m.ip("link", "set", "far", "up")
	m.ip("link", "set", "late", "up")
}

// awaitRouters waits until each virtual router has the wanted state.
func (m *machine) awaitRouters(want map[string]string) api.Status {
	m.t.Helper()
	var last api.Status
	testenv.Await(m.t, "the routers to be as wanted", func() bool {
		var err error
		last, err = m.client().Status(m.t.Context())
		if err != nil {
			return false
		}
		for _, r := range last.Routers {
			if string(r.State) != want[r.Name] {
				return false
			}
		}
		return true
	})
	return last
}

func TestMissingInterfaceBlocksOnlyItsRouter(t *testing.T) {
	testenv.Tool(t, "ip")
	m := newMachine(t)
	m.appendConfig(inside)
	cmd, output := m.startDaemon()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			t.Errorf("at the end: %v: %s", err, output)
		}
	})
	first := m.awaitRouters(map[string]string{"edge": "master", "inside": "init"})
	aboutInside := func(p string) bool {
		return strings.Contains(p, `"inside"`) && strings.Contains(p, "late")
	}
	if !slices.ContainsFunc(first.Problems, aboutInside) {
		t.Errorf("problems %q, want that of the router without an interface", first.Problems)
	}

	// The running configuration stays valid if its interface disappears, even after an upgrade.
	m.appendConfig(`[[vrrp]]
name = "third"
interface = "lan"
router_id = 53
priority = 100
addresses = ["192.0.2.101/24"]
interval = "100ms"
`)
	reload := func() (int, string) { return m.run(nil, "reload", "--run-dir", m.runDir) }
	status, text := reload()
	if status != exitDone || !strings.Contains(text, "third") {
		t.Errorf("reload: exit status %d, %q", status, text)
	}
	status, text = m.run(nil, daemon.SuccessorCommand, strconv.Itoa(supervisor.Protocol),
		"-c", m.config, "--node", "lvs1", "--run-dir", m.runDir)
	if status != exitDone {
		t.Errorf("the new program: exit status %d, %q", status, text)
	}
	right, err := os.ReadFile(m.config)
	if err == nil {
		typo := strings.ReplaceAll(string(right), `"lan"`, `"lam"`)
		err = os.WriteFile(m.config, []byte(typo), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
	status, text = reload()
	namesTypo := strings.Contains(text, `no interface "lam"`) && strings.Contains(text, `did you mean "lan"?`)
	if status != exitUsage || !namesTypo {
		t.Errorf("reload of a typo: exit status %d, %q", status, text)
	}

	for range 2 {
		m.addLate()
		now := m.awaitRouters(map[string]string{"edge": "master", "inside": "master", "third": "master"})
		got := pids(now)
		want := pids(first)
		same := func(role string) bool { return got[role] == want[role] }
		if !same("supervisor") || !same("speaker") || !same("director") {
			t.Errorf("processes %v, were %v", got, want)
		}
		testenv.Await(t, "arp_ignore = 1 on the new interface", func() bool {
			return m.sysctl("net/ipv4/conf/late/arp_ignore") == "1"
		})
		m.ip("link", "delete", "late")
		m.awaitRouters(map[string]string{"edge": "master", "inside": "init", "third": "master"})
	}
}
