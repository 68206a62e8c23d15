package e2e

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// patience bounds every wait of a test.
const patience = testenv.Patience

// nobodyID is the ID of the user nobody, and of its group.
const nobodyID = 65534

// writeFile writes text to a file, or ends the test.
func writeFile(t *testing.T, path, text string, mode os.FileMode) {
	t.Helper()
	err := os.WriteFile(path, []byte(text), mode)
	testenv.Must(t, err)
}

// machine is a network namespace with an interface "lan", and the run directory of a haldir in it.
type machine struct {
	t      *testing.T
	ns     *testenv.Netns
	config string
	runDir string
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	config := routerOn("lan") + "interval = \"100ms\"\n"
	m := &machine{
		t:      t,
		ns:     testenv.NewNetns(t),
		config: writeConfig(t, config),
	}
	m.runDir = filepath.Join(t.TempDir(), "run")
	m.ns.Do(t, func() {
		veth := &netlink.Veth{Name: "lan", PeerName: "peer"}
		testenv.Must(t, netlink.LinkAdd(veth))
		testenv.Must(t, testenv.SetUp("lan", "192.0.2.1/24"))
		testenv.Must(t, testenv.SetUp("peer"))
	})
	testenv.Await(t, "carrier on lan", func() (up bool) {
		m.ns.Do(t, func() { up = testenv.Running("lan") })
		return up
	})
	return m
}

// addresses returns the IPv4 addresses of the interface.
func (m *machine) addresses() []string {
	m.t.Helper()
	var all []string
	m.ns.Do(m.t, func() {
		link, err := netlink.LinkByName("lan")
		if err != nil {
			m.t.Error(err)
			return
		}
		list := testenv.List(m.t, func() ([]netlink.Addr, error) {
			return netlink.AddrList(link, netlink.FAMILY_V4)
		})
		for _, a := range list {
			all = append(all, a.IPNet.String())
		}
	})
	return all
}

// holdsVIP reports whether the interface has the virtual address.
func (m *machine) holdsVIP() bool {
	m.t.Helper()
	return slices.Contains(m.addresses(), "192.0.2.100/24")
}

// sysctls returns the kernel parameters that a director may change.
func (m *machine) sysctls() string {
	m.t.Helper()
	var all strings.Builder
	m.ns.Do(m.t, func() {
		names := []string{"arp_ignore", "arp_announce", "arp_filter", "rp_filter", "forwarding", "send_redirects"}
		for _, name := range names {
			for _, where := range []string{"all", "lan"} {
				path := "net/ipv4/conf/" + where + "/" + name
				value, err := netif.ReadSysctl(path)
				if err != nil {
					m.t.Error(err)
				}
				all.WriteString(path + "=" + value + "\n")
			}
		}
	})
	return all.String()
}

func (m *machine) sysctl(path string) (value string) {
	m.t.Helper()
	var err error
	m.ns.Do(m.t, func() { value, err = netif.ReadSysctl(path) })
	if err != nil {
		m.t.Error(err)
	}
	return value
}

// start starts haldir as a process in the namespace.
func (m *machine) start(sys *syscall.SysProcAttr, args ...string) (*exec.Cmd, *bytes.Buffer) {
	m.t.Helper()
	cmd, output := m.command(sys, args...)
	var err error
	m.ns.Do(m.t, func() { err = cmd.Start() })
	if err != nil {
		m.t.Fatal(err)
	}
	return cmd, output
}

// command returns a haldir command to start in the namespace.
func (m *machine) command(sys *syscall.SysProcAttr, args ...string) (*exec.Cmd, *bytes.Buffer) {
	var output bytes.Buffer
	cmd := exec.Command("/proc/self/exe", args...)
	cmd.Env = append(os.Environ(), actVariable+"=1")
	cmd.Stdout = &output
	cmd.Stderr = &output
	cmd.SysProcAttr = sys
	// The children of a killed daemon keep its output open.
	cmd.WaitDelay = patience
	return cmd, &output
}

// run runs a haldir command and waits for its end.
func (m *machine) run(sys *syscall.SysProcAttr, args ...string) (status int, output string) {
	m.t.Helper()
	cmd, text := m.start(sys, args...)
	killTimer := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
	defer killTimer.Stop()
	err := cmd.Wait()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		m.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), text.String()
}

// startDaemon starts haldir run with the configuration of the machine. The caller must end it.
func (m *machine) startDaemon() (*exec.Cmd, *bytes.Buffer) {
	m.t.Helper()
	args := m.runArgs(m.config)
	return m.start(nil, args...)
}

// startAsMaster runs haldir until the test ends, and waits until it is master.
func (m *machine) startAsMaster() {
	m.t.Helper()
	cmd, output := m.startDaemon()
	m.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			m.t.Errorf("at the end: %v: %s", err, output)
		}
	})
	m.awaitMaster(anyStatus)
}

func (m *machine) runArgs(config string) []string {
	return []string{
		"run", "-c", config, "--node", "lvs1", "--uptime", "1h",
		"--state-dir", filepath.Join(m.runDir, "state"), "--run-dir", m.runDir,
	}
}

// client returns a new client of the daemon's API.
func (m *machine) client() *api.Client {
	return api.NewClient(filepath.Join(m.runDir, api.SocketName))
}

// awaitMaster waits until the daemon reports that it is master with the address, and want accepts its status.
func (m *machine) awaitMaster(want func(api.Status) bool) api.Status {
	m.t.Helper()
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	ctx, cancel := context.WithTimeout(m.t.Context(), patience)
	defer cancel()
	var last api.Status
	var err error
	for {
		last, err = m.client().Status(ctx)
		isMaster := err == nil && len(last.Routers) == 1 && last.Routers[0].State == "master"
		if isMaster && want(last) && m.holdsVIP() {
			return last
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			m.t.Fatalf("haldir does not reach the wanted state: %v, %+v", err, last)
		}
	}
}

func anyStatus(api.Status) bool { return true }

// hasPID returns a condition that is met if a process runs in the role.
func hasPID(role string) func(api.Status) bool {
	return func(s api.Status) bool {
		pid := pids(s)[role]
		return pid != 0
	}
}

// hasNewPID returns a condition that is met if a process other than old runs in the role.
func hasNewPID(role string, old int) func(api.Status) bool {
	return func(s api.Status) bool {
		pid := pids(s)[role]
		return pid != 0 && pid != old
	}
}

// hasProblem reports whether the problems in a status contain text. It is always true for an empty text.
func hasProblem(s api.Status, text string) bool {
	problems := strings.Join(s.Problems, "\n")
	return strings.Contains(problems, text)
}

// awaitPIDs waits until the daemon is master, and returns the IDs of its processes by role.
func (m *machine) awaitPIDs() map[string]int {
	m.t.Helper()
	status := m.awaitMaster(anyStatus)
	return pids(status)
}

// awaitPID waits until the daemon is master, and returns the ID of one of its processes.
func (m *machine) awaitPID(role string) int {
	m.t.Helper()
	status := m.awaitMaster(anyStatus)
	return pids(status)[role]
}

func pids(s api.Status) map[string]int {
	all := make(map[string]int)
	for _, p := range s.Processes {
		all[p.Role] = p.PID
	}
	return all
}
