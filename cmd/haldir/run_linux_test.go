package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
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
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// patience bounds every wait of a test.
const patience = testenv.Patience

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
	m := &machine{
		t:      t,
		ns:     testenv.NewNetns(t),
		config: write(t, strings.Replace(router, `"lo"`, `"lan"`, 1)+"interval = \"100ms\"\n"),
	}
	m.runDir = filepath.Join(t.TempDir(), "run")
	m.ns.Do(t, func() {
		veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "lan"}, PeerName: "peer"}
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
	cmd.Env = append(os.Environ(), actVariable+"=1", "GORACE=atexit_sleep_ms=0")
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
	bound := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
	defer bound.Stop()
	err := cmd.Wait()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		m.t.Fatal(err)
	}
	return cmd.ProcessState.ExitCode(), text.String()
}

// serves runs haldir until the test ends, and waits until it is master.
func (m *machine) serves() {
	m.t.Helper()
	cmd, output := m.start(nil, m.runArgs(m.config)...)
	m.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			m.t.Errorf("at the end: %v: %s", err, output)
		}
	})
	m.master(whatever)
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

// master waits until the daemon reports that it is master with the address, and want accepts its status.
func (m *machine) master(want func(api.Status) bool) api.Status {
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
		if isMaster && want(last) && slices.Contains(m.addresses(), "192.0.2.100/24") {
			return last
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			m.t.Fatalf("haldir does not reach the wanted state: %v, %+v", err, last)
		}
	}
}

func whatever(api.Status) bool { return true }

// awaitPID waits until the daemon is master, and returns the ID of one of its processes.
func (m *machine) awaitPID(role string) int {
	m.t.Helper()
	status := m.master(whatever)
	return pids(status)[role]
}

func pids(s api.Status) map[string]int {
	all := make(map[string]int)
	for _, p := range s.Processes {
		all[p.Role] = p.PID
	}
	return all
}

func TestRunRefusesBeforeItTouchesAnything(t *testing.T) {
	m := newMachine(t)
	text, err := os.ReadFile(m.config)
	if err != nil {
		t.Fatal(err)
	}
	valid := string(text)
	with := func(old, new string) string { return write(t, strings.ReplaceAll(valid, old, new)) }
	sameVRID := strings.NewReplacer("edge", "other", ".100/", ".101/").Replace(valid)
	sameAddress := strings.NewReplacer("edge", "other", "51", "52").Replace(valid)
	nobody := &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	readable, err := os.CreateTemp("", "haldir-*.toml") // only root can read the test's own folder
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(readable.Name()) })
	testenv.Must(t, os.WriteFile(readable.Name(), text, 0o644))
	testenv.Must(t, readable.Chmod(0o644))
	testenv.Must(t, readable.Close())
	tests := []struct {
		name   string
		config string
		runDir string // replaces that of the machine, if set
		sys    *syscall.SysProcAttr
		want   []string
	}{
		{
			name:   "two errors",
			config: with("51", "256\ncolour = \"red\""),
			want:   []string{"haldir: 2 errors in the configuration:\n", ":4:13: ", ":5:1: "},
		},
		{
			name:   "no file",
			config: filepath.Join(t.TempDir(), "absent.toml"),
			want:   []string{"haldir: reading the configuration"},
		},
		{
			name:   "another node",
			config: with("lvs1", "lvs3"),
			want:   []string{`"lvs1"`, "lvs2, lvs3"},
		},
		{
			name:   "VRID twice",
			config: write(t, valid+sameVRID),
			want:   []string{"another [[vrrp]] block uses this router_id"},
		},
		{
			name:   "address twice",
			config: write(t, valid+sameAddress),
			want:   []string{"192.0.2.100"},
		},
		{
			name:   "service on an address that nobody holds",
			config: write(t, valid+strings.ReplaceAll(service, ".100:80", ".200:80")),
			want:   []string{"192.0.2.200"},
		},
		{
			name:   "signed adverts without a key",
			config: with("router_id", "hmac = \"enforce\"\nrouter_id"),
			want: []string{
				"haldir: hmac needs the key of the pair, and ",
				"pair.key does not exist (remedy: copy it from another node; on the first node, run haldir pair key > ",
			},
		},
		{
			name:   "no privilege",
			config: readable.Name(),
			sys:    nobody,
			want:   []string{"not enough privilege: missing CAP_NET_ADMIN and CAP_NET_RAW"},
		},
		{
			name:   "run directory that is a file",
			config: m.config,
			runDir: m.config,
			want:   []string{"not a directory"},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			addresses := m.addresses()
			sysctls := m.sysctls()
			args := m.runArgs(test.config)
			if test.runDir != "" {
				args[len(args)-1] = test.runDir // the value of --run-dir
			}
			status, output := m.run(test.sys, args...)
			if status != exitUsage {
				t.Errorf("exit status %d, want %d", status, exitUsage)
			}
			for _, part := range test.want {
				if !strings.Contains(output, part) {
					t.Errorf("the output %q lacks %q", output, part)
				}
			}
			if strings.Contains(output, "panic") || strings.Contains(output, "level=") {
				t.Errorf("the output is %q, want only an error message", output)
			}
			if got := m.addresses(); !slices.Equal(got, addresses) {
				t.Errorf("the addresses are %v, were %v", got, addresses)
			}
			if got := m.sysctls(); got != sysctls {
				t.Errorf("kernel parameters are\n%swere\n%s", got, sysctls)
			}
			if _, err := os.Stat(m.runDir); err == nil {
				t.Error("the run directory was made")
			}
		})
	}
}

