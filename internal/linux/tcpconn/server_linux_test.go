package tcpconn

import (
	"errors"
	"net"
	"os"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// startServer starts a process that's the only one to listen on some ports.
func startServer(t *testing.T, ports ...int) {
	var files []*os.File
	for _, port := range ports {
		listener, err := net.ListenTCP("tcp4", &net.TCPAddr{Port: port})
		testenv.Must(t, err)
		file, err := listener.File()
		testenv.Must(t, err)
		defer file.Close()
		defer listener.Close()
		files = append(files, file)
	}
	startSuspended(t, files...)
}

// Without systemd, or with Docker's proxies, unrelated programs share both their user and their cgroup.
func TestProcessesWithTheSameOwnerAreDifferentServers(t *testing.T) {
	testenv.NewNetns(t).Do(t, func() {
		startServer(t, 80, 443)
		startServer(t, 3000)
		for port, want := range map[uint16]bool{80: true, 443: true, 3000: false, 8080: false} {
			if got := SameServer(t.Context(), port, []uint16{80}); got != want {
				t.Errorf("port %d belongs to the server on port 80: %v", port, got)
			}
		}
	})
}

func TestSandboxTellsServersApartByTheirOwner(t *testing.T) {
	testenv.Root(t)
	var ports []uint16
	for range 2 {
		listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)})
		testenv.Must(t, err)
		ports = append(ports, uint16(listener.Addr().(*net.TCPAddr).Port))
		file, err := listener.File()
		testenv.Must(t, err)
		startSuspended(t, file)
		testenv.Must(t, errors.Join(file.Close(), listener.Close()))
	}
	inSandbox(t, func() {
		if !SameServer(t.Context(), ports[0], ports[1:]) {
			t.Error("ports with the same owner count as different servers, although their processes are hidden")
		}
	})
}
