package stories

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// awaitHealth waits until all services of a node report the health and reason for a real server.
func (p *pair) awaitHealth(n, real *lab.Node, health api.Health, reason string) {
	p.t.Helper()
	what := fmt.Sprintf("%s to be %s on %s", real.Name, health, n.Name)
	p.await(what, func(ctx context.Context) error {
		status, err := n.Status(ctx)
		if err != nil {
			return err
		}
		for _, s := range status.Services {
			for _, r := range s.Real {
				if r.Address.Addr() != real.Address {
					continue
				}
				if r.Health != health || !strings.Contains(r.Reason, reason) {
					return fmt.Errorf("%s is %s: %s, %s", r.Address, r.Health, r.Reason, r.Detail)
				}
			}
		}
		return nil
	})
}

// Both the master and the backup, which lacks the virtual address, check each real server through their
// own IPVS. They find a real server without the virtual address, although it answers at its own address.
func TestChecksThroughTheVirtualAddress(t *testing.T) {
	testenv.IPVS(t)
	for _, forward := range forwards {
		t.Run(forward, func(t *testing.T) {
			spec := forwardingSpec(forward)
			spec.Lab.CheckVIP = true
			p := newPair(t, spec)
			rs1 := p.Node("rs1")
			rs2 := p.Node("rs2")
			for _, n := range []*lab.Node{p.d1, p.d2} {
				p.awaitHealth(n, rs1, "up", "")
				p.awaitHealth(n, rs2, "up", "")
			}
			p.awaitServedBy("rs1", "rs2")
			if forward == lab.ForwardNAT {
				return
			}
			p.mustRemoveRealServer(rs1)
			for _, n := range []*lab.Node{p.d1, p.d2} {
				p.awaitHealth(n, rs1, "down", "virtual address not served")
				p.awaitHealth(n, rs2, "up", "")
			}
			p.awaitPool(p.d1, 1)
			p.mustFinish(rs1.ApplyRealServer)
			p.awaitPool(p.d1, 2)
			p.stopDirector(p.d1)
			p.mustDo(p.d1, func() error {
				table, err := os.ReadFile("/proc/thread-self/net/ip_vs")
				if err != nil {
					return err
				}
				if strings.Contains(string(table), "FWM") {
					t.Errorf("the stopped director left services:\n%s", table)
				}
				return nil
			})
		})
	}
}

// awaitVerdict waits until both directors report a pair verdict that contains want.
func (p *pair) awaitVerdict(want string) {
	p.t.Helper()
	for _, n := range []*lab.Node{p.d1, p.d2} {
		p.await(n.Name+" to report: "+want, func(ctx context.Context) error {
			status, err := n.Status(ctx)
			if err != nil {
				return err
			}
			if !strings.Contains(status.Pair.Text, want) {
				return fmt.Errorf("it reports %q", status.Pair.Lines)
			}
			return nil
		})
	}
}

// With default settings, a real server without the virtual address leaves the pool. If all lack it, the
// service counts as not served, but they stay in the pool.
func TestAServerWithoutTheVirtualAddressIsFound(t *testing.T) {
	testenv.IPVS(t)
	for _, forward := range []string{lab.ForwardDR, lab.ForwardTUN} {
		t.Run(forward, func(t *testing.T) {
			p := newPair(t, forwardingSpec(forward))
			rs1 := p.Node("rs1")
			rs2 := p.Node("rs2")
			p.awaitVerdict("OK")
			p.mustRemoveRealServer(rs1)
			for _, n := range []*lab.Node{p.d1, p.d2} {
				p.awaitHealth(n, rs1, "down", "virtual address not served")
				p.awaitHealth(n, rs2, "up", "")
			}
			p.awaitPool(p.d1, 1)
			p.awaitServedBy("rs2")
			p.awaitVerdict("OK")
			p.mustRemoveRealServer(rs2)
			p.awaitVerdict("Not served: too few real servers")
			p.awaitPool(p.d1, 2)
			p.mustFinish(rs1.ApplyRealServer)
			p.mustFinish(rs2.ApplyRealServer)
			p.awaitVerdict("OK")
			p.awaitServedBy("rs1", "rs2")
		})
	}
}
