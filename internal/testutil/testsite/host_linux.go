package testsite

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// ConfigPath is where haldir looks for its configuration.
const ConfigPath = "/etc/haldir/haldir.toml"

// Host is a machine with its own /etc, an empty /var/lib, and haldir. It boots when it first needs a file or a process,
// so a host that only has sockets costs no more than a namespace.
type Host struct {
	Name  string
	Netns *testenv.Netns
	// Disk is a directory with everything that survives a power failure: etc is /etc/haldir, and state is
	// /var/lib/haldir.
	Disk string

	site     *Site
	cables   []cable
	gateways []string
	daemons  []*Daemon

	mu      sync.Mutex
	machine *testenv.Machine // nil until it boots
}

// Host adds a host without cables.
func (s *Site) Host(name string) *Host {
	s.Helper()
	h := &Host{Name: name, Netns: testenv.NewNetns(s), Disk: s.TempDir(), site: s}
	testenv.Must(s, os.Mkdir(h.Disk+"/etc", 0o755))
	testenv.Must(s, os.Mkdir(h.Disk+"/state", 0o755))
	return h
}

func (h *Host) booted() *testenv.Machine {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.machine == nil {
		const mountDisk = "mount --bind '%[1]s/etc' /etc/haldir; mount --mkdir --bind '%[1]s/state' /var/lib/haldir"
		h.machine = testenv.NewHost(h.site, h.Netns, h.Name, h.site.Program)
		h.machine.Run(h.site, fmt.Sprintf(mountDisk, h.Disk))
	}
	return h.machine
}

// Crash ends all processes, and discards all files but the disk. The network stays as it is.
func (h *Host) Crash() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.machine != nil {
		h.machine.Crash()
		h.machine = nil
	}
	for _, d := range h.daemons {
		_ = d.Wait() // it was killed
	}
}

// Write writes a file and creates its directory.
func (h *Host) Write(name, text string, mode os.FileMode) {
	h.site.Helper()
	h.booted().Write(h.site, name, text, mode)
}

// API returns a client of the haldir that runs on the host.
func (h *Host) API() *api.Client {
	return api.NewClient(h.booted().Root() + "/run/haldir/" + api.SocketName)
}

// Enter returns the command that runs its further arguments on the host.
func (h *Host) Enter() []string { return h.booted().Enter() }

// command prepares a script, for which a shell stays the child of nsenter. nsenter would stop for good with a child
// that is suspended.
func (h *Host) command(script string) *exec.Cmd {
	return h.program("bash", "-ec", script+"\nexit")
}

func (h *Host) program(argv ...string) *exec.Cmd {
	args := append(h.Enter(), argv...)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = h.site.env
	return cmd
}

// Try runs a script, and returns its output. The script ends at the first error. If it hangs, Try ends all processes
// of the host.
func (h *Host) Try(script string) (string, error) { return h.output(h.command(script)) }

// TryProgram is like Try for one program. It needs no shell, which is slow in the test VM.
func (h *Host) TryProgram(argv ...string) (string, error) { return h.output(h.program(argv...)) }

func (h *Host) output(cmd *exec.Cmd) (string, error) {
	watchdog := time.AfterFunc(h.site.hangTimeout(), h.booted().Crash)
	defer watchdog.Stop()
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// Run is like Try, but an error fails the test.
func (h *Host) Run(script string) string {
	h.site.Helper()
	out, err := h.Try(script)
	if err != nil {
		h.site.Fatalf("%s# %s: %v\n%s", h.Name, script, err, out)
	}
	return out
}

// ExitStatus returns the exit status in an error of Try, or -1 if it has none.
func ExitStatus(err error) int {
	if err == nil {
		return 0
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode()
	}
	return -1
}
