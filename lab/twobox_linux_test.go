package lab

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The cluster has no other machines: the master forwards to itself and to the backup, which has the
// virtual address on lo. A change of roles must not undo the setup as real server.
func TestTwoMachinesAreDirectorsAndRealServersAtOnce(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	spec := dual(ForwardDR)
	spec.Lab.RealServers = 0
	spec.Lab.DirectorsServe = true
	p := newPair(t, spec)
	serve := func(phase string, master *Node, owners ...string) {
		t.Helper()
		p.must(master.AwaitPool(bound(t, patience), 2))
		p.served("d1", "d2")
		p.owners(allowance, owners...)
		p.watchARP()
		p.holds(master)
		for _, n := range p.servers() {
			p.must(n.VerifyRealServer(bound(t, patience)))
			if has, err := n.HasOn("lo", p.Spec.VIP()); err != nil || !has {
				t.Errorf("%s: %s has the address on lo: %v, %v", phase, n.Name, has, err)
			}
		}
	}
	serve("test", p.d1, "d1")
	p.mark("roles exchanged")
	p.must(p.d1.StopDirector(bound(t, patience)))
	p.state(p.d2, "master")
	serve("roles exchanged", p.d2, "d1", "d2")
	p.mark("and back")
	p.must(p.d1.StartDirector())
	p.state(p.d1, "master")
	serve("and back", p.d1, "d1", "d2")

	// The master stops being a real server, but stays director.
	p.mark("refused meanwhile")
	p.healthy("d1", "d2")
	p.must(p.d1.StopResponder(bound(t, patience)))
	p.must(p.d1.AwaitPool(bound(t, patience), 1))
	p.must(p.d1.RemoveRealServer(bound(t, patience)))
	p.mark("without one")
	p.served("d2")
	p.holds(p.d1)

	reports := p.reports()
	for _, phase := range []string{"test", "roles exchanged", "and back", "without one"} {
		for _, stream := range p.udpStreams() {
			p.clean(p.report(reports, stream, phase))
		}
	}
	p.owners(0, "d1")
}
