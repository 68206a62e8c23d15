package routed

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/lab/traffic"
)

// site is a router between a client and a network with nodes and real servers.
type site struct {
	*testing.T
	dir, haldir    string
	router, client *host
}

// host is a network namespace with the programs that a test has started there.
type host struct {
	*testenv.Netns
	*site
	name, dir string
	number    int // the last part of its addresses
	programs  map[string]*program
}

// program is a process that ends with the test.
type program struct {
	*os.Process
	ended chan struct{}
}

// The anycast addresses of the examples.
var vips = []netip.Addr{netip.MustParseAddr("203.0.113.10"), netip.MustParseAddr("2001:db8:a::10")}

func newSite(t *testing.T) *site {
	testenv.Root(t)
	testenv.Long(t)
	return buildSite(t)
}

// buildSite is newSite for a test that is not long.
func buildSite(t *testing.T) *site {
	dir, err := os.MkdirTemp("", "routed") // the user of FRR cannot enter t.TempDir
	testenv.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	testenv.Must(t, os.Chmod(dir, 0o755))
	s := &site{T: t, dir: dir, haldir: os.Getenv("HALDIR_BINARY")}
	if s.haldir == "" {
		s.haldir = filepath.Join(dir, "haldir")
		build := exec.Command("go", "build", "-o", s.haldir, "../../cmd/haldir")
		if out, err := build.CombinedOutput(); err != nil {
			t.Fatalf("building haldir: %v\n%s", err, out)
		}
	}
	s.router = s.host("router", 1)
	s.client = s.host("client", 7)
	s.router.enableSysctl("ipv4/ip_forward", "ipv6/conf/all/forwarding",
		"ipv4/fib_multipath_hash_policy", "ipv6/fib_multipath_hash_policy")
	s.router.ip("link add lan up type bridge mcast_snooping 0", "link set lan address 02:00:00:00:00:01",
		"address add 192.0.2.1/24 dev lan", "address add 2001:db8::1/64 dev lan")
	s.router.Connect(t, "wan", s.client.Netns)
	s.router.ip("link set wan up", "address add 198.51.100.1/24 dev wan", "address add 2001:db8:c::1/64 dev wan")
	s.client.ip("link set wan up", "address add 198.51.100.7/24 dev wan", "address add 2001:db8:c::7/64 dev wan",
		"route add default via 198.51.100.1", "route add default via 2001:db8:c::1")
	return s
}

func (s *site) host(name string, number int) *host {
	h := &host{
		Netns:    testenv.NewNetns(s.T),
		site:     s,
		name:     name,
		dir:      filepath.Join(s.dir, name),
		number:   number,
		programs: make(map[string]*program),
	}
	testenv.Must(s.T, os.Mkdir(h.dir, 0o755))
	h.Do(s.T, func() {
		paths := []string{
			"ipv6/conf/all/accept_dad", "ipv6/conf/default/accept_dad",
			"ipv4/conf/all/rp_filter", "ipv4/conf/default/rp_filter",
		}
		for _, path := range paths {
			_ = os.WriteFile("/proc/sys/net/"+path, []byte("0"), 0) // the test fails later if this matters
		}
	})
	return h
}

// member adds a host to the network of the nodes.
func (s *site) member(name string, number int) *host {
	h := s.host(name, number)
	s.router.Connect(s.T, name, h.Netns)
	s.router.ip("link set " + name + " master lan up")
	h.ip("link set "+name+" name eth0", "link set eth0 up",
		fmt.Sprintf("address add 192.0.2.%d/24 dev eth0", number),
		fmt.Sprintf("address add 2001:db8::%d/64 dev eth0", number),
		"route add default via 192.0.2.1", "route add default via 2001:db8::1")
	return h
}

// addIsland adds an interface that leads nowhere, like a dummy, which not every kernel has.
func (h *host) addIsland(name string) {
	h.ip("link add "+name+" arp off type veth peer name island-end", "link set island-end up", "link set "+name+" up")
}

// enableSysctl sets parameters below net to 1.
func (h *host) enableSysctl(paths ...string) {
	for _, path := range paths {
		var err error
		h.Do(h.T, func() { err = os.WriteFile("/proc/sys/net/"+path, []byte("1"), 0) })
		testenv.Must(h.T, err)
	}
}

// ip runs commands of the program ip, and returns their output.
func (h *host) ip(commands ...string) string {
	h.Helper()
	ip := testenv.Program(h.T, "root", "ip")
	batch := strings.Join(commands, "\n") + "\n"
	cmd := exec.Command(ip, "-batch", "-")
	cmd.Stdin = strings.NewReader(batch)
	out, status := h.try(cmd)
	if status != 0 {
		h.Fatalf("%s: ip %q: %s", h.name, commands, out)
	}
	return out
}

