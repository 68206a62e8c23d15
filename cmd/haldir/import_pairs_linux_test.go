package main

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// host is a machine in its own namespaces, where dir is mounted at /etc/keepalived.
type host struct {
	name, dir string
	command   string   // of the daemon
	addresses []string // its own, on eth0 and eth1
	ns        *testenv.Netns
	init      *exec.Cmd // process 1, which ends everything else
	daemon    *exec.Cmd
}

// pair is two directors, lvs1 and lvs2, with a network on eth0 and one on eth1.
type pair struct {
	*testing.T
	hosts  []*host
	middle *testenv.Netns
}

// boot is the script of process 1 of a host. It copies sleep to /run/haproxy, so that an event can start
// a process for the scripts in the configuration to find.
const boot = `set -e
mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs tmpfs /run
mount --bind %s /etc/keepalived
hostname %s
cp "$(command -v sleep)" /run/haproxy
touch /etc/keepalived/up
while :; do sleep 3600 & wait $!; done`

func newPair(t *testing.T, command string, files nodeFiles) *pair {
	p := &pair{T: t, middle: testenv.NewNetns(t)}
	for i := range 2 {
		p.middle.Do(t, func() {
			attrs := netlink.NewLinkAttrs()
			attrs.Name = fmt.Sprint("lan", i)
			off := false
			testenv.Must(p.T, netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs, MulticastSnooping: &off}))
			testenv.Must(p.T, testenv.SetUp(attrs.Name))
		})
	}
	for n, name := range []string{"lvs1", "lvs2"} {
		lastOctet := fmt.Sprint(11 + n)
		h := &host{
			name:      name,
			dir:       t.TempDir(),
			command:   command,
			addresses: []string{"192.0.2." + lastOctet, "198.51.100." + lastOctet},
			ns:        testenv.NewNetns(t),
		}
		p.installFiles(h, files[name])
		p.connect(h)
		p.startInit(h)
		p.hosts = append(p.hosts, h)
	}
	for _, h := range p.hosts {
		testenv.Await(t, "a host to boot", func() bool {
			_, err := os.Stat(filepath.Join(h.dir, "up"))
			return err == nil
		})
	}
	return p
}

// installFiles writes the files of /etc/keepalived for a host.
func (p *pair) installFiles(h *host, files map[string]string) {
	testenv.Must(p.T, os.Chmod(h.dir, 0o755))
	for file, text := range files {
		path := filepath.Join(h.dir, file)
		testenv.Must(p.T, os.MkdirAll(filepath.Dir(path), 0o755))
		mode := os.FileMode(0o644)
		if strings.HasPrefix(text, "#!") {
			mode = 0o755
		}
		testenv.Must(p.T, os.WriteFile(path, []byte(text), mode))
	}
}

// connect links a host to both networks.
func (p *pair) connect(h *host) {
	for i, address := range h.addresses {
		inner := fmt.Sprint("eth", i)
		p.middle.Do(p.T, func() {
			lan, err := netlink.LinkByName(fmt.Sprint("lan", i))
			testenv.Must(p.T, err)
			attrs := netlink.NewLinkAttrs()
			attrs.Name = h.name + inner
			port := &netlink.Veth{LinkAttrs: attrs, PeerName: inner, PeerNamespace: netlink.NsFd(h.ns.Fd())}
			testenv.Must(p.T, netlink.LinkAdd(port))
			testenv.Must(p.T, netlink.LinkSetMaster(port, lan))
			testenv.Must(p.T, netlink.LinkSetUp(port))
		})
		h.ns.Do(p.T, func() { testenv.Must(p.T, testenv.SetUp(inner, address+"/24")) })
	}
}

// startInit runs process 1 of a host until the test ends.
func (p *pair) startInit(h *host) {
	h.init = exec.Command("/bin/bash", "-c", fmt.Sprintf(boot, h.dir, h.name))
	h.init.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS,
	}
	log, err := os.Create(filepath.Join(h.dir, "log"))
	testenv.Must(p.T, err)
	defer log.Close()
	h.init.Stdout = log
	h.init.Stderr = log
	h.ns.Do(p.T, func() { testenv.Must(p.T, h.init.Start()) })
	p.Cleanup(func() {
		_ = h.init.Process.Kill()
		_ = h.init.Wait()
		if h.daemon != nil {
			_ = h.daemon.Wait()
		}
		if p.Failed() {
			text, _ := os.ReadFile(filepath.Join(h.dir, "log"))
			program := strings.Fields(h.command)[0]
			const tailLen = 6000
			tailStart := max(0, len(text)-tailLen)
			tail := text[tailStart:]
			p.Logf("%s on %s:\n%s", program, h.name, tail)
		}
	})
}

