package e2e

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// occasion is the time when a director reads a file.
type occasion int

const (
	never       occasion = 0
	atStart     occasion = 1 << 0
	afterADeath occasion = 1 << 1
	always               = atStart | afterADeath
)

// files lists the files of a node and when they are read. It omits maintenance.json, whose content does
// not matter.
var files = map[string]occasion{
	"state/overrides.json": always,
	"state/health.json":    atStart,
	"state/events.jsonl":   always,
	"state/events.jsonl.1": always,
	"services.json":        always,
	"connection-sync.json": always,
	"timeouts.json":        always,
	"notify.json":          always,
	"in-force":             always,
	"undo.json":            afterADeath, // of earlier versions, like the next two
	"previous":             afterADeath,
	"in-force.earlier":     afterADeath,
	"sysctls.json":         always,
	"leaving.json":         afterADeath,
	"failed.json":          afterADeath,
	"will.json":            never,
	"will.json.new":        never,
	"previous.staged":      never,
	"director.lock":        never,
	"lock":                 never,
	api.SocketName:         atStart,
}

// A node serves without its damaged files, and reports them: after a start, and after the death of each
// process.
func TestNodeRunsWithDamagedFiles(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	fileWith := func(text string) func(string) error {
		return func(path string) error { return os.WriteFile(path, []byte(text), 0o600) }
	}
	const laterVersion = `{"version":99,"entries":{"all":"new"},"services":{"all":"new"},"at":{"all":"new"},` +
		`"until":{"all":"new"},"earlier":7,"edge":{"all":"new"}}`
	damages := []struct {
		name  string
		lines bool // a file that consists of lines loses only the damaged ones
		make  func(path string) error
	}{
		{name: "empty", lines: true, make: fileWith("")},
		{name: "cut off", lines: true, make: fileWith(`[{"ser`)},
		{name: "of a later version", lines: true, make: fileWith(laterVersion)},
		{name: "of another type", lines: true, make: fileWith("7")},
		{name: "a pipe", make: func(path string) error { return syscall.Mkfifo(path, 0o600) }},
		{name: "a folder", make: func(path string) error {
			return os.MkdirAll(filepath.Join(path, "with", "something"), 0o700)
		}},
		{name: "of somebody else", make: func(path string) error {
			if err := os.WriteFile(path, []byte("{}"), 0o600); err != nil {
				return err
			}
			return os.Chown(path, nobodyID, nobodyID)
		}},
	}
	for _, damage := range damages {
		t.Run(damage.name, func(t *testing.T) {
			m := newMachine(t)
			if err := os.MkdirAll(filepath.Join(m.runDir, "state"), 0o755); err != nil {
				t.Fatal(err)
			}
			spoil := func(except ...string) {
				t.Helper()
				for name := range files {
					if !slices.Contains(except, name) {
						replaceAtOnce(t, filepath.Join(m.runDir, name), damage.make)
					}
				}
			}
			wantReported := func(when string, now occasion, except ...string) {
				t.Helper()
				status := m.awaitMaster(anyStatus)
				problems := strings.Join(status.Problems, "\n")
				for name, read := range files {
					kept := filepath.Join(m.runDir, name) + ".damaged"
					readNow := read&now != 0
					losesOnlyLines := damage.lines && strings.Contains(name, ".jsonl")
					if !readNow || losesOnlyLines || slices.Contains(except, name) {
						continue
					}
					_, err := os.Stat(kept)
					if err != nil || !strings.Contains(problems, kept) {
						t.Errorf("%s: %v, and the status does not show the new name of %s:\n%s",
							when, err, name, problems)
					}
				}
			}
			live := []string{"lock", api.SocketName} // a running node keeps them open
			if damage.name == "of somebody else" {
				spoil("lock") // otherwise haldir may report that it is already running
			} else {
				spoil()
			}
			supervisor := m.startWithoutPrivilegeOverFiles()
			wantReported("at the start", atStart)
			m.killEach(func() { spoil(live...) })
			wantReported("after the death of the director", afterADeath)

			spoil(live...)
			if err := supervisor.Process.Kill(); err != nil {
				t.Fatal(err)
			}
			_ = supervisor.Wait()
			_, cleanup := m.run(nil, "cleanup", "--run-dir", m.runDir)
			if m.holdsVIP() {
				t.Errorf("after the death of the supervisor the address is still there: %s", cleanup)
			}
			spoil(live...)
			m.startWithoutPrivilegeOverFiles()
			wantReported("after the death of the supervisor", atStart, live...)
		})
	}
}

