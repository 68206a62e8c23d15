package lab

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// awaitHealth waits until all services of a node report the health and reason for a real server.
func (p *pair) awaitHealth(n, real *Node, health, reason string) {
	p.t.Helper()
	p.await(fmt.Sprintf("%s %s on %s", real.Name, health, n.Name), func(ctx context.Context) error {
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
			spec := forwarded(forward)
			spec.Lab.CheckVIP = true
			p := newPair(t, spec)
			rs1 := p.Node("rs1")
			rs2 := p.Node("rs2")
			for _, n := range []*Node{p.d1, p.d2} {
				p.awaitHealth(n, rs1, "up", "")
				p.awaitHealth(n, rs2, "up", "")
			}
			p.served("rs1", "rs2")
			if forward == ForwardNAT {
				return
			}
			p.must(rs1.RemoveRealServer(bound(t, patience)))
			for _, n := range []*Node{p.d1, p.d2} {
				p.awaitHealth(n, rs1, "down", "virtual address not served")
				p.awaitHealth(n, rs2, "up", "")
			}
			p.must(p.d1.AwaitPool(bound(t, patience), 1))
			p.must(rs1.ApplyRealServer(bound(t, patience)))
			p.must(p.d1.AwaitPool(bound(t, patience), 2))
			p.must(p.d1.StopDirector(bound(t, patience)))
			p.must(p.d1.Do(func() error {
				table, err := os.ReadFile("/proc/thread-self/net/ip_vs")
				if strings.Contains(string(table), "FWM") {
					t.Errorf("the stopped director left services:\n%s", table)
				}
				return err
			}))
		})
	}
}

// awaitVerdict waits until both directors report this pair verdict.
func (p *pair) awaitVerdict(want string) {
	p.t.Helper()
	for _, n := range []*Node{p.d1, p.d2} {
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
	for _, forward := range []string{ForwardDR, ForwardTUN} {
		t.Run(forward, func(t *testing.T) {
			p := newPair(t, forwarded(forward))
			rs1 := p.Node("rs1")
			rs2 := p.Node("rs2")
			p.awaitVerdict("OK")
			p.must(rs1.RemoveRealServer(bound(t, patience)))
			for _, n := range []*Node{p.d1, p.d2} {
				p.awaitHealth(n, rs1, "down", "virtual address not served")
				p.awaitHealth(n, rs2, "up", "")
			}
			p.must(p.d1.AwaitPool(bound(t, patience), 1))
			p.served("rs2")
			p.awaitVerdict("OK")
			p.must(rs2.RemoveRealServer(bound(t, patience)))
			p.awaitVerdict("Not served: too few real servers")
			p.must(p.d1.AwaitPool(bound(t, patience), 2))
			p.must(rs1.ApplyRealServer(bound(t, patience)))
			p.must(rs2.ApplyRealServer(bound(t, patience)))
			p.awaitVerdict("OK")
			p.served("rs1", "rs2")
		})
	}
}
