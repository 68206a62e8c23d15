package e2e

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestRebootLosesNoRequest reboots a node like a container, whose systemd starts and stops HAProxy and haldir as
// their units say. A client connects to the address all the time. Another unit runs only on the master, and must not
// stop before the handover.
func TestRebootLosesNoRequest(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	lan := newNetwork(t, "192.0.2.100")
	// A virtual router with units cannot linger. With preemption, the VIP returns as early as it can after the boot.
	config := proxyExample(t) + "linger = \"0s\"\npreempt_delay = \"30s\"\n"
	units := lan.writeUnits("lvs1", config+"units = [\"held.service\"]\n") // lvs2 has no systemd
	const held = "[Service]\nExecStart=/bin/sleep infinity\n"
	writeFile(t, filepath.Join(units, "systemd/user/held.service"), held, 0o644)
	awaitUnit := func(c *container) {
		t.Helper()
		testenv.Await(t, "the unit of the master", func() bool {
			state, _ := c.inside("systemctl", "is-active", "held.service")
			return state == "active\n"
		})
	}

	first := lan.boot("lvs1", units)
	lan.awaitHolder("lvs1", "lvs2")
	lan.startHAProxy("lvs2")
	lan.startHaldir("lvs2", config)
	testenv.Await(t, "lvs2 to be able to take over", func() bool {
		return strings.Contains(first.haldir("status"), "lvs2 can take over")
	})

	// A restart of haldir does not stop the other unit.
	const since = "InactiveExitTimestampMonotonic"
	before := first.systemctl("show", "haldir-handover", "--property", since)
	first.systemctl("restart", "haldir")
	after := first.systemctl("show", "haldir-handover", "--property", since)
	if after != before || !strings.HasPrefix(after, since+"=") {
		t.Errorf("haldir-handover changed with a restart of haldir: %q, then %q", before, after)
	}
	lan.awaitHolder("lvs1", "lvs2")
	awaitUnit(first)

	first.systemctl("exit", "--no-block")
	lan.serveUntil("the end of the shutdown", first.ended)
	if !lan.holds("lvs2") {
		t.Error("lvs2 does not have the address after the shutdown of lvs1")
	}
	second := lan.boot("lvs1", units)
	lan.serveUntil("the return of the address", func() bool {
		return lan.holdsAlone("lvs1", "lvs2")
	})
	awaitUnit(second)

	// Without another node, the shutdown does not wait until systemd gives up.
	lan.running["lvs2"].Signal(syscall.SIGKILL)
	second.systemctl("exit", "--no-block")
	testenv.Await(t, "the end of the shutdown", second.ended)
	results, err := os.ReadFile(lan.resultsFile())
	if err != nil || string(results) != "active\nsuccess\nactive\nsuccess\n" {
		t.Errorf("at the handovers: %q (%v), want an active unit and success at both shutdowns", results, err)
	}
}

// proxyExample returns the packaged example of a pair of proxies, for nodes called lvs1 and lvs2.
func proxyExample(t *testing.T) string {
	t.Helper()
	text := testenv.Page(t, "etc/examples/proxy-pair.toml")
	return strings.NewReplacer("web1 ", "lvs1 ", "web2 ", "lvs2 ").Replace(text)
}

// TestRebootWaitsForAnOpenConnection checks that systemd keeps HAProxy running until the last connection has ended.
func TestRebootWaitsForAnOpenConnection(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	lan := newNetwork(t, "192.0.2.100")
	units := lan.writeUnits("lvs1", proxyExample(t))
	patientProxy := strings.Replace(haproxyText, "timeout client 1s", "timeout client 10m", 1)
	writeFile(t, lan.writeHAProxyConfig("lvs1"), patientProxy, 0o644)
	node := lan.boot("lvs1", units)
	lan.awaitHolder("lvs1", "lvs2")
	lan.startHAProxy("lvs2")
	lan.startHaldir("lvs2", proxyExample(t))
	testenv.Await(t, "lvs2 to be able to take over", func() bool {
		return strings.Contains(node.haldir("status"), "lvs2 can take over")
	})

	conn, err := lan.dial("192.0.2.100:80")
	testenv.Must(t, err)
	defer conn.Close()
	askOver(t, conn)

	node.systemctl("exit", "--no-block")
	waiting := regexp.MustCompile(`waiting for .*connections?, \w+ left`)
	testenv.Await(t, "the shutdown to wait", func() bool {
		log, _ := os.ReadFile(filepath.Join(lan.dir, "lvs1.log"))
		return waiting.Match(log)
	})
	lan.awaitHolder("lvs2", "lvs1")
	askOver(t, conn)
	testenv.Must(t, conn.Close())
	testenv.Await(t, "the end of the shutdown", node.ended)
}

