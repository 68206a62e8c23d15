package stories

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The virtual address is public, and the real servers have private addresses. Their replies reach the
// client through a different router than the requests.
func TestPrivateRealServersAnswerThroughTheirOwnRouter(t *testing.T) {
	testenv.Long(t)
	testenv.IPVS(t)
	spec := dualStackSpec(lab.ForwardDR)
	spec.Lab.PrivateReal = true
	p := newPair(t, spec)
	p.awaitServedBy("rs1", "rs2")
	for _, n := range p.Nodes(lab.KindReal) {
		p.mustVerifyRealServer(n)
	}
	reports := p.stopClient()
	for _, stream := range p.Spec.Streams() {
		p.expectNoLoss(reports, stream, "test")
	}
	for _, stream := range p.udpStreams() {
		r := p.report(reports, stream, "test")
		for _, s := range r.Servers {
			if s.TTLs[62] != s.Answered { // two routers
				t.Errorf("TTLs of the replies by %s = %v, want 62", s.Name, s.TTLs)
			}
		}
	}
}
