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
	command   string // of the daemon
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
		h := &host{name: name, dir: t.TempDir(), command: command, ns: testenv.NewNetns(t)}
		testenv.Must(p.T, os.Chmod(h.dir, 0o755))
		for file, text := range files[name] {
			path := filepath.Join(h.dir, file)
			testenv.Must(p.T, os.MkdirAll(filepath.Dir(path), 0o755))
			mode := os.FileMode(0o644)
			if strings.HasPrefix(text, "#!") {
				mode = 0o755
			}
			testenv.Must(p.T, os.WriteFile(path, []byte(text), mode))
		}
		for i, net := range []string{"192.0.2.", "198.51.100."} {
			inner := fmt.Sprint("eth", i)
			p.middle.Do(t, func() {
				lan, err := netlink.LinkByName(fmt.Sprint("lan", i))
				testenv.Must(p.T, err)
				attrs := netlink.NewLinkAttrs()
				attrs.Name = name + inner
				port := &netlink.Veth{LinkAttrs: attrs, PeerName: inner, PeerNamespace: netlink.NsFd(h.ns.Fd())}
				testenv.Must(p.T, netlink.LinkAdd(port))
				testenv.Must(p.T, netlink.LinkSetMaster(port, lan))
				testenv.Must(p.T, netlink.LinkSetUp(port))
			})
			address := fmt.Sprintf("%s%d/24", net, 11+n)
			h.ns.Do(t, func() { testenv.Must(p.T, testenv.SetUp(inner, address)) })
		}
		h.init = exec.Command("/bin/bash", "-c", fmt.Sprintf(boot, h.dir, name))
		h.init.SysProcAttr = &syscall.SysProcAttr{
			Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWUTS,
		}
		log, err := os.Create(filepath.Join(h.dir, "log"))
		testenv.Must(p.T, err)
		defer log.Close()
		h.init.Stdout = log
		h.init.Stderr = log
		h.ns.Do(t, func() { testenv.Must(p.T, h.init.Start()) })
		t.Cleanup(func() {
			_ = h.init.Process.Kill()
			_ = h.init.Wait()
			if h.daemon != nil {
				_ = h.daemon.Wait()
			}
			if t.Failed() {
				text, _ := os.ReadFile(filepath.Join(h.dir, "log"))
				program := strings.Fields(h.command)[0]
				tail := text[max(0, len(text)-6000):]
				t.Logf("%s on %s:\n%s", program, name, tail)
			}
		})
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
			h.daemon = h.shell("echo $$ >/run/daemon.pid; exec " + h.command + " >>/etc/keepalived/log 2>&1")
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
			if out, err := h.shell(command).CombinedOutput(); err != nil {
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
	for i, h := range p.hosts {
		var lines []string
		h.ns.Do(p.T, func() {
			links := testenv.List(p.T, func() ([]netlink.Link, error) { return netlink.LinkList() })
			names := map[int]string{}
			for _, l := range links {
				names[l.Attrs().Index] = l.Attrs().Name
			}
			addresses := testenv.List(p.T, func() ([]netlink.Addr, error) {
				return netlink.AddrList(nil, netlink.FAMILY_ALL)
			})
			for _, a := range addresses {
				own := []string{fmt.Sprint("192.0.2.", 11+i), fmt.Sprint("198.51.100.", 11+i)}
				if a.IP.IsLoopback() || a.IP.IsLinkLocalUnicast() || slices.Contains(own, a.IP.String()) {
					continue
				}
				name := names[a.LinkIndex]
				if !strings.HasPrefix(name, "eth") {
					name = "vmac" // keepalived and haldir name this interface differently
				}
				label := strings.TrimPrefix(a.Label, names[a.LinkIndex])
				lines = append(lines, fmt.Sprintf("%v %s %s scope %d", a.IPNet, name, label, a.Scope))
			}
			if len(lines) > 0 {
				holders = append(holders, h.name)
			}
			routes := testenv.List(p.T, func() ([]netlink.Route, error) {
				return netlink.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{}, netlink.RT_FILTER_TABLE)
			})
			for _, r := range routes {
				if r.Protocol != unix.RTPROT_KERNEL && r.Table != unix.RT_TABLE_LOCAL {
					lines = append(lines, fmt.Sprintf("route %v via %v dev %s src %v table %d metric %d type %d",
						r.Dst, r.Gw, names[r.LinkIndex], r.Src, r.Table, r.Priority, r.Type))
				}
			}
			rules := testenv.List(p.T, func() ([]netlink.Rule, error) {
				return netlink.RuleList(netlink.FAMILY_V4)
			})
			for _, r := range rules {
				if r.Table < unix.RT_TABLE_DEFAULT {
					lines = append(lines, fmt.Sprintf("rule from %v to %v lookup %d", r.Src, r.Dst, r.Table))
				}
			}
		})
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
		slices.Sort(lines)
		s.details += h.name + ":\n  " + strings.Join(lines, "\n  ") + "\n"
	}
	s.holders = cmp.Or(strings.Join(holders, "+"), "-")
	return s
}

// step causes an event on a pair with keepalived (k) and on one with haldir (h). text is "EVENT: HOLDERS", with
// the hosts that must have the addresses afterwards, or "EVENT: HOLDERS but HOLDERS" if haldir differs from
// keepalived. step waits until both pairs have kept that state for longer than a check and an election take.
func step(t *testing.T, k, h *pair, text string) {
	t.Helper()
	event, want, _ := strings.Cut(text, ": ")
	inK, inH, differ := strings.Cut(want, " but ")
	if !differ {
		inH = inK
	}
	if event == "start both" { // lvs1 first, so that the elections are the same
		event = "start lvs2"
		k.event("start lvs1")
		h.event("start lvs1")
		var last [2]state
		lasts(time.Second, func() bool {
			before := last
			last = [2]state{k.state(), h.state()}
			bothRanHooks := strings.Contains(last[0].details, "hook") && strings.Contains(last[1].details, "hook")
			return last == before && bothRanHooks
		})
	}
	k.event(event)
	h.event(event)
	var a, b state
	settled := lasts(3*time.Second, func() bool {
		a = k.state()
		b = h.state()
		rightHolders := a.holders == inK && b.holders == inH
		rightDetails := differ || a.details == b.details
		return rightHolders && rightDetails
	})
	if !settled {
		t.Fatalf("after %s: want %s\nkeepalived: %s\n%s\nhaldir: %s\n%s",
			event, want, a.holders, a.details, b.holders, b.details)
	}
}

// lasts waits until a condition has been met for some time without interruption. It returns false if that
// takes too long.
func lasts(long time.Duration, met func() bool) bool {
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
