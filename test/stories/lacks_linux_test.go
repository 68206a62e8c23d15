package stories

import (
	"context"
	"fmt"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/lab"
)

// extra is an interface of the directors besides that of the election.
const extra = "extra"

func (p *pair) addExtra(n *lab.Node) {
	p.t.Helper()
	veth := &netlink.Veth{Name: extra, PeerName: extra + "-end"}
	p.must(n.NS.Links.LinkAdd(veth))
	p.must(lab.SetUp(n.NS, extra))
}

func (p *pair) removeExtra(n *lab.Node) {
	p.t.Helper()
	p.must(n.NS.Change("removing", extra, n.NS.Links.LinkDel))
}

// awaitExactVerdict waits until all directors report the same verdict.
func (p *pair) awaitExactVerdict(verdict string) {
	p.t.Helper()
	for _, n := range p.Nodes(lab.KindDirector) {
		p.await(n.Name+" to report "+verdict, func(ctx context.Context) error {
			status, err := n.Status(ctx)
			if err == nil && status.Pair.Text != verdict {
				err = fmt.Errorf("it reports: %s", status.Pair.Text)
			}
			return err
		})
	}
}

// A master whose host lacks the interface of an address gives the role to a node that has it. If no node has it, the
// master serves what it can. No request to the other address is lost.
func TestMasterWithoutAnInterfaceGivesTheRoleUp(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.Extra = `also = ["203.0.113.100/24 dev ` + extra + `"]`
	c := newCluster(t, spec, lab.Options{Haldir: haldirBinary(t)})
	machines := &pair{Cluster: c, t: t}
	for _, n := range c.Nodes(lab.KindDirector) {
		machines.addExtra(n)
	}
	p := startPair(t, c)
	p.awaitExactVerdict("OK: d1 holds the VIP, d2 can take over.")
	p.removeExtra(p.d1)
	p.awaitServedBy("d2")
	p.awaitHolders(p.d2)
	p.awaitExactVerdict("Not redundant: d2 holds the VIP, but extra does not exist on d1.")

	p.mark("both")
	p.removeExtra(p.d2)
	p.awaitExactVerdict("Not served: no node holds 203.0.113.100: extra does not exist on d2.")
	p.awaitServedBy("d2")

	p.mark("back")
	p.addExtra(p.d1)
	p.awaitServedBy("d1")
	p.awaitHolders(p.d1)
	p.awaitExactVerdict("Not redundant: d1 holds the VIP, but extra does not exist on d2.")
	reports := p.stopClient()
	for _, phase := range []string{"test", "both", "back"} {
		for _, stream := range p.udpStreams() {
			p.expectNoLoss(reports, stream, phase)
		}
	}
}
