package stories

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

const patience = testenv.Patience

// ticksPerHalfSecond is the number of the client's ticks in half a second.
const ticksPerHalfSecond = 5

// pair is a running lab: d1 is master, all other directors are backups, and the client sends requests.
type pair struct {
	*lab.Cluster
	t      *testing.T
	d1, d2 *lab.Node
	client *lab.ClientRun
	arp    *ARPWatch
}

// newPair starts a lab, waits until d1 is master and every request is answered, and starts the phase
// "test" of the client's report.
func newPair(t *testing.T, spec lab.Spec) *pair {
	t.Helper()
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	return startPair(t, c)
}

// startPair is newPair for a lab that exists already.
func startPair(t *testing.T, c *lab.Cluster) *pair {
	t.Helper()
	spec := c.Spec
	p := &pair{Cluster: c, t: t, d1: c.Node("d1"), d2: c.Node("d2")}
	ctx := timeoutContext(t, patience)
	p.must(c.StartServers(ctx))
	p.must(p.d1.StartDirector())
	p.awaitState(p.d1, "master")
	backups := c.Nodes(lab.KindDirector)[1:]
	for _, n := range backups {
		p.must(n.StartDirector())
		p.awaitState(n, "backup")
	}
	if spec.Lab.Forward != lab.ForwardNone {
		p.must(p.d1.AwaitPool(ctx, spec.PoolSize()))
	}
	var err error
	p.client, err = c.StartClient(ctx, nil)
	p.must(err)
	p.awaitSteady()
	p.watchARP()
	p.mark("test")
	return p
}

// watchARP starts to probe the owner of the virtual address, unless it already does.
func (p *pair) watchARP() {
	p.t.Helper()
	if p.arp != nil {
		return
	}
	var err error
	p.arp, err = watchARP(p.Cluster, p.Spec.VIP(), 20*time.Millisecond)
	p.must(err)
}

// stopARP ends watchARP and returns its result.
func (p *pair) stopARP() ARPReport {
	p.t.Helper()
	report, err := p.arp.Stop()
	p.must(err)
	p.arp = nil
	return report
}

func (p *pair) must(err error) {
	p.t.Helper()
	testenv.Must(p.t, err)
}

// mustFinish runs an action, and ends the test if it fails or takes too long.
func (p *pair) mustFinish(action func(context.Context) error) {
	p.t.Helper()
	ctx := timeoutContext(p.t, patience)
	p.must(action(ctx))
}

// mustDo runs fn in the namespace of a node, and ends the test if it fails.
func (p *pair) mustDo(n *lab.Node, fn func() error) {
	p.t.Helper()
	err := n.Do(fn)
	p.must(err)
}

// runCommand is like Haldir, but adds the node's --run-dir to the arguments.
func runCommand(ctx context.Context, n *lab.Node, args ...string) (string, error) {
	args = append(args, "--run-dir", n.RunDir())
	return n.Haldir(ctx, args...)
}

// await waits until done returns nil.
func (p *pair) await(what string, done func(context.Context) error) {
	p.t.Helper()
	ctx := timeoutContext(p.t, patience)
	mustAwait(ctx, p.t, what, done)
}

// awaitTick waits until done returns true for a tick of a stream of the client.
func (p *pair) awaitTick(stream, what string, done func(traffic.Tick) bool) {
	p.t.Helper()
	ctx := timeoutContext(p.t, patience)
	p.must(p.client.Until(ctx, stream, what, done))
}

// awaitAPI waits until the API of a node answers.
func (p *pair) awaitAPI(n *lab.Node) {
	p.t.Helper()
	p.await(n.Name+" to answer", func(ctx context.Context) error {
		_, err := n.Status(ctx)
		return err
	})
}

func (p *pair) mark(phase string) {
	p.t.Helper()
	ctx := timeoutContext(p.t, patience)
	p.must(p.client.Mark(ctx, phase))
}

func (p *pair) awaitState(n *lab.Node, state vrrpstate.State) api.RouterStatus {
	p.t.Helper()
	status, err := n.AwaitState(timeoutContext(p.t, patience), state)
	p.must(err)
	return status.Routers[0]
}

// awaitPool waits until each service of a node has size real servers.
func (p *pair) awaitPool(n *lab.Node, size int) {
	p.t.Helper()
	ctx := timeoutContext(p.t, patience)
	p.must(n.AwaitPool(ctx, size))
}

// stopDirector stops haldir on a node, and waits for its end.
func (p *pair) stopDirector(n *lab.Node) {
	p.t.Helper()
	p.mustFinish(n.StopDirector)
}

// requestFailover asks a master to hand over.
func (p *pair) requestFailover(master *lab.Node) api.FailoverResult {
	p.t.Helper()
	ctx := timeoutContext(p.t, patience)
	result, err := p.api(master).Failover(ctx, api.FailoverRequest{})
	p.must(err)
	return result
}

// awaitSteady waits until all requests of half a second are answered, so that no earlier outage counts for
// the next phase.
func (p *pair) awaitSteady() {
	p.t.Helper()
	for _, stream := range p.udpStreams() {
		good := 0
		p.awaitTick(stream, "half a second of answers", func(tick traffic.Tick) bool {
			if !answered(tick) {
				good = 0
				return false
			}
			good++
			return good == ticksPerHalfSecond
		})
	}
}

