package scalebench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

const (
	apiAddress = "127.0.0.1:9512"
	// commandTimeout allows for the test VM, which may be emulated.
	commandTimeout = 5 * time.Minute
)

// site is two nodes and a real server that all have the same config.
type site struct {
	b          *testing.B
	haldir     string
	config     string
	d1, d2, rs *testenv.Machine
	daemons    []*testenv.Process
	costs      []cost
}

// cost is the CPU time that a command took, including what the daemons did for it.
type cost struct {
	command string
	cpu     time.Duration
	running bool // the daemons were running
}

func newSite(b *testing.B, sh shape, n int) *site {
	s := &site{b: b, haldir: os.Getenv("HALDIR_BINARY")}
	s.config = fmt.Sprintf("[api]\nlisten = %q\n", apiAddress) + sh.config(n)
	switches := testenv.NewNetns(b)
	host := func(name, address, gateway string) *testenv.Machine {
		m := testenv.NewHost(b, testenv.NewNetns(b), name, s.haldir)
		switches.Plug(b, m.Netns, testenv.Cable{Switch: "lan", Port: name, Interface: "eth0", Address: address + "/16"})
		m.Write(b, testsite.ConfigPath, s.config, 0o644)
		s.do(m, func() error { return netlink.RouteAdd(&netlink.Route{Gw: net.ParseIP(gateway)}) })
		s.serve(m)
		return m
	}
	s.d1 = host("d1", "10.1.0.2", serverAddress)
	s.d2 = host("d2", "10.1.0.3", serverAddress)
	s.rs = host("rs", serverAddress, "10.1.0.2")

	_, servers, _ := net.ParseCIDR(serverNetwork)
	const loopbackIndex = 1
	s.do(s.rs, func() error {
		return netlink.RouteAdd(&netlink.Route{
			Dst: servers, LinkIndex: loopbackIndex, Type: unix.RTN_LOCAL, Table: unix.RT_TABLE_LOCAL,
			Scope: netlink.SCOPE_HOST,
		})
	})
	if sh.links {
		s.addLinks(n)
	}
	return s
}

func (s *site) do(m *testenv.Machine, fn func() error) {
	s.b.Helper()
	var err error
	m.Do(s.b, func() { err = fn() })
	testenv.Must(s.b, err)
}

// serve starts the web server that the trackers and checks ask.
func (s *site) serve(m *testenv.Machine) {
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	s.b.Cleanup(func() { _ = server.Close() })
	s.do(m, func() error {
		listener, err := net.Listen("tcp4", ":80")
		if err == nil {
			go func() { _ = server.Serve(listener) }()
		}
		return err
	})
}

func (s *site) addLinks(n int) {
	for i := range n {
		name := fmt.Sprint("v", i)
		s.d1.Connect(s.b, name, s.d2.Netns)
		s.do(s.d1, func() error { return testenv.SetUp(name, onVLAN(i, 2)) })
		s.do(s.d2, func() error { return testenv.SetUp(name, onVLAN(i, 3)) })
	}
}

// startPair starts both nodes, and waits until d1 is master and d2 can take over.
func (s *site) startPair() {
	key, _ := s.run(s.d1, "pair key")
	for _, m := range []*testenv.Machine{s.d1, s.d2} {
		m.Write(s.b, "/etc/haldir/pair.key", key, 0o600)
		s.daemons = append(s.daemons, testenv.StartProcess(s.b, nil, "", append(m.Enter(), s.haldir, "run")...))
		if m == s.d1 {
			isMaster := func(out string, _ error) bool { return strings.Contains(out, `"state": "master"`) }
			s.await(isMaster, "status --json")
		}
	}
	s.awaitHealthy()
}

func (s *site) awaitHealthy() {
	s.b.Helper()
	s.await(func(_ string, err error) bool { return err == nil }, "status --check")
}

// await repeats a command on d1 until its result is as wanted.
func (s *site) await(wanted func(out string, err error) bool, command string) {
	s.b.Helper()
	deadline := time.Now().Add(commandTimeout)
	for {
		out, _, err := s.try(s.d1, command)
		if wanted(out, err) {
			return
		}
		if time.Now().After(deadline) || !s.daemons[0].Running() {
			s.b.Fatalf("the pair isn't ready: %.2000s", out)
		}
		<-time.After(time.Second)
	}
}

// try runs a command of haldir, and returns its output and its own CPU time.
func (s *site) try(m *testenv.Machine, command string) (string, time.Duration, error) {
	ctx, cancel := context.WithTimeout(s.b.Context(), commandTimeout)
	defer cancel()
	argv := append(append(m.Enter(), s.haldir), strings.Fields(command)...)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		return "", 0, err
	}
	return string(out), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
}

// run is like try, but fails the benchmark if the command fails, because a refusal would look fast.
func (s *site) run(m *testenv.Machine, command string) (string, time.Duration) {
	s.b.Helper()
	out, cpu, err := s.try(m, command)
	hasFindings := strings.HasPrefix(command, "doctor") && testsite.ExitStatus(err) == 1
	if err != nil && !hasFindings {
		s.b.Fatalf("haldir %s: %v\n%.2000s", command, err, out)
	}
	return out, cpu
}

// command returns a step that runs a command of haldir.
func (s *site) command(m *testenv.Machine, command string) step {
	return step{name: command, do: func() time.Duration {
		_, cpu := s.run(m, command)
		return cpu
	}}
}

// get returns a step that requests a page from the API of d1.
func (s *site) get(path string) step {
	dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		s.d1.Do(s.b, func() { conn, err = net.Dial(network, address) })
		return conn, err
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	// With the small config, the best of three single requests is one without a garbage collection, whereas with the
	// large one, every request has at least one. An average includes them at both sizes.
	return step{name: "GET " + path, repeats: growth, do: func() time.Duration {
		response, err := client.Get("http://" + apiAddress + path)
		testenv.Must(s.b, err)
		_, err = io.Copy(io.Discard, response.Body)
		testenv.Must(s.b, errors.Join(err, response.Body.Close()))
		if response.StatusCode != http.StatusOK {
			s.b.Fatalf("GET %s: %s", path, response.Status)
		}
		return 0
	}}
}

// step is something that an operator does.
type step struct {
	name    string
	prepare func()               // isn't measured; may be nil
	repeats int                  // if it's above 1, the cost is the average of so many calls of do
	do      func() time.Duration // returns the CPU time that it took outside the daemons
}

// measure runs the steps in order, several times, and records the lowest cost of each. The last step must leave the
// site ready for the first.
func (s *site) measure(steps ...step) {
	const rounds = 3
	costs := make([]cost, len(steps))
	for round := range rounds {
		for i, step := range steps {
			if step.prepare != nil {
				step.prepare()
			}
			before := s.daemonCPU()
			repeats := max(1, step.repeats)
			var cpu time.Duration
			for range repeats {
				cpu += step.do()
			}
			cpu = (cpu + s.daemonCPU() - before) / time.Duration(repeats)
			if round == 0 || cpu < costs[i].cpu {
				costs[i] = cost{command: step.name, cpu: cpu, running: len(s.daemons) > 0}
			}
		}
	}
	s.costs = append(s.costs, costs...)
}

func (s *site) daemonCPU() (total time.Duration) {
	for _, p := range s.daemons {
		total += p.CPU()
	}
	return total
}