// try runs a command, and returns its output and its exit status.
func (h *host) try(cmd *exec.Cmd) (string, int) {
	h.Helper()
	var out []byte
	var err error
	h.Do(h.T, func() { out, err = cmd.CombinedOutput() })
	started := cmd.ProcessState != nil
	if !started {
		h.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

func (h *host) writeFile(name, text string) string {
	path := filepath.Join(h.dir, name)
	testenv.Must(h.T, os.WriteFile(path, []byte(text), 0o644))
	return path
}

// start starts a program. If the test fails, it logs the end of its output.
func (h *host) start(name string, argv ...string) {
	h.Helper()
	log, err := os.Create(filepath.Join(h.dir, name+".log"))
	testenv.Must(h.T, err)
	defer log.Close()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	h.Do(h.T, func() { err = cmd.Start() })
	testenv.Must(h.T, err)
	p := &program{Process: cmd.Process, ended: make(chan struct{})}
	go func() {
		_ = cmd.Wait() // tests end most programs by a signal
		close(p.ended)
	}()
	h.programs[name] = p
	h.Cleanup(func() {
		if h.Failed() {
			text, _ := os.ReadFile(log.Name())
			tailStart := max(0, len(text)-3000)
			h.Logf("%s on %s:\n%s", name, h.name, text[tailStart:])
		}
		p.killAll()
	})
}

// killAll kills a program with its children, so that none of them can react.
func (p *program) killAll() {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return // it has already ended
	}
	children := testenv.Children(p.Pid)
	for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
		for _, pid := range children {
			_ = syscall.Kill(pid, signal)
		}
	}
	_ = p.Kill()
	<-p.ended
}

func (h *host) signal(name string, signal syscall.Signal) {
	testenv.Must(h.T, h.programs[name].Signal(signal))
}

func (h *host) awaitEnd(name string) {
	h.Helper()
	select {
	case <-h.programs[name].ended:
	case <-time.After(testenv.Patience):
		h.Fatalf("%s on %s does not end", name, h.name)
	}
}

// await waits until a function reports success. It is for conditions that are expensive to read.
func (h *host) await(what string, met func() (state string, ok bool)) {
	h.Helper()
	began := time.Now()
	for {
		looked := time.Now()
		state, ok := met()
		if ok {
			return
		}
		if time.Since(began) > testenv.Patience {
			h.Fatalf("%s: waited in vain for %s: %s", h.name, what, state)
		}
		pause := retry.PollPause(time.Since(looked), time.Since(began))
		<-time.After(max(50*time.Millisecond, pause))
	}
}

// example returns a packaged example, with pairs of replacements. Each of them has to apply.
func (s *site) example(name string, replacements ...string) string {
	s.Helper()
	data, err := os.ReadFile("../../etc/examples/" + name)
	testenv.Must(s.T, err)
	text := string(data)
	for pair := range slices.Chunk(replacements, 2) {
		old, replacement := pair[0], pair[1]
		if !strings.Contains(text, old) {
			s.Fatalf("%s does not contain %q", name, old)
		}
		text = strings.ReplaceAll(text, old, replacement)
	}
	return text
}

// startHaldir starts haldir with a configuration.
func (h *host) startHaldir(config string) {
	file := h.writeFile("haldir.toml", config)
	h.start("haldir", h.haldir, "run", "--uptime", "1h", "--node", h.name, "-c", file,
		"--run-dir", h.dir, "--state-dir", filepath.Join(h.dir, "state"))
}

// command runs a command of haldir, and checks its exit status and parts of its output.
func (h *host) command(line string, wantStatus int, wants ...string) {
	h.Helper()
	args := append(strings.Fields(line), "--run-dir", h.dir)
	readsConfig := slices.Contains([]string{"check", "doctor", "realserver"}, args[0])
	if readsConfig {
		args = append(args, "-c", filepath.Join(h.dir, "haldir.toml"))
	}
	out, status := h.try(exec.Command(h.haldir, args...))
	missing := func(want string) bool { return !strings.Contains(out, want) }
	if status != wantStatus || slices.ContainsFunc(wants, missing) {
		h.Errorf("%s: haldir %s ends with %d, want %d and %q:\n%s", h.name, line, status, wantStatus, wants, out)
	}
}

func (h *host) api() *api.Client { return api.NewClient(filepath.Join(h.dir, api.SocketName)) }

