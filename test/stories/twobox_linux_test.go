package stories

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The cluster has no other machines: the master forwards to itself and to the backup, which has the
// virtual address on lo. A change of roles must not undo the setup as real server.
func TestTwoMachinesAreDirectorsAndRealServersAtOnce(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	spec := dualStackSpec(lab.ForwardDR)
	spec.Lab.RealServers = 0
	spec.Lab.DirectorsServe = true
	p := newPair(t, spec)
	expectServing := func(phase string, master *lab.Node, owners ...string) {
		t.Helper()
		p.awaitPool(master, 2)
		p.awaitServedBy("d1", "d2")
		p.expectARPOwners(allowance, owners...)
		p.watchARP()
		p.awaitHolders(master)
		for _, n := range p.Servers() {
			p.mustVerifyRealServer(n)
			if has, err := holdsAddressOn(n, "lo", p.Spec.VIP()); err != nil || !has {
				t.Errorf("%s: %s has the address on lo: %v, %v", phase, n.Name, has, err)
			}
		}
	}
	expectServing("test", p.d1, "d1")
	p.mark("roles exchanged")
	p.stopDirector(p.d1)
	p.awaitState(p.d2, "master")
	expectServing("roles exchanged", p.d2, "d1", "d2")
	p.mark("and back")
	p.must(p.d1.StartDirector())
	p.awaitState(p.d1, "master")
	expectServing("and back", p.d1, "d1", "d2")

	// The master stops being a real server, but stays director.
	p.mark("refused meanwhile")
	p.expectNoFindings("d1", "d2")
	p.mustFinish(p.d1.StopResponder)
	p.awaitPool(p.d1, 1)
	p.mustRemoveRealServer(p.d1)
	p.mark("without one")
	p.awaitServedBy("d2")
	p.awaitHolders(p.d1)

	reports := p.stopClient()
	for _, phase := range []string{"test", "roles exchanged", "and back", "without one"} {
		for _, stream := range p.udpStreams() {
			p.expectNoLoss(reports, stream, phase)
		}
	}
	p.expectARPOwners(0, "d1")
}
