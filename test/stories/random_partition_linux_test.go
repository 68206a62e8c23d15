package stories

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// awaitIPv6ServedBy waits until a director answers all requests of the IPv6 client. IPv4 would prove less, because
// ARPWatch makes the clients' router ask for that address all the time.
func (p *pair) awaitIPv6ServedBy(n *lab.Node) {
	p.t.Helper()
	p.awaitTick("udp6", "answers by "+n.Name, func(tick traffic.Tick) bool {
		onlyByNode := len(tick.Answered) == 1 && tick.Answered[n.Name] > 0
		return answered(tick) && onlyByNode
	})
}

// makeTwoMasters makes both directors master. The second one has announced the addresses last.
func (p *pair) makeTwoMasters() {
	p.t.Helper()
	p.play(lab.Step{Do: "partition"})
	p.awaitState(p.d2, "master")
	p.awaitIPv6ServedBy(p.d2)
}

// Behind a partition, a master learns through the gateway that the master which clients use has ended.
func TestClientsLeaveAMasterThatEndsBehindAPartition(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.IPv6 = true
	p := newPair(t, spec)
	stalls := watchStalls(t)
	endMaster := func(how string, used, other *lab.Node) {
		t.Helper()
		p.play(lab.Step{Do: how, Node: used.Name, For: new(time.Duration)})
		ended := time.Now()
		p.awaitIPv6ServedBy(other)
		now := time.Now()
		took := now.Sub(ended) - stalls.within(ended, now)
		if most := spec.MasterDown() + neighbourLock; took > most {
			t.Errorf("clients use %s %v after the %s of %s, want %v at most", other.Name, took, how, used.Name, most)
		}
	}
	awaitPartitionReport := func() {
		t.Helper()
		for _, n := range []*lab.Node{p.d1, p.d2} {
			p.await(n.Name+" to report the partition", func(ctx context.Context) error {
				status, err := n.Status(ctx)
				if err != nil {
					return err
				}
				twoMasters := strings.HasPrefix(status.Pair.Text, "Two masters")
				if !twoMasters || !strings.Contains(status.Pair.Remedy, "port isolation") {
					return fmt.Errorf("it reports %+v", status.Pair)
				}
				return nil
			})
		}
	}
	p.makeTwoMasters()
	endMaster("crash", p.d2, p.d1)

	// Both nodes start behind the partition, and know each other only from their files.
	p.play(lab.Step{Do: "stop", Node: "d1"}, lab.Step{Do: "reboot", Node: "d2"}, lab.Step{Do: "partition"})
	p.awaitState(p.d2, "master")
	p.play(lab.Step{Do: "start", Node: "d1"})
	awaitPartitionReport()
	p.awaitIPv6ServedBy(p.d1)
	endMaster("stop", p.d1, p.d2)

	p.play(lab.Step{Do: "heal"}, lab.Step{Do: "start", Node: "d1"})
	p.awaitState(p.d2, "backup")
	p.makeTwoMasters()
	p.awaitIPv6ServedBy(p.d1)
	endMaster("cut", p.d1, p.d2)
}

// TestClientsLeaveAnUnnoticedSecondMaster ends a second master behind a partition, and the gateway forwards no beacons.
// The remaining master cannot notice that. It gets the clients back because it announces its addresses again: before
// the end of the second master, or when that node returns.
func TestClientsLeaveAnUnnoticedSecondMaster(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.IPv6 = true
	p := newPair(t, spec)
	p.stopARP() // both masters would answer its probes, and the router would use either of them
	rule := netlink.NewRule()
	rule.Type = unix.RTN_BLACKHOLE
	rule.IPProto = unix.IPPROTO_UDP
	rule.Dport = netlink.NewRulePortRange(peermsg.Port, peermsg.Port)
	router := p.Node(lab.Router)
	p.must(router.NS.Links.RuleAdd(rule))
	p.makeTwoMasters()
	p.awaitIPv6ServedBy(p.d1)
	p.mark("a crash after some time")
	p.play(lab.Step{Do: "crash", Node: "d2"})
	p.must(syncx.Sleep(t.Context(), 3*time.Second))
	p.play(lab.Step{Do: "heal"}, lab.Step{Do: "reboot", Node: "d2"})
	p.awaitState(p.d2, "backup")

	p.makeTwoMasters()
	p.mark("an early crash")
	p.play(lab.Step{Do: "crash", Node: "d2"}, lab.Step{Do: "heal"})
	p.must(syncx.Sleep(t.Context(), time.Second))
	p.play(lab.Step{Do: "reboot", Node: "d2"})
	returned := time.Now()
	p.awaitIPv6ServedBy(p.d1)
	took := time.Since(returned)
	if most := vrrp.HandoverBound(spec.Lab.Interval) + allowance; took > most {
		t.Errorf("clients use d1 %v after the return of d2, want %v at most", took, most)
	}
	p.mark("end")
	reports := p.stopClient()
	for _, r := range reports {
		if r.Phase == "a crash after some time" && strings.HasPrefix(r.Stream, "udp") {
			p.expectAllAnswered(r)
		}
	}
}

// A handover waits until the link of the successor has worked for a second.
func TestAFailoverWaitsForALinkThatHasJustFlapped(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.IPv6 = true
	p := newPair(t, spec)
	down := time.Now()
	p.must(flap(t.Context(), nil, p.d2))
	up := time.Now()
	p.awaitRouter(p.d2, "to be backup again", func(r api.RouterStatus) bool {
		return r.State == vrrpstate.Backup && r.Since.After(down)
	})
	p.await("d1 to know that", func(ctx context.Context) error {
		status, err := p.d1.Status(ctx)
		if err != nil {
			return err
		}
		d2 := status.Directors[0]
		inStateFor := d2.Routers[0].For.Duration() + d2.Age.Duration() // For is as of the last message
		if d2.Routers[0].State != vrrpstate.Backup || inStateFor > time.Since(down) {
			return fmt.Errorf("d1 has seen d2 as %v for %v, want backup since the flap", d2.Routers[0].State, inStateFor)
		}
		return nil
	})
	result := p.requestFailover(p.d1)
	if took := time.Since(up); !result.Done || took < time.Second {
		t.Errorf("handed over %v after the link came up, want a second at least: %+v", took, result)
	}
	p.awaitServedBy("d2")
	p.mark("end")
	reports := p.stopClient()
	for _, stream := range p.udpStreams() {
		p.expectNoLoss(reports, stream, "test")
	}
}