// askOver sends an HTTP request over an open connection. It must be answered with status 200.
func askOver(t *testing.T, conn net.Conn) {
	t.Helper()
	testenv.Must(t, conn.SetDeadline(time.Now().Add(patience)))
	_, err := fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: lab\r\n\r\n")
	testenv.Must(t, err)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	testenv.Must(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatalf("the answer is %s", response.Status)
	}
}

// TestRebootWithTheProxyAsAUnit reboots a node whose proxy may run only on the master. No node runs it for a moment, so
// a client has to wait. But it is not refused.
func TestRebootWithTheProxyAsAUnit(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	lan := newNetwork(t, "192.0.2.100")
	const config = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { lvs1 = 150, lvs2 = 100 }
interval = "1s"
addresses = ["192.0.2.100/24"]
units = ["haproxy.service"]
`
	homes := make(map[string]string)
	for _, node := range []string{"lvs1", "lvs2"} {
		homes[node] = lan.writeUnits(node, config)
		units := filepath.Join(homes[node], "systemd/user")
		testenv.Must(t, os.Remove(filepath.Join(units, "multi-user.target.wants/haproxy.service")))
		proxy := fmt.Sprintf("[Service]\nType=notify\nExecStart=%s -Ws -f %s\nSuccessExitStatus=143\n",
			testenv.Program(t, "haproxy", "haproxy"), lan.writeHAProxyConfig(node))
		writeFile(t, filepath.Join(units, "haproxy.service"), proxy, 0o644)
	}
	runsProxy := func(c *container) bool {
		state, _ := c.inside("systemctl", "is-active", "haproxy.service")
		return state == "active\n"
	}
	first := lan.boot("lvs1", homes["lvs1"])
	testenv.Await(t, "the proxy on lvs1", func() bool { return runsProxy(first) })
	other := lan.boot("lvs2", homes["lvs2"])
	testenv.Await(t, "lvs2 to be able to take over", func() bool {
		return strings.Contains(first.haldir("status"), "lvs2 can take over")
	})

	lan.mayWait = true
	first.systemctl("exit", "--no-block")
	lan.serveUntil("the end of the shutdown", first.ended)
	if !runsProxy(other) {
		t.Error("lvs2 does not run the proxy after the shutdown of lvs1")
	}
	lan.boot("lvs1", homes["lvs1"])
	lan.serveUntil("the return of the address", func() bool {
		return lan.holdsAlone("lvs1", "lvs2")
	})
	lan.serveUntil("one more request", func() bool { return true })
}

// serveUntil connects to the address all the time until a condition is met. Each connection must succeed, and unless
// mayWait is set, with its first packet.
func (lan *network) serveUntil(what string, met func() bool) {
	lan.Helper()
	address := net.JoinHostPort(lan.vip.String(), "80")
	count := 0
	cut := false // the previous connection was cut
	testenv.Await(lan.T, what, func() bool {
		conn, err := lan.dial(address)
		cutWhileDialing := errors.Is(err, syscall.ECONNRESET) // after the handshake, but before dial returned
		if cutWhileDialing && !cut {
			cut = true
			return false
		}
		if err != nil {
			lan.Fatalf("after %d requests: %v", count, err)
		}
		defer conn.Close()
		count++
		if retransmissions(lan, conn) > 0 && !lan.mayWait {
			lan.Fatalf("until %s, the first packet of connection %d was lost", what, count)
		}
		_ = conn.SetDeadline(time.Now().Add(patience))
		_, _ = fmt.Fprint(conn, "GET / HTTP/1.0\r\n\r\n")
		// A connection that is open while the address moves is cut, so a client has to repeat that request.
		line, err := bufio.NewReader(conn).ReadString('\n')
		cutAgain := err != nil && cut
		wrongAnswer := err == nil && !strings.Contains(line, " 200 ")
		if cutAgain || wrongAnswer {
			lan.Fatalf("after %d requests the answer is %q (%v)", count, line, err)
		}
		cut = err != nil
		return met()
	})
	lan.Logf("until %s: %d requests", what, count)
}

// retransmissions returns the number of packets that the kernel has repeated for a connection.
func retransmissions(t testing.TB, conn net.Conn) (packets uint32) {
	t.Helper()
	raw, err := conn.(*net.TCPConn).SyscallConn()
	testenv.Must(t, err)
	var info *unix.TCPInfo
	controlErr := raw.Control(func(fd uintptr) {
		info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	})
	testenv.Must(t, controlErr)
	testenv.Must(t, err)
	return info.Total_retrans
}

// resultsFile returns the file to which systemd writes whether the unit of the master runs half a second after a
// shutdown has begun, and how haldir-handover.service has ended.
func (lan *network) resultsFile() string { return filepath.Join(lan.dir, "results") }

// writeUnits writes the units of a node and returns systemd's directory of configurations.
func (lan *network) writeUnits(node, config string) string {
	lan.Helper()
	self, err := os.Executable()
	testenv.Must(lan.T, err)
	configFile := lan.write(node+".toml", config)
	run := fmt.Sprintf("%s run -c %s --node %s --uptime 1h --state-dir %s/%s-state\n",
		self, configFile, node, lan.dir, node)
	home := filepath.Join(lan.dir, node+"-home")
	units := filepath.Join(home, "systemd/user")
	log := filepath.Join(lan.dir, node+".log")
	lan.Cleanup(func() {
		text, _ := os.ReadFile(log)
		if lan.Failed() {
			lan.Logf("%s:\n%s", node, text)
		}
	})
	wanted := filepath.Join(units, "multi-user.target.wants")
	testenv.Must(lan.T, os.MkdirAll(wanted, 0o755))
	adapt := strings.NewReplacer(
		"/usr/sbin/haldir run\n", run,
		"/usr/sbin/haldir", self,
		"[Service]\n", "[Service]\nStandardOutput=append:"+log+"\nStandardError=append:"+log+"\n",
	)
	originals := []string{
		"/lib/systemd/system/multi-user.target", "/lib/systemd/system/graphical.target",
		"../../etc/systemd/haldir.service", "../../etc/systemd/haldir-handover.service",
	}
	for _, file := range originals {
		text, err := os.ReadFile(file)
		testenv.Must(lan.T, err)
		unit := adapt.Replace(string(text))
		name := filepath.Base(file)
		if name == "haldir-handover.service" {
			results := lan.resultsFile()
			recordState := "ExecStop=-/bin/sh -c 'sleep 0.5; systemctl is-active held.service >>" + results + "'\n"
			unit = strings.Replace(unit, "ExecStop=", recordState+"ExecStop=", 1)
			unit += "ExecStopPost=/bin/sh -c 'echo $SERVICE_RESULT >>" + results + "'\n"
		}
		writeFile(lan.T, filepath.Join(units, name), unit, 0o644)
	}
	// The proxy starts after haldir, like one that uses an address that haldir sets.
	proxy := fmt.Sprintf("[Unit]\nAfter=haldir.service\n[Service]\nExecStart=%s -db -f %s\nSuccessExitStatus=143\n",
		testenv.Program(lan, "haproxy", "haproxy"), lan.writeHAProxyConfig(node))
	writeFile(lan.T, filepath.Join(units, "haproxy.service"), proxy, 0o644)
	testenv.Must(lan.T, os.Symlink("graphical.target", filepath.Join(units, "default.target")))
	for _, unit := range []string{"haldir.service", "haproxy.service"} {
		testenv.Must(lan.T, os.Symlink("../"+unit, filepath.Join(wanted, unit)))
	}
	return home
}

// container is a node that runs systemd in its own namespaces.
type container struct {
	*network
	cmd  *exec.Cmd
	done chan struct{}
}

// manage runs systemd in a control group of its own. It runs with --user, because a system manager would shut down the
// machine. So systemctl is replaced by a script that adds --user, also for haldir. The credentials of the units are in
// the folder of a user manager, so there is a link to it where haldir expects them. /run is shared, because systemd
// mounts the credentials in another namespace.
const manage = `set -e
mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs tmpfs /run
mount --make-shared /run
ln -s "$XDG_RUNTIME_DIR/credentials" /run/credentials
mount -t cgroup2 cgroup2 /sys/fs/cgroup
mkdir -p /run/systemd/system "$XDG_RUNTIME_DIR/systemd" "$1"
ln -s /run/systemd/system "$XDG_RUNTIME_DIR/systemd/user"
cp /bin/systemctl /run/systemctl
printf '#!/bin/sh\nXDG_RUNTIME_DIR=%s exec /run/systemctl --user "$@"\n' "$XDG_RUNTIME_DIR" >/run/user-systemctl
chmod +x /run/user-systemctl
mount --bind /run/user-systemctl /bin/systemctl
(echo 0 >"$1/cgroup.procs"; exec /lib/systemd/systemd --user) || echo "systemd: status $?"
find "$1" -depth -type d -exec rmdir {} \;
`

var systemdVariables = []string{"XDG_RUNTIME_DIR=/run/user/0", actVariable + "=1"}

func (lan *network) boot(node, home string) *container {
	lan.Helper()
	testenv.Program(lan, "systemd", "/lib/systemd/systemd")
	cgroup := fmt.Sprintf("/sys/fs/cgroup/haldir-test-%d-%s", os.Getpid(), node)
	c := &container{
		network: lan,
		cmd:     exec.Command("sh", "-c", manage, "sh", cgroup),
		done:    make(chan struct{}),
	}
	var output bytes.Buffer
	c.cmd.Stdout = &output
	c.cmd.Stderr = &output
	c.cmd.Env = append(os.Environ(), systemdVariables...)
	c.cmd.Env = append(c.cmd.Env, "XDG_CONFIG_HOME="+home)
	c.cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS}
	lan.hosts[node].Do(c.cmd.Start)
	go func() {
		_ = c.cmd.Wait()
		close(c.done)
	}()
	lan.Cleanup(func() {
		if !c.ended() {
			_, _ = c.inside("kill", "-KILL", "--", "-1") // all but the shell, which removes the control group
		}
		<-c.done
		if lan.Failed() {
			lan.Log(output.String())
		}
	})
	return c
}

func (c *container) ended() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// inside runs a program on the node and returns its output.
func (c *container) inside(args ...string) (string, error) {
	namespaces := []string{"--target", fmt.Sprint(c.cmd.Process.Pid), "--mount", "--pid", "--net"}
	cmd := exec.Command("nsenter", append(namespaces, args...)...)
	cmd.Env = append(os.Environ(), systemdVariables...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c *container) systemctl(args ...string) string {
	c.Helper()
	command := append([]string{"systemctl", "--user"}, args...)
	out, err := c.inside(command...)
	if err != nil {
		c.Fatalf("systemctl %q: %v: %s", args, err, out)
	}
	return out
}

// haldir returns the output of a command, whatever its exit status.
func (c *container) haldir(args ...string) string {
	c.Helper()
	self, err := os.Executable()
	testenv.Must(c.T, err)
	command := append([]string{self}, args...)
	out, err := c.inside(command...)
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		c.Fatal(err)
	}
	return out
}
