package e2e

import (
	"bytes"
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// server is a machine that is a real server of a service.
type server struct {
	*machine
	notes chan string // messages to systemd
	cmd   *exec.Cmd
	text  *bytes.Buffer
	ended chan error
}

const serverService = `
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
[[service.real]]
address = "192.0.2.1"
`

func newServer(t *testing.T) *server {
	t.Helper()
	s := &server{machine: newMachine(t), notes: fakeSystemd(t)}
	s.configure(serverService)
	return s
}

// fakeSystemd returns the messages that this process and its children send to the service manager.
func fakeSystemd(t *testing.T) chan string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "notify")
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "30000000")
	notes := make(chan string, 100)
	go func() {
		buffer := make([]byte, 4096)
		for {
			n, err := socket.Read(buffer)
			if err != nil {
				return
			}
			notes <- string(buffer[:n])
		}
	}()
	return notes
}

func (s *server) configure(services string) {
	s.t.Helper()
	next := s.config + ".next"
	text := routerOn("lan") + services
	if err := os.WriteFile(next, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	if err := os.Rename(next, s.config); err != nil {
		s.t.Fatal(err)
	}
}

func (s *server) startKeeper(args ...string) {
	s.t.Helper()
	command := []string{"realserver", "run", "-c", s.config, "--run-dir", s.runDir}
	s.cmd, s.text = s.start(nil, append(command, args...)...)
	cmd := s.cmd
	s.ended = make(chan error, 1)
	go func() { s.ended <- cmd.Wait() }()
	s.t.Cleanup(func() { _ = cmd.Process.Kill() })
	s.awaitNote("READY=1")
}

// awaitNote waits for a message to systemd.
func (s *server) awaitNote(want string) {
	s.t.Helper()
	timeout := time.After(patience)
	for {
		select {
		case note := <-s.notes:
			if strings.Contains(note, want) {
				return
			}
		case err := <-s.ended:
			s.t.Fatalf("it ended before it printed %q: %v", want, err)
		case <-timeout:
			s.t.Fatalf("it does not print %q", want)
		}
	}
}

// realserver runs a command of haldir realserver.
func (s *server) realserver(command string, flags ...string) (status int, output string) {
	s.t.Helper()
	args := append([]string{"realserver", command}, flags...)
	if command != "remove" {
		args = append(args, "-c", s.config)
	}
	return s.run(nil, append(args, "--run-dir", s.runDir)...)
}

// vips returns the addresses on lo, except 127.0.0.1.
func (s *server) vips() []string {
	s.t.Helper()
	all := []string{}
	s.ns.Do(s.t, func() {
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			s.t.Error(err)
			return
		}
		list := testenv.List(s.t, func() ([]netlink.Addr, error) {
			return netlink.AddrList(lo, netlink.FAMILY_V4)
		})
		for _, a := range list {
			if text := a.IPNet.String(); text != "127.0.0.1/8" {
				all = append(all, text)
			}
		}
	})
	return all
}

func (s *server) await(what string, ok func() bool) {
	s.t.Helper()
	ticker := time.NewTicker(5 * time.Millisecond)
	defer ticker.Stop()
	timeout := time.After(patience)
	for !ok() {
		select {
		case <-ticker.C:
		case <-timeout:
			s.t.Fatalf("not in time: %s; its output is %s", what, s.text)
		}
	}
}

func (s *server) awaitVIPs(want ...string) {
	s.t.Helper()
	s.await("VIPs "+strings.Join(want, ", "), func() bool {
		return slices.Equal(s.vips(), want)
	})
}

func (s *server) end() {
	s.t.Helper()
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	select {
	case err := <-s.ended:
		if err != nil {
			s.t.Errorf("after SIGTERM it ended with %v: %s", err, s.text)
		}
	case <-time.After(patience):
		s.t.Fatal("SIGTERM does not end it")
	}
}

func (s *server) status() render.ServerStatus {
	s.t.Helper()
	_, output := s.realserver("status", "--json")
	var status render.ServerStatus
	if err := json.Unmarshal([]byte(output), &status); err != nil {
		s.t.Fatalf("%v: %s", err, output)
	}
	return status
}

