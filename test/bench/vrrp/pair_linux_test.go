package vrrpbench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// pair is a lab whose two directors run haldir or keepalived, with a client that sends a request
// each millisecond.
type pair struct {
	*testing.B
	*lab.Cluster
	ctx        context.Context
	nodes      [2]*lab.Node
	keepalived string // path of the program; empty for haldir
	programs   [2]*testenv.Process
	client     *lab.ClientRun
	// script is the body of a vrrp_script that keepalived tracks from its next start on; may be empty.
	script string
}

// Arguments of newPair. With noKeepalived as the path of keepalived, the pair runs haldir.
const (
	withPreemption    = true
	withoutPreemption = false
	noKeepalived      = ""
)

// newPair starts a pair; the first node becomes master.
func newPair(b *testing.B, interval time.Duration, preempt bool, haldir, keepalived string) *pair {
	b.Helper()
	return newPairOf(b, pairSpec(interval, preempt), haldir, keepalived)
}

func pairSpec(interval time.Duration, preempt bool) lab.Spec {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.Interval = interval
	spec.Lab.Preempt = preempt
	spec.Client.TCP = 0
	return spec
}

func newPairOf(b *testing.B, spec lab.Spec, haldir, keepalived string) *pair {
	b.Helper()
	cluster, err := lab.New(spec, lab.Options{Haldir: haldir})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		if err := cluster.Close(); err != nil {
			b.Error(err)
		}
	})
	p := &pair{
		B:          b,
		Cluster:    cluster,
		ctx:        b.Context(),
		keepalived: keepalived,
		nodes:      [2]*lab.Node{cluster.Node("d1"), cluster.Node("d2")},
	}
	p.must(cluster.StartServers(p.ctx))
	p.start(0)
	p.awaitMaster(0)
	p.start(1)
	p.client, err = cluster.StartClient(p.ctx, nil)
	p.must(err)
	p.awaitServedBy(0)
	return p
}

// programName returns the name of the program that the pair runs.
func (p *pair) programName() string {
	if p.keepalived != "" {
		return "keepalived"
	}
	return "haldir"
}

func (p *pair) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// mustIn calls f in the network namespace of n. An error ends the benchmark.
func (p *pair) mustIn(n *lab.Node, f func() error) {
	p.Helper()
	p.must(n.Do(f))
}

func (p *pair) start(i int) {
	p.Helper()
	n := p.nodes[i]
	if p.keepalived == "" {
		p.must(n.StartDirector())
		return
	}
	priority := 254 - 4*i // as in the lab's configuration of haldir
	mode := ""
	if !p.Spec.Lab.Preempt {
		mode = "  nopreempt\n"
	}
	script := ""
	if p.script != "" {
		script = "vrrp_script proxy {\n" + p.script + "}\n"
		mode += "  track_script {\n    proxy\n  }\n"
	}
	const format = `track_file yield {
  file %s
  init_file 0 overwrite
}
vrrp_instance lab {
  version 3
  state BACKUP
  interface %s
  virtual_router_id 51
  priority %d
  advert_int %v
  track_file {
    yield weight -100
  }
%s  virtual_ipaddress {
    %s/24 dev %s
  }
}
`
	seconds := p.Spec.Lab.Interval.Seconds()
	instance := fmt.Sprintf(format, p.yieldFile(i), lab.Interface, priority, seconds, mode, p.Spec.VIP(), lab.Interface)
	text := keepalivedGlobals(n.Name, "script_user root") + script + instance
	conf := p.keepalivedConf(i)
	p.must(os.WriteFile(conf, []byte(text), 0o644))
	p.programs[i] = launchKeepalived(p.B, p.inside(n), n.LogPath("keepalived"), p.keepalived, conf)
}

// inside returns a function that runs its argument in the network namespace of n.
func (p *pair) inside(n *lab.Node) func(func()) {
	return func(f func()) {
		p.mustIn(n, func() error {
			f()
			return nil
		})
	}
}

func (p *pair) keepalivedConf(i int) string {
	return filepath.Join(p.nodes[i].RunDir(), "keepalived.conf")
}

// yieldFile returns the file that lowers the priority of a node's keepalived while it contains 1.
func (p *pair) yieldFile(i int) string { return filepath.Join(p.nodes[i].RunDir(), "yield") }