// shell returns a command that runs on a host.
func (h *host) shell(text string) *exec.Cmd {
	pid := fmt.Sprint(h.init.Process.Pid)
	cmd := exec.Command("nsenter", "-t", pid, "-m", "-u", "-n", "-p", "--", "/bin/bash", "-c", text)
	cmd.Env = append(os.Environ(), actVariable+"=1", "GORACE=atexit_sleep_ms=0")
	return cmd
}

// events has the shell command of each event.
var events = map[string]string{
	"run":  "setsid /run/haproxy 1000 </dev/null >/dev/null 2>&1 &",
	"kill": "killall -9 haproxy",
	"fail": "touch /etc/keepalived/fail",
	"heal": "rm /etc/keepalived/fail",
	"stop": "kill $(cat /run/daemon.pid)",
	// A child that still runs would notice the death of its parent, and clean up.
	"crash": "all=$(pgrep '^(keepalived|haldir)'); kill -STOP $all; kill -9 $all",
	"write": "echo %s >/etc/keepalived/number",
}

// event runs "NAME HOST ARGUMENT" on a host, or on both.
func (p *pair) event(text string) {
	p.Helper()
	words := append(strings.Fields(text), "") // the argument is optional
	name, target, argument := words[0], words[1], words[2]
	for _, h := range p.hosts {
		if target != h.name && target != "both" {
			continue
		}
		switch name {
		case "start":
			if h.daemon != nil {
				_ = h.daemon.Wait()
			}
			// nsenter stops when its child stops, and nothing would continue it. A crash stops the daemon, so
			// the shell stays between the two.
			h.daemon = h.shell(h.command + " >>/etc/keepalived/log 2>&1 & echo $! >/run/daemon.pid; wait")
			testenv.Must(p.T, h.daemon.Start())
		case "down", "up":
			p.middle.Do(p.T, func() {
				port, err := netlink.LinkByName(h.name + "eth" + argument)
				testenv.Must(p.T, err)
				if name == "up" {
					testenv.Must(p.T, netlink.LinkSetUp(port))
				} else {
					testenv.Must(p.T, netlink.LinkSetDown(port))
				}
			})
		default:
			command := strings.ReplaceAll(events[name], "%s", argument)
			out, err := h.shell(command).CombinedOutput()
			if err != nil {
				p.Errorf("%s on %s: %v: %s", text, h.name, err, out)
			}
		}
	}
}

// state is what clients and scripts notice of a pair.
type state struct {
	holders string // the hosts with virtual addresses
	details string // the addresses, routes and rules of each host, and the last hook of each kind
}

func (p *pair) state() (s state) {
	var holders []string
	for _, h := range p.hosts {
		var lines []string
		h.ns.Do(p.T, func() {
			names := p.linkNames()
			lines = p.addressLines(h, names)
			if len(lines) > 0 {
				holders = append(holders, h.name)
			}
			lines = append(lines, p.routeLines(names)...)
			lines = append(lines, p.ruleLines()...)
		})
		lines = append(lines, h.hookLines()...)
		slices.Sort(lines)
		s.details += h.name + ":\n  " + strings.Join(lines, "\n  ") + "\n"
	}
	s.holders = cmp.Or(strings.Join(holders, "+"), "-")
	return s
}

// linkNames returns the names of the interfaces in the current namespace, by index.
func (p *pair) linkNames() map[int]string {
	links := testenv.List(p.T, func() ([]netlink.Link, error) { return netlink.LinkList() })
	names := map[int]string{}
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	return names
}

// addressLines describes the virtual addresses of a host. Call it in the namespace of that host.
func (p *pair) addressLines(h *host, names map[int]string) (lines []string) {
	addresses := testenv.List(p.T, func() ([]netlink.Addr, error) {
		return netlink.AddrList(nil, netlink.FAMILY_ALL)
	})
	for _, a := range addresses {
		own := slices.Contains(h.addresses, a.IP.String())
		if a.IP.IsLoopback() || a.IP.IsLinkLocalUnicast() || own {
			continue
		}
		name := names[a.LinkIndex]
		if !strings.HasPrefix(name, "eth") {
			name = "vmac" // keepalived and haldir name this interface differently
		}
		label := strings.TrimPrefix(a.Label, names[a.LinkIndex])
		lines = append(lines, fmt.Sprintf("%v %s %s scope %d", a.IPNet, name, label, a.Scope))
	}
	return lines
}

