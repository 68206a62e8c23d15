package stories

import (
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
)

// api returns a client for the API of a node.
func (p *pair) api(n *lab.Node) *api.Client {
	socket := filepath.Join(n.RunDir(), api.SocketName)
	return api.NewClient(socket)
}

// expectAnnouncedLast stops the ARP watch after a handover. It checks that the successor announced the address
// after the last ARP answer of the former master, so that all neighbours use the successor.
func (p *pair) expectAnnouncedLast(successor, former *lab.Node) {
	p.t.Helper()
	report := p.stopARP()
	owners := make(map[string]ARPOwner)
	for _, o := range report.Owners {
		owners[o.Node] = o
	}
	if owners[former.Name].Answers == 0 || owners[successor.Name].Gratuitous == 0 {
		p.t.Fatalf("ARP during the handover: %+v, want answers by %s and announcements by %s",
			report.Owners, former.Name, successor.Name)
	}
	answered := owners[former.Name].LastAnswer
	announced := owners[successor.Name].LastGratuitous
	if !announced.After(answered) {
		p.t.Errorf("%s answered ARP %v after the last announcement of %s",
			former.Name, answered.Sub(announced), successor.Name)
	}
	if len(owners) != 2 {
		p.t.Errorf("ARP during the handover: %+v, want only %s and %s", report.Owners, former.Name, successor.Name)
	}
}

func TestAFailoverOnRequestLosesNothing(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.IPv6 = true
	p := newPair(t, spec)
	ctx := timeoutContext(t, patience)
	result, err := p.api(p.d1).Failover(ctx, api.FailoverRequest{})
	p.must(err)
	if !result.Done {
		t.Fatalf("handover: %+v", result)
	}
	// When the command returns, d1 must already have removed the addresses.
	for _, vip := range p.Spec.VIPs() {
		if has, err := holdsAddress(p.d1, vip); has || err != nil {
			t.Errorf("d1 still has %s: %v, %v", vip, has, err)
		}
	}
	if got := result.Handovers[0].To; got != p.d2.Address.String() {
		t.Errorf("handed over to %s, want %s", got, p.d2.Address)
	}
	p.awaitServedBy("d2")
	p.awaitSteady()
	p.expectAnnouncedLast(p.d2, p.d1)
	p.mark("back")
	result, err = p.api(p.d2).Failover(ctx, api.FailoverRequest{})
	p.must(err)
	if !result.Done {
		t.Fatalf("handing back: %+v", result)
	}
	p.awaitServedBy("d1")

	p.mark("maintenance")
	maintained, err := p.api(p.d1).Maintenance(ctx, api.MaintenanceRequest{On: true, Reason: "test"})
	p.must(err)
	if !maintained.Done {
		t.Fatalf("maintenance: %+v", maintained)
	}
	p.awaitServedBy("d2")
	p.must(p.d1.StopDirector(ctx))
	p.must(p.d1.StartDirector())
	p.awaitAPI(p.d1)
	status, err := p.d1.Status(ctx)
	p.must(err)
	m := status.Maintenance
	if m == nil || m.By.User != "root" || m.Reason != "test" {
		t.Errorf("maintenance after a restart: %+v", m)
	}
	_, err = p.api(p.d1).Maintenance(ctx, api.MaintenanceRequest{On: false})
	p.must(err)
	p.awaitState(p.d1, "master")
	p.awaitServedBy("d1")
	p.awaitHolders(p.d1)
	reports := p.stopClient()
	for _, phase := range []string{"test", "back", "maintenance"} {
		for _, stream := range p.Spec.Streams() {
			p.expectNoLoss(reports, stream, phase)
		}
	}
}