// replaceAtOnce replaces a file or folder with a new one, and removes what was set aside under its name. A running
// director never finds it missing or half made.
func replaceAtOnce(t *testing.T, path string, create func(path string) error) {
	t.Helper()
	scratch := t.TempDir()
	if err := os.Rename(path+".damaged", scratch+"/damaged"); !errors.Is(err, os.ErrNotExist) {
		testenv.Must(t, err)
	}
	next := scratch + "/next"
	testenv.Must(t, create(next))
	rename := func(flags uint) error { return unix.Renameat2(unix.AT_FDCWD, next, unix.AT_FDCWD, path, flags) }
	testenv.Await(t, "the replacement of "+path, func() bool { // a director's temporary files come and go
		return rename(unix.RENAME_EXCHANGE) == nil || rename(unix.RENAME_NOREPLACE) == nil
	})
}

// A node serves while its disks are full, and reports what it cannot write.
func TestNodeRunsWithFullDisks(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	mount := func(t *testing.T, dir string, flags uintptr) {
		t.Helper()
		testenv.Must(t, os.MkdirAll(dir, 0o755))
		testenv.Must(t, unix.Mount("tmpfs", dir, "tmpfs", flags, "size=256k"))
		t.Cleanup(func() { _ = unix.Unmount(dir, unix.MNT_DETACH) })
	}
	fill := func(t *testing.T, dir string) {
		t.Helper()
		tooMuch := make([]byte, 1<<20)
		err := os.WriteFile(filepath.Join(dir, "full"), tooMuch, 0o600)
		if !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("filling the folder: %v", err)
		}
	}
	tests := []struct {
		name          string
		before, after func(t *testing.T, run string)
		problem       string // empty if the node only has to keep serving
	}{
		{
			name: "full at the start",
			before: func(t *testing.T, run string) {
				mount(t, run, 0)
				fill(t, run)
			},
			problem: "no space left on device",
		},
		{
			name:   "full later",
			before: func(t *testing.T, run string) { mount(t, run, 0) },
			after:  fill,
		},
		{
			name: "a read-only state directory",
			before: func(t *testing.T, run string) {
				mount(t, filepath.Join(run, "state"), unix.MS_RDONLY)
			},
			problem: "read-only file system",
		},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			m := newMachine(t)
			c.before(t, m.runDir)
			m.startWithoutPrivilegeOverFiles()
			m.awaitMaster(anyStatus)
			if c.after != nil {
				c.after(t, m.runDir)
			}
			m.killEach(func() {})
			m.awaitMaster(func(s api.Status) bool {
				return hasProblem(s, c.problem)
			})
		})
	}
}

// killEach kills each process except the supervisor, and waits until the node has recovered. It calls meanwhile
// between the end of a process and the start of its replacement. A living director repeats a write that has failed,
// and would so undo changes of its files.
func (m *machine) killEach(meanwhile func()) {
	m.t.Helper()
	for _, role := range []string{"speaker", "checker", "director"} {
		before := pids(m.awaitMaster(hasPID(role)))
		m.whileSuspended(before["supervisor"], func() {
			m.killAndAwait(before[role])
			meanwhile()
		})
		m.awaitMaster(hasNewPID(role, before[role]))
	}
}

// whileSuspended does something while a child of the test stands still.
func (m *machine) whileSuspended(pid int, do func()) {
	m.t.Helper()
	testenv.Must(m.t, syscall.Kill(pid, syscall.SIGSTOP))
	defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()
	testenv.Await(m.t, "a process to stop", func() bool {
		var info unix.Siginfo
		err := unix.Waitid(unix.P_PID, pid, &info, unix.WSTOPPED|unix.WNOHANG, nil)
		return err == nil && info.Signo != 0
	})
	do()
}

// killAndAwait kills a process, and waits until all its threads have ended.
func (m *machine) killAndAwait(pid int) {
	m.t.Helper()
	fd, err := unix.PidfdOpen(pid, 0)
	testenv.Must(m.t, err)
	defer unix.Close(fd)
	testenv.Must(m.t, unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0))
	testenv.Await(m.t, "a process to end", func() bool {
		ended, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		return ended == 1
	})
}

// startWithoutPrivilegeOverFiles runs haldir until the test ends, as a root that cannot access files of
// other users.
func (m *machine) startWithoutPrivilegeOverFiles() *exec.Cmd {
	m.t.Helper()
	self, err := os.Executable()
	if err != nil {
		m.t.Fatal(err)
	}
	setpriv := []string{"setpriv", "--bounding-set=-dac_override,-dac_read_search", "--", self}
	args := slices.Concat(setpriv, m.runArgs(m.config))
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), actVariable+"=1")
	var output bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = &output
	m.ns.Do(m.t, func() { err = cmd.Start() })
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		if m.t.Failed() {
			m.t.Log(output.String())
		}
	})
	return cmd
}