func TestRunNeedsIPVSForServicesOnly(t *testing.T) {
	if _, err := os.Stat("/proc/net/ip_vs"); err == nil {
		t.Skip("this kernel has ip_vs")
	}
	m := newMachine(t)
	text, err := os.ReadFile(m.config)
	if err != nil {
		t.Fatal(err)
	}
	config := write(t, string(text)+service)
	status, output := m.run(nil, m.runArgs(config)...)
	const problem = "haldir: the configuration has 1 service: ipvs is not available in this kernel"
	explained := strings.Contains(output, problem) && strings.Contains(output, "modprobe ip_vs")
	if status != exitUsage || !explained {
		t.Errorf("exit status %d, %q; want %d and a remedy", status, output, exitUsage)
	}
}

// Earlier versions ignored conf.d, so an invalid file there must not prevent a start.
func TestInvalidFileInConfDDoesNotPreventAStart(t *testing.T) {
	m := newMachine(t)
	text, err := os.ReadFile(m.config)
	if err != nil {
		t.Fatal(err)
	}
	stale := filepath.Join(filepath.Dir(m.config), "conf.d", "stale.toml")
	testenv.Must(t, os.Mkdir(filepath.Dir(stale), 0o755))
	testenv.Must(t, os.WriteFile(stale, text, 0o644))
	status, said := m.run(nil, "check", "-c", m.config, "--run-dir", m.runDir)
	if status != exitUsage || !strings.Contains(said, "stale.toml:2:8: ") {
		t.Errorf("check: exit status %d, %q", status, said)
	}
	m.serves()
	complains := func(s api.Status) bool {
		return slices.ContainsFunc(s.Problems, func(p string) bool {
			return strings.Contains(p, "conf.d: ignored")
		})
	}
	m.master(complains)
	status, said = m.run(nil, "reload", "--run-dir", m.runDir)
	if status != exitUsage || !strings.Contains(said, "stale.toml:2:8: ") {
		t.Errorf("reload: exit status %d, %q", status, said)
	}
	if err := os.Remove(stale); err != nil {
		t.Fatal(err)
	}
	if status, said := m.run(nil, "reload", "--run-dir", m.runDir); status != exitDone {
		t.Errorf("reload without the file: exit status %d, %q", status, said)
	}
	m.master(func(s api.Status) bool { return !complains(s) })
}

func TestDaemonFromStartToStop(t *testing.T) {
	m := newMachine(t)
	sysctls := m.sysctls()
	cmd, output := m.start(nil, m.runArgs(m.config)...)
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	first := m.master(whatever)
	if got := pids(first)["supervisor"]; got != cmd.Process.Pid {
		t.Errorf("the status says that the supervisor is process %d, want %d", got, cmd.Process.Pid)
	}

	status, text := m.run(nil, m.runArgs(m.config)...)
	if status != exitUsage || !strings.Contains(text, "haldir is already running: it answers at ") {
		t.Errorf("a second run: exit status %d, %q", status, text)
	}
	status, text = m.run(nil, "cleanup", "--run-dir", m.runDir, "--socket", filepath.Join(m.runDir, "another.sock"))
	if status != exitDone || !strings.Contains(text, "haldir is running; nothing to clean up") {
		t.Errorf("cleanup while a daemon runs but does not answer: exit status %d, %q", status, text)
	}

	for _, role := range []string{"speaker", "director", "checker"} {
		before := m.awaitPID(role)
		if err := syscall.Kill(before, syscall.SIGKILL); err != nil {
			t.Fatal(err)
		}
		if !slices.Contains(m.addresses(), "192.0.2.100/24") {
			t.Errorf("the host lost the address when the %s was killed", role)
		}
		m.master(func(s api.Status) bool { return pids(s)[role] != before && pids(s)[role] != 0 })
	}
	if s := m.master(whatever); !s.Routers[0].Since.Equal(first.Routers[0].Since) {
		t.Errorf("master since %v, before the kills since %v: the role has changed",
			s.Routers[0].Since, first.Routers[0].Since)
	}

	// Further signals, such as Ctrl-C, must not shorten the handover.
	for _, signal := range []os.Signal{syscall.SIGTERM, syscall.SIGTERM, os.Interrupt} {
		if err := cmd.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
	}
	select {
	case err := <-ended:
		if err != nil {
			t.Errorf("after SIGTERM haldir ended with %v: %s", err, output)
		}
	case <-time.After(patience):
		t.Fatal("SIGTERM does not end it")
	}
	if got := m.addresses(); !slices.Equal(got, []string{"192.0.2.1/24"}) {
		t.Errorf("after the end the addresses are %v", got)
	}
	if got := m.sysctls(); got != sysctls {
		t.Errorf("after the end kernel parameters are\n%swere\n%s", got, sysctls)
	}
}