// udpStreams returns the UDP streams of the client, one for each IP family.
func (p *pair) udpStreams() []string {
	return slicesx.Filter(p.Spec.Streams(), func(name string) bool {
		return strings.HasPrefix(name, "udp")
	})
}

// awaitServedBy waits until all requests of a tick are answered, by exactly these nodes.
func (p *pair) awaitServedBy(by ...string) {
	p.t.Helper()
	for _, stream := range p.udpStreams() {
		what := fmt.Sprintf("answers only by %v", by)
		p.awaitTick(stream, what, func(tick traffic.Tick) bool {
			for _, name := range by {
				if tick.Answered[name] == 0 {
					return false
				}
			}
			noOthers := len(tick.Answered) == len(by)
			return answered(tick) && noOthers
		})
	}
}

// awaitHolders waits until exactly the wanted nodes have the virtual addresses.
func (p *pair) awaitHolders(want ...*lab.Node) {
	p.t.Helper()
	device := lab.Interface
	if p.Spec.Lab.VMAC {
		device = "" // the addresses are on the macvlan interfaces
	}
	p.await("the addresses on the right nodes", func(context.Context) error {
		for _, n := range p.Nodes(lab.KindDirector) {
			for _, vip := range p.Spec.VIPs() {
				has, err := holdsAddressOn(n, device, vip)
				if err != nil {
					return err
				}
				if wanted := slices.Contains(want, n); has != wanted {
					return fmt.Errorf("%s has %s: %v, want %v", n.Name, vip, has, wanted)
				}
			}
		}
		return nil
	})
}

// kill kills one process of a node and waits until a new process has its role.
func (p *pair) kill(n *lab.Node, role supervisor.Role) {
	p.t.Helper()
	old, err := n.Kill(role)
	p.must(err)
	what := fmt.Sprintf("a new %s on %s", role, n.Name)
	p.await(what, func(ctx context.Context) error {
		status, err := n.Status(ctx)
		if err != nil {
			return err
		}
		for _, s := range status.Processes {
			runs := s.Role == string(role) && s.PID != 0
			if runs && s.PID != old {
				return nil
			}
		}
		return errors.New("there is none yet")
	})
}

// awaitMatureProcess waits until a process is so old that the supervisor restarts it without a delay. If processes
// repeatedly die young, the supervisor assumes a crash loop.
func (p *pair) awaitMatureProcess(n *lab.Node, role supervisor.Role) {
	p.t.Helper()
	const age = 400 * time.Millisecond
	what := fmt.Sprintf("the %s on %s to be older than %v", role, n.Name, age)
	p.await(what, func(ctx context.Context) error {
		status, err := n.Status(ctx)
		if err != nil {
			return err
		}
		for _, s := range status.Processes {
			runs := s.Role == string(role) && s.PID != 0
			if runs && time.Since(s.Since) > age {
				return nil
			}
		}
		return errors.New("it is younger")
	})
}

// stopClient stops the client and returns its reports.
func (p *pair) stopClient() []traffic.Report {
	p.t.Helper()
	reports, err := p.client.Stop(timeoutContext(p.t, patience))
	p.must(err)
	return reports
}

// report returns the report of a stream and phase, and logs it.
func (p *pair) report(reports []traffic.Report, stream, phase string) traffic.Report {
	p.t.Helper()
	r, ok := lab.Find(reports, stream, phase)
	if !ok || r.Sent == 0 {
		p.t.Fatalf("no report of %s in phase %s: %+v", stream, phase, reports)
	}
	p.t.Logf("%s, %s: sent %d, answered %d, lost %d, refused %d, reset %d, unsent %d; gap %v (at least %v); lateness %v",
		stream, phase, r.Sent, r.Answered, r.Lost, r.Refused, r.Reset, r.Unsent,
		r.Gap.Duration, r.Gap.AtLeast, r.Lateness.Max)
	return r
}

// expectARPOwners stops the ARP watch. It checks that exactly the wanted nodes have answered ARP requests for
// the address, and two at the same time for no longer than overlap.
func (p *pair) expectARPOwners(overlap time.Duration, want ...string) {
	p.t.Helper()
	report := p.stopARP()
	if n := len(report.Conflicts); n > 0 {
		first := report.Conflicts[0]
		last := report.Conflicts[n-1]
		both := last.At.Sub(first.At)
		if overlap == 0 || both > overlap {
			p.t.Errorf("two hosts answered ARP for the address over %v, want %v at most: %v", both, overlap, report.Conflicts)
		}
	}
	var got []string
	for _, o := range report.Owners {
		if o.Answers > 0 {
			got = append(got, o.Node)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		p.t.Errorf("hosts that answered ARP for the address = %v, want %v", got, want)
	}
	p.t.Logf("ARP: %d probes, %d unanswered, owners %v", report.Probes, report.Unanswered, got)
}

// expectAllAnswered checks that no request of a phase failed.
func (p *pair) expectAllAnswered(r traffic.Report) {
	p.t.Helper()
	if r.Failed() != 0 {
		p.t.Errorf("%s: %d of %d requests failed, want none: %+v", r.Stream, r.Failed(), r.Sent, r.Episodes)
	}
}

// expectNoLoss is expectAllAnswered for the report of a stream and phase.
func (p *pair) expectNoLoss(reports []traffic.Report, stream, phase string) {
	p.t.Helper()
	r := p.report(reports, stream, phase)
	p.expectAllAnswered(r)
}