// failover moves the address from the first node to the second while both run. keepalived has no command for that, so
// its operators lower the priority.
func (p *pair) failover() {
	p.Helper()
	if p.keepalived != "" {
		p.must(os.WriteFile(p.yieldFile(0), []byte("1\n"), 0o644))
		return
	}
	result, err := p.api(0).Failover(p.ctx, api.FailoverRequest{})
	p.must(err)
	if !result.Done {
		p.Fatalf("failover: %+v", result)
	}
}

// failback undoes failover.
func (p *pair) failback() {
	p.Helper()
	if p.keepalived != "" {
		p.must(os.WriteFile(p.yieldFile(0), []byte("0\n"), 0o644))
		return
	}
	_, err := p.api(0).Failback(p.ctx, api.FailbackRequest{})
	p.must(err)
}

func (p *pair) api(i int) *api.Client {
	return api.NewClient(filepath.Join(p.nodes[i].RunDir(), api.SocketName))
}

// awaitReady waits until the second node can take over.
func (p *pair) awaitReady() {
	p.Helper()
	if p.keepalived != "" {
		p.awaitBackup(1)
		return
	}
	p.must(p.AwaitWell(p.ctx))
}

func (p *pair) stop(i int) {
	p.Helper()
	if p.keepalived == "" {
		p.must(p.nodes[i].StopDirector(p.ctx))
		return
	}
	p.programs[i].Stop()
}

// crash simulates the sudden death of a machine.
func (p *pair) crash(i int) {
	p.Helper()
	if p.keepalived == "" {
		p.must(p.nodes[i].Crash())
		return
	}
	p.must(p.nodes[i].Cut())
	p.programs[i].Kill()
}

// reboot starts a crashed machine again. It removes the virtual address that keepalived left,
// because a real machine loses it in the crash.
func (p *pair) reboot(i int) {
	p.Helper()
	n := p.nodes[i]
	if p.keepalived == "" {
		p.must(n.Reboot(p.ctx))
		return
	}
	p.mustIn(n, func() error {
		link, err := netlink.LinkByName(lab.Interface)
		if err != nil {
			return err
		}
		address := net.IPNet{IP: p.Spec.VIP().AsSlice(), Mask: net.CIDRMask(24, 32)}
		err = netlink.AddrDel(link, &netlink.Addr{IPNet: &address})
		if errors.Is(err, unix.EADDRNOTAVAIL) {
			return nil // keepalived noticed the lost carrier before it was killed
		}
		return err
	})
	p.start(i)
	p.must(n.Restore())
	p.must(n.ForgetNeighbours())
}

// awaitMaster waits until a node has the virtual address.
func (p *pair) awaitMaster(i int) {
	p.Helper()
	p.awaitPresence(i, p.Spec.VIP(), true)
}

func (p *pair) awaitPresence(i int, address netip.Addr, want bool) {
	p.Helper()
	what := fmt.Sprintf("%s of %s to have the address: %v", p.nodes[i].Name, p.programName(), want)
	testenv.Await(p.B, what, func() bool {
		has, err := holdsAddress(p.nodes[i], address)
		p.must(err)
		return has == want
	})
}

// awaitServedBy waits until only one node has answered all requests for a while. The next outage then
// belongs to the next event.
func (p *pair) awaitServedBy(i int) {
	p.Helper()
	name := p.nodes[i].Name
	goodTicks := 0
	ctx, cancel := context.WithTimeout(p.ctx, testenv.Patience)
	defer cancel()
	var last traffic.Tick
	err := p.client.Until(ctx, "udp", "answers by "+name+" alone", func(t traffic.Tick) bool {
		last = t
		answeredAll := t.Sent != 0 && t.Answered[name] == t.Sent
		if !answeredAll {
			goodTicks = 0
			return false
		}
		goodTicks++
		return goodTicks == 3
	})
	if err != nil {
		p.Fatalf("%s: %v: of %d requests, answered: %v", p.programName(), err, last.Sent, last.Answered)
	}
}

func (p *pair) mark(phase string) {
	p.Helper()
	p.must(p.client.Mark(p.ctx, phase))
}

// stopClient stops the client and returns the results of its requests, by phase.
func (p *pair) stopClient() []traffic.Report {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, testenv.Patience)
	defer cancel()
	reports, err := p.client.Stop(ctx)
	p.must(err)
	return reports
}

// holdsAddress reports whether the node's kernel has an address, on any interface.
func holdsAddress(n *lab.Node, address netip.Addr) (bool, error) {
	present, err := n.Addresses("")
	return slices.Contains(present, address), err
}