func TestKeeperFromStartToStop(t *testing.T) {
	s := newServer(t)
	sysctls := s.sysctls()
	s.startKeeper()
	if got := s.vips(); !slices.Equal(got, []string{"192.0.2.100/32"}) {
		t.Errorf("when it is ready the VIPs are %v", got)
	}

	// Another program removes the address, and lets the host answer ARP requests for it.
	s.ns.Do(t, func() {
		lo, err := netlink.LinkByName("lo")
		if err == nil {
			vip := &net.IPNet{IP: net.IPv4(192, 0, 2, 100), Mask: net.CIDRMask(32, 32)}
			err = netlink.AddrDel(lo, &netlink.Addr{IPNet: vip})
		}
		if err != nil {
			t.Error(err)
		}
	})
	s.awaitVIPs("192.0.2.100/32")
	// The address returns before the end of the repair, so wait for the status.
	s.await("a repair in the status", func() bool {
		k := s.status().Keeper
		return k != nil && k.Repairs == 1
	})
	s.ns.Do(t, func() {
		if err := netif.WriteSysctl("net/ipv4/conf/lan/arp_ignore", "0"); err != nil {
			t.Error(err)
		}
	})
	s.await("arp_ignore to be back", func() bool {
		return strings.Contains(s.sysctls(), "conf/lan/arp_ignore=1\n")
	})
	s.await("two repairs in the status", func() bool {
		status := s.status()
		if status.Keeper == nil || status.Running == nil || status.Connections == nil {
			return false
		}
		running := *status.Running && status.Keeper.PID == s.cmd.Process.Pid
		return running && status.Keeper.Repairs == 2 && len(status.Problems) == 0
	})
	status, output := s.realserver("status")
	repaired := strings.Contains(output, "repaired 2 times, last ")
	present := strings.Contains(output, "address 192.0.2.100/32 on lo = present, set by haldir")
	if status != exitDone || !repaired || !present {
		t.Errorf("status: %d, %s", status, output)
	}

	for _, command := range []string{"apply", "remove"} {
		status, output := s.realserver(command)
		if status != exitUsage || !strings.Contains(output, "is managing this host") {
			t.Errorf("%s while the keeper runs: exit status %d, %q", command, status, output)
		}
	}

	unknownVIP := strings.Replace(serverService, "192.0.2.100:80", "192.0.2.200:80", 1)
	s.configure(unknownVIP)
	s.awaitNote("invalid configuration")
	status, output = s.realserver("status")
	if status != exitUsage || !strings.Contains(output, "no [[vrrp]] block has the address 192.0.2.200") {
		t.Errorf("status under a configuration that is refused: %d, %s", status, output)
	}
	if got := s.vips(); !slices.Equal(got, []string{"192.0.2.100/32"}) {
		t.Errorf("under a configuration that is refused the VIPs are %v", got)
	}
	otherServer := strings.Replace(serverService, `"192.0.2.1"`, `"192.0.2.7"`, 1)
	s.configure(otherServer)
	s.awaitNote("no service lists an address of this host")
	s.awaitVIPs()
	s.configure(serverService)
	if err := s.cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	s.awaitNote("RELOADING=1\nMONOTONIC_USEC=")
	s.awaitNote("READY=1")
	s.awaitNote("WATCHDOG=1")
	s.awaitVIPs("192.0.2.100/32")

	// A crash leaves the host unchanged, which the status reports. The next run continues.
	if err := s.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	<-s.ended
	s.awaitVIPs("192.0.2.100/32")
	got := s.status()
	if len(got.Problems) != 1 || !strings.Contains(got.Problems[0], "ended without undoing its changes") {
		t.Errorf("status after a crash: %+v", got)
	}
	s.startKeeper("--leave")
	s.end()
	s.awaitVIPs("192.0.2.100/32")
	s.startKeeper()
	s.end()
	s.awaitVIPs()
	if got := s.sysctls(); got != sysctls {
		t.Errorf("after the end kernel parameters are\n%swere\n%s", got, sysctls)
	}
}

// When a keeper drains, it waits for the end of the connections to the virtual address.
func TestAKeeperDrains(t *testing.T) {
	s := newServer(t)
	s.startKeeper("--drain", "5m")
	var listener net.Listener
	var client net.Conn
	var err error
	s.ns.Do(t, func() {
		listener, err = net.Listen("tcp", "192.0.2.100:80")
		if err == nil {
			client, err = net.Dial("tcp", "192.0.2.100:80")
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = accepted.Close() }()
	got := s.status()
	if got.Connections == nil || *got.Connections != 1 {
		t.Errorf("status: %+v, want one connection", got)
	}
	if err := s.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	s.awaitNote("STOPPING=1\nEXTEND_TIMEOUT_USEC=330000000")
	s.awaitNote("draining: 1 connections")
	if got := s.vips(); !slices.Equal(got, []string{"192.0.2.100/32"}) {
		t.Errorf("while a connection is open the VIPs are %v", got)
	}
	_ = accepted.Close()
	_ = client.Close()
	select {
	case err := <-s.ended:
		if err != nil {
			t.Errorf("it ended with %v: %s", err, s.text)
		}
	case <-time.After(patience):
		t.Fatalf("it does not end when the connection has: %s", s.text)
	}
	s.awaitVIPs()
}