// awaitVerdict waits until the verdict begins with a text.
func (h *host) awaitVerdict(beginning string) (s api.Status) {
	h.Helper()
	h.await(beginning, func() (string, bool) {
		var err error
		s, err = h.api().Status(h.Context())
		state := fmt.Sprint(s.Pair.Text, s.Problems, err)
		return state, err == nil && strings.HasPrefix(s.Pair.Text, beginning)
	})
	return s
}

// status waits until the node answers, and returns its status.
func (h *host) status() api.Status {
	h.Helper()
	const anyVerdict = ""
	return h.awaitVerdict(anyVerdict)
}

// awaitWithdrawnBecause waits until the node reports that it offers neither address, and its reason begins with a text.
func (h *host) awaitWithdrawnBecause(reason string) {
	h.Helper()
	h.awaitVerdict("Withdrawn: " + h.name + " does not offer 203.0.113.10 and 2001:db8:a::10, because " + reason)
}

// awaitHealthy waits for a verdict without problems.
func (h *host) awaitHealthy(beginning string) {
	h.Helper()
	h.await("the end of all problems", func() (string, bool) {
		s := h.awaitVerdict(beginning)
		return fmt.Sprint(s.Problems), len(s.Problems) == 0
	})
}

// upgrade replaces all processes, and waits for the new ones.
func (h *host) upgrade() {
	h.Helper()
	before := h.status()
	h.command("upgrade", 0)
	after := h.status()
	oldPID := before.Process(supervisor.Director).PID
	newPID := after.Process(supervisor.Director).PID
	if newPID == oldPID {
		h.Errorf("the upgrade of %s has not replaced the director process", h.name)
	}
}

// serve starts a server at port 80 that answers with the name of the host.
func (h *host) serve() (stop func()) {
	r, err := traffic.Serve(traffic.ServerConfig{
		Name:      h.name,
		Namespace: fmt.Sprintf("/proc/self/fd/%d", h.Fd()),
		Ports:     []uint16{80},
		IPv6:      true,
	})
	testenv.Must(h.T, err)
	stop = sync.OnceFunc(r.Close)
	h.Cleanup(stop)
	return stop
}

// dial connects the client to an address.
func (s *site) dial(protocol string, to netip.AddrPort) (conn net.Conn, err error) {
	s.client.Do(s.T, func() {
		conn, err = net.DialTimeout(protocol, to.String(), testenv.Patience/2)
	})
	return conn, err
}

// ask sends one request from a new port, and returns the answer, which contains the name of the server.
func (s *site) ask(protocol string, vip netip.Addr) (string, error) {
	conn, err := s.dial(protocol, netip.AddrPortFrom(vip, 80))
	if err != nil {
		return "", err
	}
	defer conn.Close()
	deadline := time.Now().Add(testenv.Patience / 2)
	if err := conn.SetDeadline(deadline); err != nil {
		return "", err
	}
	if protocol == "udp" {
		if _, err := conn.Write([]byte("haldir lab: who are you?")); err != nil {
			return "", err
		}
	}
	answer := make([]byte, 100)
	n, err := conn.Read(answer)
	return string(answer[:n]), err
}

// requests is a client that asks both addresses again and again.
type requests struct {
	*site
	enough int    // requests to each address in one call of wantNoLoss
	stop   func() // returns after the last request
	mu     sync.Mutex
	ended  map[netip.Addr]int
	lost   []error
}

func (s *site) startRequests(protocol string, every time.Duration, enough int) *requests {
	r := &requests{site: s, enough: enough, ended: make(map[netip.Addr]int)}
	var running sync.WaitGroup
	ctx, cancel := context.WithCancel(s.Context())
	r.stop = func() {
		cancel()
		running.Wait()
	}
	for _, vip := range vips {
		running.Go(func() {
			for syncx.Sleep(ctx, every) == nil {
				_, err := s.ask(protocol, vip)
				r.mu.Lock()
				r.ended[vip]++
				if err != nil {
					r.lost = append(r.lost, err)
				}
				r.mu.Unlock()
			}
		})
	}
	s.Cleanup(r.stop)
	return r
}

// wantNoLoss waits until each address has had enough further requests. All since the previous call must have been
// answered.
func (r *requests) wantNoLoss(what string) {
	r.Helper()
	r.mu.Lock()
	clear(r.ended)
	r.mu.Unlock()
	testenv.Await(r.T, "requests", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		fewest := min(r.ended[vips[0]], r.ended[vips[1]])
		return len(r.lost) > 0 || fewest >= r.enough
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.lost) > 0 {
		r.Errorf("%s lost %d requests: %v", what, len(r.lost), r.lost[0])
	}
	r.lost = nil
}
