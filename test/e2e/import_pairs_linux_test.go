package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// host is a director, on which dir is mounted at /etc/keepalived.
type host struct {
	*testsite.Host
	dir       string
	addresses []string // its own, on eth0 and eth1
	daemon    *testsite.Daemon
}

// pair is two directors, lvs1 and lvs2, with a network on eth0 and one on eth1.
type pair struct {
	*testsite.Site
	hosts []*host
}

// newPair returns a pair whose daemons have a command, and do not run yet.
func newPair(t *testing.T, command string, files nodeFiles) *pair {
	p := &pair{Site: newSite(t, haldirProgram())}
	for n, name := range []string{"lvs1", "lvs2"} {
		lastOctet := fmt.Sprint(11 + n)
		h := &host{Host: p.Host(name), dir: t.TempDir()}
		h.addresses = []string{"192.0.2." + lastOctet, "198.51.100." + lastOctet}
		h.Plug("eth0", "lan0", h.addresses[0]+"/24").Plug("eth1", "lan1", h.addresses[1]+"/24")
		testenv.Must(t, os.Chmod(h.dir, 0o755))
		// With this copy of sleep, an event can start a process for the scripts in the configuration to find.
		h.Run("mount --mkdir --bind '" + h.dir + "' /etc/keepalived; cp $(command -v sleep) /run/haproxy")
		for file, text := range files[name] {
			mode := os.FileMode(0o644)
			if strings.HasPrefix(text, "#!") {
				mode = 0o755
			}
			h.Write("/etc/keepalived/"+file, text, mode)
		}
		h.daemon = h.Daemon(command)
		p.hosts = append(p.hosts, h)
	}
	return p
}

// importOn translates the files of lvs1 and lvs2 on a host.
func (p *pair) importOn(h *host, first, second string) (config, report string) {
	p.Helper()
	result := filepath.Join(p.TempDir(), "result")
	report = h.Run(fmt.Sprintf("haldir import keepalived lvs1='%s' lvs2='%s' >'%s'", first, second, result))
	text, err := os.ReadFile(result)
	testenv.Must(p, err)
	return string(text), report
}

// events has the shell command of each event.
var events = map[string]string{
	"run":  "setsid /run/haproxy 1000 </dev/null >/dev/null 2>&1 &",
	"kill": "killall -9 haproxy",
	"fail": "touch /etc/keepalived/fail",
	"heal": "rm /etc/keepalived/fail",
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
		if target != h.Name && target != "both" {
			continue
		}
		switch name {
		case "start":
			_ = h.daemon.Wait() // for the end of its last run, whatever has caused it
			h.daemon.Start()
		case "stop":
			h.daemon.Signal(syscall.SIGTERM)
		case "down":
			h.PullCable("eth" + argument)
		case "up":
			h.RestoreCable("eth" + argument)
		default:
			h.Run(strings.ReplaceAll(events[name], "%s", argument))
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
		h.Netns.Do(p.T, func() {
			names := p.linkNames()
			lines = p.addressLines(h, names)
			if len(lines) > 0 {
				holders = append(holders, h.Name)
			}
			lines = append(lines, p.routeLines(names)...)
			lines = append(lines, p.ruleLines()...)
		})
		lines = append(lines, h.hookLines()...)
		slices.Sort(lines)
		s.details += h.Name + ":\n  " + strings.Join(lines, "\n  ") + "\n"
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

// hookLines describes the last hook of each kind that was started on a host. keepalived does not wait for a hook before
// it starts the next one, so the order is that of their process IDs.
func (h *host) hookLines() (lines []string) {
	list, _ := os.ReadFile(filepath.Join(h.dir, "hooks"))
	arguments := map[int]string{} // by process ID
	for line := range strings.Lines(string(list)) {
		first, rest, _ := strings.Cut(line, " ")
		pid, _ := strconv.Atoi(first) // each hook begins its line with $$
		arguments[pid] = rest
	}
	hooks := map[string]string{}
	for _, pid := range slices.Sorted(maps.Keys(arguments)) {
		words := append(strings.Fields(arguments[pid]), "", "", "") // missing words are empty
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
// keepalived. With " after DURATION" at the end, they must not have them sooner. playStep waits until both pairs have
// kept that state for longer than a check and an election take.
func playStep(t *testing.T, keepalived, haldir *pair, text string) {
	t.Helper()
	event, want, _ := strings.Cut(text, ": ")
	want, delayText, _ := strings.Cut(want, " after ")
	delay, err := time.ParseDuration(cmp.Or(delayText, "0s"))
	testenv.Must(t, err)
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
	began := time.Now()
	keepalived.event(event)
	haldir.event(event)
	var gotKeepalived, gotHaldir state
	settled := awaitStable(3*time.Second, func() bool {
		gotKeepalived = keepalived.state()
		gotHaldir = haldir.state()
		arrived := gotKeepalived.holders == wantKeepalived || gotHaldir.holders == wantHaldir
		if arrived && time.Since(began) < delay {
			t.Fatalf("within %v of %s: keepalived: %s, haldir: %s", delay, event, gotKeepalived.holders, gotHaldir.holders)
		}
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