// killAll kills all processes of a node as if at the same time. It stops all of them first, so that none
// notices the death of another. It kills the supervisor last, because the kernel resumes the stopped
// children of a dead parent.
func (m *machine) killAll(processes map[string]int) {
	m.t.Helper()
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		for _, role := range []string{"speaker", "director", "checker", "supervisor"} {
			if err := syscall.Kill(processes[role], signal); err != nil {
				m.t.Error(err)
			}
		}
		if signal == syscall.SIGSTOP {
			testenv.Await(m.t, "every thread to have stopped", func() bool {
				for _, pid := range processes {
					if !stopped(pid) {
						return false
					}
				}
				return true
			})
		}
	}
}

// stopped reports whether all threads of a process are stopped.
func stopped(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
	for _, path := range threads {
		text, err := os.ReadFile(path)
		if err != nil || !strings.Contains(string(text), "T (stopped)") {
			return false
		}
	}
	return len(threads) > 0
}

func TestCleanupAfterTheDeathOfTheSupervisorWaitsForTheHandOver(t *testing.T) {
	m := newMachine(t)
	cmd, _ := m.start(nil, m.runArgs(m.config)...)
	m.master(whatever)
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_, _ = cmd.Process.Wait()
	status, output := m.run(nil, "cleanup", "--run-dir", m.runDir)
	if status != exitDone || strings.Contains(output, "resigned") {
		t.Errorf("cleanup: exit status %d, %q; want it to leave the handover to the director", status, output)
	}
	if _, err := m.client().Status(t.Context()); !errors.Is(err, api.ErrNotRunning) {
		t.Errorf("after the cleanup a director answers (%v)", err)
	}
	if got := m.addresses(); !slices.Equal(got, []string{"192.0.2.1/24"}) {
		t.Errorf("after the cleanup the addresses are %v", got)
	}
}

func TestRunningNodeIsFoundAfterItsRunDirectoryWasRemoved(t *testing.T) {
	m := newMachine(t)
	m.serves()
	before := pids(m.master(whatever))
	testenv.Await(t, "the removal of the run directory", func() bool {
		return os.RemoveAll(m.runDir) == nil
	})
	testenv.Await(t, "a new lock", func() bool {
		running, _ := supervisor.Running(m.runDir)
		return running
	})
	after := m.master(func(s api.Status) bool {
		return strings.Contains(strings.Join(s.Problems, "\n"), "removed the socket of the API")
	})
	if !maps.Equal(before, pids(after)) {
		t.Errorf("the processes are %v, were %v", pids(after), before)
	}
	status, output := m.run(nil, "cleanup", "--run-dir", m.runDir)
	if status != exitDone || !strings.Contains(output, "haldir is running") {
		t.Errorf("cleanup: exit status %d, %q", status, output)
	}
}

func TestCleanupAfterTheDeathOfAll(t *testing.T) {
	m := newMachine(t)
	sysctls := m.sysctls()
	cmd, _ := m.start(nil, m.runArgs(m.config)...)
	processes := pids(m.master(whatever))
	m.killAll(processes)
	_ = cmd.Wait()
	if !slices.Contains(m.addresses(), "192.0.2.100/24") {
		t.Fatal("the host lost the address when the processes were killed, so there is nothing to clean up")
	}
	status, output := m.run(nil, "status", "--run-dir", m.runDir)
	const leftOver = "haldir is not running here, " +
		"but this host still has 192.0.2.100/24 on lan " +
		"(remedy: start haldir, or run haldir cleanup)"
	if status != exitProblem || !strings.Contains(output, leftOver) {
		t.Errorf("status: exit status %d, %q", status, output)
	}
	status, output = m.run(nil, "cleanup", "--run-dir", m.runDir)
	if status != exitDone || !strings.Contains(output, "resigned for a crashed node") {
		t.Errorf("cleanup: exit status %d, %q", status, output)
	}
	if got := m.addresses(); !slices.Equal(got, []string{"192.0.2.1/24"}) {
		t.Errorf("after the cleanup the addresses are %v", got)
	}
	if got := m.sysctls(); got != sysctls {
		t.Errorf("after the cleanup kernel parameters are\n%swere\n%s", got, sysctls)
	}
}
