package e2e

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// loggingPair is a preferred node, and a backup whose log is a pipe that the test controls.
type loggingPair struct {
	preferred, backup *machine
	daemon            *exec.Cmd // of the backup
	log               *os.File  // the reading end
	signals           string    // the file to which a hook of the backup copies its /proc/self/status
}

// startLoggingPair starts the backup with a pipe that is full.
func startLoggingPair(t *testing.T) *loggingPair {
	p := &loggingPair{signals: filepath.Join(t.TempDir(), "status")}
	text := routerOn("lan") + "interval = \"100ms\"\n"
	hook := fmt.Sprintf("[vrrp.notify]\nuser = \"root\"\nmaster = [\"/bin/cp\", \"/proc/self/status\", %q]\n", p.signals)
	p.preferred = &machine{
		t:      t,
		ns:     testenv.NewNetns(t),
		config: writeConfig(t, text),
		runDir: t.TempDir(),
	}
	p.backup = &machine{
		t:      t,
		ns:     testenv.NewNetns(t),
		config: writeConfig(t, text+hook),
		runDir: t.TempDir(),
	}
	p.preferred.ns.Connect(t, "lan", p.backup.ns)
	p.preferred.ns.Do(t, func() { testenv.Must(t, testenv.SetUp("lan", "192.0.2.1/24")) })
	p.backup.ns.Do(t, func() { testenv.Must(t, testenv.SetUp("lan", "192.0.2.2/24")) })

	reader, writer, err := os.Pipe()
	testenv.Must(t, err)
	defer writer.Close()
	p.log = reader
	size, err := unix.FcntlInt(writer.Fd(), unix.F_GETPIPE_SZ, 0)
	testenv.Must(t, err)
	_, err = writer.Write(bytes.Repeat([]byte("\n"), size))
	testenv.Must(t, err)

	args := append(p.backup.runArgs(p.backup.config), "--node", "lvs2")
	p.daemon, _ = p.backup.command(nil, args...)
	p.daemon.Stdout = writer
	p.daemon.Stderr = writer
	p.backup.ns.Do(t, func() { err = p.daemon.Start() })
	testenv.Must(t, err)
	t.Cleanup(func() {
		_ = reader.Close()
		_ = terminate(p.daemon) // unless the test has done that
	})
	return p
}

func terminate(daemon *exec.Cmd) error {
	_ = daemon.Process.Signal(syscall.SIGTERM) // Wait reports the end
	return daemon.Wait()
}

// moveTheAddress makes the backup take over, give the address back, and take over again.
func (p *loggingPair) moveTheAddress(t *testing.T) {
	p.backup.awaitMaster(anyStatus)
	preferred, _ := p.preferred.startDaemon()
	t.Cleanup(func() { _ = terminate(preferred) }) // after a failure
	p.preferred.awaitMaster(anyStatus)
	testenv.Await(t, "the backup to remove the address", func() bool {
		return !p.backup.holdsVIP()
	})
	testenv.Must(t, terminate(preferred))
	p.backup.awaitMaster(anyStatus)
}

func TestNodeWorksWhileItsLogIsBlocked(t *testing.T) {
	testenv.Long(t)
	p := startLoggingPair(t)
	p.moveTheAddress(t)

	hung := p.backup.awaitPID("director")
	testenv.Must(t, syscall.Kill(hung, syscall.SIGSTOP))
	p.backup.awaitMaster(func(s api.Status) bool {
		director := pids(s)["director"]
		return director != hung
	})

	status, output := p.backup.run(nil, "upgrade", "--run-dir", p.backup.runDir)
	if status != exitUsage || !strings.Contains(output, "the log accepts no lines") {
		t.Errorf("upgrade: exit status %d, %s; want a refusal because of the log", status, output)
	}

	testenv.Must(t, p.daemon.Process.Signal(syscall.SIGTERM))
	log, err := io.ReadAll(p.log)
	testenv.Must(t, err)
	for _, line := range []string{"process hangs: replacing it", "replacement=true", "no successor was heard"} {
		if !bytes.Contains(log, []byte(line)) {
			t.Errorf("the log lacks %q:\n%s", line, bytes.TrimSpace(log))
		}
	}
}

func TestNodeWorksAfterTheReaderOfItsLogHasEnded(t *testing.T) {
	testenv.Long(t)
	p := startLoggingPair(t)
	testenv.Must(t, p.log.Close())
	p.moveTheAddress(t)
	backup := p.backup.awaitMaster(anyStatus)
	for _, process := range backup.Processes {
		if strings.Contains(process.LastExit, "broken pipe") {
			t.Errorf("the %s ended with %s", process.Role, process.LastExit)
		}
	}

	var ignored uint64
	testenv.Await(t, "the hook", func() bool {
		status, _ := os.ReadFile(p.signals)
		_, rest, _ := strings.Cut(string(status), "SigIgn:")
		_, err := fmt.Sscanf(rest, "%x", &ignored)
		return err == nil
	})
	const sigpipeBit = 1 << (syscall.SIGPIPE - 1) // bit 0 stands for signal 1
	if ignored&sigpipeBit != 0 {
		t.Error("the hook ignores SIGPIPE")
	}
	testenv.Must(t, terminate(p.daemon))
}