// routeLines describes the routes that were added to the current namespace.
func (p *pair) routeLines(names map[int]string) (lines []string) {
	routes := testenv.List(p.T, func() ([]netlink.Route, error) {
		return netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{}, netlink.RT_FILTER_TABLE)
	})
	for _, r := range routes {
		automatic := r.Protocol == unix.RTPROT_KERNEL || r.Table == unix.RT_TABLE_LOCAL
		if !automatic {
			lines = append(lines, fmt.Sprintf("route %v via %v dev %s src %v table %d metric %d type %d",
				r.Dst, r.Gw, names[r.LinkIndex], r.Src, r.Table, r.Priority, r.Type))
		}
	}
	return lines
}

// ruleLines describes the rules that were added to the current namespace.
func (p *pair) ruleLines() (lines []string) {
	rules := testenv.List(p.T, func() ([]netlink.Rule, error) {
		return netlink.RuleList(netlink.FAMILY_V4)
	})
	for _, r := range rules {
		builtInTable := r.Table >= unix.RT_TABLE_DEFAULT
		if !builtInTable {
			lines = append(lines, fmt.Sprintf("rule from %v to %v lookup %d", r.Src, r.Dst, r.Table))
		}
	}
	return lines
}

// hookLines describes the last hook of each kind that has run on a host.
func (h *host) hookLines() (lines []string) {
	hooks := map[string]string{}
	list, _ := os.ReadFile(filepath.Join(h.dir, "hooks"))
	for line := range strings.Lines(string(list)) {
		words := append(strings.Fields(line), "", "", "") // missing words are empty
		kind, name, entered := words[0], words[1], words[2]
		if entered == "" { // a hook without arguments, such as notify_master
			hooks["other"] = kind
		} else {
			hooks[kind+" "+name] = entered
		}
	}
	for subject, last := range hooks {
		lines = append(lines, "hook "+subject+": "+last)
	}
	return lines
}

// playStep causes an event on a pair with keepalived and on one with haldir. text is "EVENT: HOLDERS", with
// the hosts that must have the addresses afterwards, or "EVENT: HOLDERS but HOLDERS" if haldir differs from
// keepalived. playStep waits until both pairs have kept that state for longer than a check and an election take.
func playStep(t *testing.T, keepalived, haldir *pair, text string) {
	t.Helper()
	event, want, _ := strings.Cut(text, ": ")
	wantKeepalived, wantHaldir, differ := strings.Cut(want, " but ")
	if !differ {
		wantHaldir = wantKeepalived
	}
	if event == "start both" { // lvs1 first, so that the elections are the same
		event = "start lvs2"
		keepalived.event("start lvs1")
		haldir.event("start lvs1")
		var last [2]state
		awaitStable(time.Second, func() bool {
			before := last
			last = [2]state{keepalived.state(), haldir.state()}
			bothRanHooks := strings.Contains(last[0].details, "hook") && strings.Contains(last[1].details, "hook")
			return last == before && bothRanHooks
		})
	}
	keepalived.event(event)
	haldir.event(event)
	var gotKeepalived, gotHaldir state
	settled := awaitStable(3*time.Second, func() bool {
		gotKeepalived = keepalived.state()
		gotHaldir = haldir.state()
		rightHolders := gotKeepalived.holders == wantKeepalived && gotHaldir.holders == wantHaldir
		rightDetails := differ || gotKeepalived.details == gotHaldir.details
		return rightHolders && rightDetails
	})
	if !settled {
		t.Fatalf("after %s: want %s\nkeepalived: %s\n%s\nhaldir: %s\n%s",
			event, want, gotKeepalived.holders, gotKeepalived.details, gotHaldir.holders, gotHaldir.details)
	}
}

// awaitStable waits until a condition has been met for some time without interruption. It returns false if that
// takes too long.
func awaitStable(long time.Duration, met func() bool) bool {
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	limit := time.Now().Add(testenv.Patience)
	since := time.Now()
	for now := range poll.C {
		switch {
		case !met():
			since = now
			if now.After(limit) {
				return false
			}
		case now.Sub(since) >= long:
			return true
		}
	}
	return false
}
