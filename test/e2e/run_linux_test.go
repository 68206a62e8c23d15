package e2e

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestRunRefusesBeforeItTouchesAnything(t *testing.T) {
	m := newMachine(t)
	text, err := os.ReadFile(m.config)
	if err != nil {
		t.Fatal(err)
	}
	valid := string(text)
	configWith := func(old, new string) string {
		changed := strings.ReplaceAll(valid, old, new)
		return writeConfig(t, changed)
	}
	sameVRID := strings.NewReplacer("edge", "other", ".100/", ".101/").Replace(valid)
	sameAddress := strings.NewReplacer("edge", "other", "router_id = 51", "router_id = 52").Replace(valid)
	serviceWithoutVIP := strings.ReplaceAll(service, ".100:80", ".200:80")
	nobody := &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobodyID, Gid: nobodyID}}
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
			config: configWith("router_id = 51", "router_id = 256\ncolour = \"red\""),
			want:   []string{"haldir: 2 errors in the configuration:\n", ":4:13: ", ":5:1: "},
		},
		{
			name:   "no file",
			config: filepath.Join(t.TempDir(), "absent.toml"),
			want:   []string{"haldir: reading the configuration"},
		},
		{
			name:   "another node",
			config: configWith("lvs1", "lvs3"),
			want:   []string{`"lvs1"`, "lvs2, lvs3"},
		},
		{
			name:   "VRID twice",
			config: writeConfig(t, valid+sameVRID),
			want:   []string{"another [[vrrp]] block uses this router_id"},
		},
		{
			name:   "address twice",
			config: writeConfig(t, valid+sameAddress),
			want:   []string{"192.0.2.100"},
		},
		{
			name:   "service on an address that nobody holds",
			config: writeConfig(t, valid+serviceWithoutVIP),
			want:   []string{"192.0.2.200"},
		},
		{
			name:   "signed adverts without a key",
			config: configWith("router_id", "hmac = \"enforce\"\nrouter_id"),
			want: []string{
				"haldir: hmac needs the pair key, and ",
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
	testenv.NoIPVS(t)
	m := newMachine(t)
	text, err := os.ReadFile(m.config)
	if err != nil {
		t.Fatal(err)
	}
	config := writeConfig(t, string(text)+service)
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
	confD := filepath.Join(filepath.Dir(m.config), "conf.d")
	stale := filepath.Join(confD, "stale.toml")
	testenv.Must(t, os.Mkdir(confD, 0o755))
	testenv.Must(t, os.WriteFile(stale, text, 0o644))
	status, said := m.run(nil, "check", "-c", m.config, "--run-dir", m.runDir)
	if status != exitUsage || !strings.Contains(said, "stale.toml:2:8: ") {
		t.Errorf("check: exit status %d, %q", status, said)
	}
	m.startAsMaster()
	complains := func(s api.Status) bool {
		return hasProblem(s, "conf.d: ignored")
	}
	m.awaitMaster(complains)
	status, said = m.run(nil, "reload", "--run-dir", m.runDir)
	if status != exitUsage || !strings.Contains(said, "stale.toml:2:8: ") {
		t.Errorf("reload: exit status %d, %q", status, said)
	}
	if err := os.Remove(stale); err != nil {
		t.Fatal(err)
	}
	status, said = m.run(nil, "reload", "--run-dir", m.runDir)
	if status != exitDone {
		t.Errorf("reload without the file: exit status %d, %q", status, said)
	}
	m.awaitMaster(func(s api.Status) bool { return !complains(s) })
}

func TestDaemonFromStartToStop(t *testing.T) {
	m := newMachine(t)
	sysctls := m.sysctls()
	cmd, output := m.startDaemon()
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	first := m.awaitMaster(anyStatus)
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
		if !m.holdsVIP() {
			t.Errorf("the host lost the address when the %s was killed", role)
		}
		m.awaitMaster(hasNewPID(role, before))
	}
	last := m.awaitMaster(anyStatus)
	firstSince := first.Routers[0].Since
	lastSince := last.Routers[0].Since
	if !lastSince.Equal(firstSince) {
		t.Errorf("master since %v, before the kills since %v: the role has changed", lastSince, firstSince)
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
	signalAll := func(signal syscall.Signal) {
		for _, role := range []string{"speaker", "director", "checker", "supervisor"} {
			if err := syscall.Kill(processes[role], signal); err != nil {
				m.t.Error(err)
			}
		}
	}
	signalAll(syscall.SIGSTOP)
	testenv.Await(m.t, "every thread to have stopped", func() bool {
		for _, pid := range processes {
			if !stopped(pid) {
				return false
			}
		}
		return true
	})
	signalAll(syscall.SIGKILL)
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
	cmd, _ := m.startDaemon()
	m.awaitMaster(anyStatus)
	if locked, err := supervisor.Locked(m.runDir, "director.lock"); !locked {
		t.Errorf("the director holds no lock for the cleanup to wait for (%v)", err)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_, _ = cmd.Process.Wait()
	t.Cleanup(func() { _ = cmd.Wait() }) // waits for its children, which may still write to the run directory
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

// removeRunDir removes the run directory. It retries, because the daemon may create a file there at the same time.
func (m *machine) removeRunDir() {
	m.t.Helper()
	testenv.Await(m.t, "the removal of the run directory", func() (removed bool) {
		err := os.RemoveAll(m.runDir)
		return err == nil
	})
}

func TestRunningNodeIsFoundAfterItsRunDirectoryWasRemoved(t *testing.T) {
	m := newMachine(t)
	m.startAsMaster()
	before := m.awaitPIDs()
	m.removeRunDir()
	testenv.Await(t, "a new lock", func() bool {
		running, _ := supervisor.Running(m.runDir)
		return running
	})
	after := m.awaitMaster(func(s api.Status) bool {
		return hasProblem(s, "removed the socket of the API")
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
	cmd, _ := m.startDaemon()
	processes := m.awaitPIDs()
	m.killAll(processes)
	_ = cmd.Wait()
	if !m.holdsVIP() {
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
