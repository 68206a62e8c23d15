package tcpconn

import (
	"net"
	"net/netip"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// startSuspended starts a process that has some files open, and returns when it has been suspended.
func startSuspended(t *testing.T, files ...*os.File) {
	process := exec.Command("sleep", "1000")
	process.ExtraFiles = files
	testenv.Must(t, process.Start())
	t.Cleanup(func() {
		_ = process.Process.Kill()
		_ = process.Wait()
	})
	testenv.Must(t, process.Process.Signal(unix.SIGSTOP))
	testenv.Must(t, unix.Waitid(unix.P_PID, process.Process.Pid, new(unix.Siginfo), unix.WSTOPPED, nil))
}

// idleServer returns the listener of a server with one idle connection, and a Flow for its port.
func idleServer(t *testing.T) (*os.File, []Flow) {
	listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)})
	testenv.Must(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	client, err := net.Dial("tcp", listener.Addr().String())
	testenv.Must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	accepted, err := listener.Accept()
	testenv.Must(t, err)
	t.Cleanup(func() { _ = accepted.Close() })
	file, err := listener.File()
	testenv.Must(t, err)
	t.Cleanup(func() { _ = file.Close() })
	return file, []Flow{{Local: netip.MustParseAddrPort(listener.Addr().String())}}
}

func TestSuspendedServerServesNobody(t *testing.T) {
	testenv.NewNetns(t).Do(t, func() {
		listener, flows := idleServer(t)
		other, _ := idleServer(t)
		startSuspended(t, other)
		if Suspended(t.Context(), flows, []string{"sleep"}) {
			t.Error("the process on another port counts as the server")
		}
		startSuspended(t, listener)
		testenv.Await(t, "the idle connection to count as ignored", func() bool {
			return !Serves(t.Context(), []netip.Addr{flows[0].Local.Addr()})
		})
	})
}

// inSandbox runs do without capabilities, which hides the open files of root's other processes.
func inSandbox(t *testing.T, do func()) {
	osthread.Do(func() {
		var none [2]unix.CapUserData
		if err := unix.Capset(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &none[0]); err != nil {
			t.Error(err)
		}
		do()
	})
}

func TestSandboxFindsASuspendedServerByItsName(t *testing.T) {
	testenv.Root(t)
	_, flows := idleServer(t)
	startSuspended(t)
	inSandbox(t, func() {
		for program, want := range map[string]bool{"sleep": true, "slee": false} {
			if got := Suspended(t.Context(), flows, []string{program}); got != want {
				t.Errorf("with a tracker for %q, the server is suspended: %v", program, got)
			}
		}
	})
}
