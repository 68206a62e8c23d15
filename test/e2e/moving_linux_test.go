package e2e

import (
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// moving configures addresses, routes and rules that move with the test's router.
const moving = `
also = ["198.51.100.7/32 dev lan label lan:also"]
routes = ["default via 192.0.2.254 dev lan src 192.0.2.100 table 100", "203.0.113.0/24 via 192.0.2.254"]
rules = ["from 192.0.2.100 lookup 100 priority 1000"]
`

// ip runs the ip command in the machine's namespace.
func (m *machine) ip(args ...string) string {
	m.t.Helper()
	program := testenv.Tool(m.t, "ip")
	var out []byte
	var err error
	m.ns.Do(m.t, func() { out, err = exec.Command(program, args...).CombinedOutput() })
	if err != nil {
		m.t.Fatalf("ip %s: %v: %s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

func (m *machine) appendConfig(text string) {
	m.t.Helper()
	old, err := os.ReadFile(m.config)
	if err == nil {
		err = os.WriteFile(m.config, append(old, text...), 0o644)
	}
	if err != nil {
		m.t.Fatal(err)
	}
}

func TestExtraAddressesRoutesAndRulesMoveWithTheRouter(t *testing.T) {
	m := newMachine(t)
	m.appendConfig(moving)
	snapshot := func() string {
		addresses := m.ip("-4", "address")
		routes := m.ip("-4", "route", "show", "table", "all")
		rules := m.ip("rule")
		return addresses + routes + rules
	}
	before := snapshot()
	cmd, output := m.startDaemon()
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	m.awaitMaster(anyStatus)
	testenv.Await(m.t, "the routes", func() bool {
		return m.ip("rule", "show", "priority", "1000") != ""
	})
	tests := map[string]string{
		"-4 address show dev lan": `{"local": "198.51.100.7", "prefixlen": 32, "scope": "global", "label": "lan:also"}`,
		"route show table 100": `{"dst": "default", "gateway": "192.0.2.254", "dev": "lan", "protocol": "72",
			"scope": "global", "prefsrc": "192.0.2.100"}`,
		"route show proto 72": `{"dst": "203.0.113.0/24", "gateway": "192.0.2.254", "dev": "lan"}`,
		"rule show":           `{"priority": 1000, "src": "192.0.2.100", "table": "100", "protocol": "72"}`,
	}
	for query, want := range tests {
		args := strings.Fields("-json -details " + query)
		testenv.HasObject(t, m.ip(args...), want)
	}
	status := m.awaitMaster(func(s api.Status) bool {
		return len(s.Routers[0].Addresses) == 2
	})
	a := status.Routers[0].Addresses[1]
	present := a.Present != nil && *a.Present
	if !a.Extra || a.Address != "198.51.100.7/32" || !present {
		t.Errorf("address %+v, want it present and marked as not advertised", a)
	}

	// If another program keeps removing an address, haldir restores it and reports that.
	for i := range fightsShown {
		m.ip("address", "del", "192.0.2.100/24", "dev", "lan")
		testenv.Await(m.t, "the address to be put back", m.holdsVIP)
		// A removal only counts once haldir has read the address back from the kernel.
		m.awaitMaster(func(s api.Status) bool { return s.Routers[0].Addresses[0].PutBack > i })
	}
	testenv.Await(m.t, "a report that another program keeps removing the address", func() bool {
		status := m.awaitMaster(anyStatus)
		return hasProblem(status, "another program keeps removing 192.0.2.100/24 from lan")
	})

	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if err != nil {
			t.Errorf("after SIGTERM haldir ended with %v: %s", err, output)
		}
	case <-time.After(patience):
		t.Fatal("SIGTERM does not end it")
	}
	after := snapshot()
	if after != before {
		t.Errorf("after the end:\n%s\nbefore the start:\n%s", after, before)
	}
}

// While this node is master, an advertised address has the configured interface, label and scope.
func TestAdvertisedAddressMovesWithItsAttributes(t *testing.T) {
	m := newMachine(t)
	text, err := os.ReadFile(m.config)
	if err != nil {
		t.Fatal(err)
	}
	const plain = `"192.0.2.100/24"`
	placed := plain + `, "198.51.100.8/24 dev peer label peer:0 scope link broadcast 198.51.100.127"`
	changed := strings.Replace(string(text), plain, placed, 1)
	if err := os.WriteFile(m.config, []byte(changed), 0o644); err != nil {
		t.Fatal(err)
	}
	before := m.ip("-4", "address")
	cmd, output := m.startDaemon()
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	status := m.awaitMaster(func(s api.Status) bool {
		addresses := s.Routers[0].Addresses
		if len(addresses) != 2 {
			return false
		}
		present := addresses[1].Present
		return present != nil && *present
	})
	a := status.Routers[0].Addresses[1]
	if a.Address != "198.51.100.8/24" || a.Interface != "peer" {
		t.Errorf("address %+v, want 198.51.100.8/24 on peer", a)
	}
	if a.Extra || !a.Ours {
		t.Errorf("address %+v, want an advertised address of haldir", a)
	}
	testenv.HasObject(t, m.ip("-json", "address", "show", "dev", "peer"),
		`{"local": "198.51.100.8", "prefixlen": 24, "broadcast": "198.51.100.127", "scope": "link", "label": "peer:0"}`)
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-ended:
		if err != nil {
			t.Errorf("after SIGTERM haldir ended with %v: %s", err, output)
		}
	case <-time.After(patience):
		t.Fatal("SIGTERM does not end it")
	}
	if after := m.ip("-4", "address"); after != before {
		t.Errorf("after the end:\n%s\nbefore the start:\n%s", after, before)
	}
}

// fightsShown is the number of removals after which the status reports a problem.
const fightsShown = 4

func TestCleanupLeavesNoAddressOrRoute(t *testing.T) {
	m := newMachine(t)
	withIPv6 := strings.Replace(moving, `lan:also"`, `lan:also", "2001:db8::100/64 dev lan"`, 1)
	m.appendConfig(withIPv6)
	rules := m.ip("rule")
	showIPv6 := func() string { return m.ip("-6", "address", "show", "to", "2001:db8::100") }
	cmd, _ := m.startDaemon()
	processes := m.awaitPIDs()
	testenv.Await(m.t, "the routes and the address of IPv6", func() bool {
		return m.ip("rule") != rules && showIPv6() != ""
	})
	m.killAll(processes)
	_ = cmd.Wait()
	if showIPv6() == "" {
		t.Error("the address of IPv6 is gone before the cleanup")
	}
	status, output := m.run(nil, "cleanup", "--run-dir", m.runDir)
	if status != exitDone {
		t.Errorf("cleanup: exit status %d, %q", status, output)
	}
	got := m.addresses()
	if !slices.Equal(got, []string{"192.0.2.1/24"}) || showIPv6() != "" {
		t.Errorf("after the cleanup the addresses are %v and %q", got, showIPv6())
	}
	if got := m.ip("rule"); got != rules {
		t.Errorf("after the cleanup the rules are %q, want %q", got, rules)
	}
	if got := m.ip("route", "show", "proto", "72"); got != "" {
		t.Errorf("after the cleanup there is %q", got)
	}
}
