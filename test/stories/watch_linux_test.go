package stories

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// awaitTenProbes waits until the watch has sent ten probes.
func awaitTenProbes(t *testing.T, w *ARPWatch) {
	t.Helper()
	testenv.Await(t, "ten probes", func() bool { return w.probes.Load() > 10 })
}

func TestAnARPWatchNamesTheOwner(t *testing.T) {
	c := newBareCluster(t)
	w, err := watchARP(c, c.Spec.VIP(), 10*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	awaitTenProbes(t, w)
	r, err := w.Stop()
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Owners) != 1 || len(r.Conflicts) != 0 {
		t.Fatalf("report = %+v, want one owner and no conflict", r)
	}
	if owner := r.Owners[0]; owner.Node != "d1" || owner.Answers == 0 {
		t.Errorf("owner = %+v, want answers by d1", owner)
	}
	if r.Probes < 5 || r.Unanswered > r.Probes/2 {
		t.Errorf("%d of %d probes unanswered, want most answered", r.Unanswered, r.Probes)
	}
}

func TestAnARPWatchSeesTwoOwners(t *testing.T) {
	c := newBareCluster(t)
	vip := lab.HostPrefix(lab.IPv4.Segment, lab.HostVIP)
	if err := lab.AddAddress(c.Node("d2").NS, lab.Interface, vip); err != nil {
		t.Fatal(err)
	}
	w, err := watchARP(c, c.Spec.VIP(), 10*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	awaitTenProbes(t, w)
	r, err := w.Stop()
	if err != nil {
		t.Fatal(err)
	}
	if len(r.Conflicts) == 0 || len(r.Owners) != 2 {
		t.Fatalf("report = %+v, want conflicts between two owners", r)
	}
	if first := r.Conflicts[0]; len(first.MACs) != 2 {
		t.Errorf("conflict = %+v, want two MAC addresses", first)
	}
}

func TestAnARPWatchCountsSilence(t *testing.T) {
	c := newCluster(t, lab.DefaultSpec(lab.ForwardNone), lab.Options{})
	w, err := watchARP(c, c.Spec.VIP(), 10*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	awaitTenProbes(t, w)
	r, err := w.Stop()
	if err != nil {
		t.Fatal(err)
	}
	if r.Probes == 0 || r.Unanswered != r.Probes || len(r.Owners) != 0 {
		t.Errorf("report = %+v, want every probe unanswered, because no node has the address", r)
	}
}

func TestReplyWatchNamesTheSender(t *testing.T) {
	c := newBareCluster(t)
	w, err := watchReplies(c, c.Spec.VIP())
	if err != nil {
		t.Fatal(err)
	}
	client := startServedClient(t, c)
	r := finalUDPReport(t, client, "start")
	origins, err := w.Stop()
	if err != nil {
		t.Fatal(err)
	}
	n := origins[Origin{Node: "d1", TTL: 64}]
	if len(origins) != 1 || uint64(n) < r.Answered {
		t.Errorf("origins = %v, want the %d answers, and those to connections, from d1 with TTL 64", origins, r.Answered)
	}
}

func TestAThousandConnectionsASecondAreAccountedFor(t *testing.T) {
	c := newBareCluster(t)
	c.Spec.Client.UDP = 0
	c.Spec.Client.TCP = 1000
	client, err := c.StartClient(timeoutContext(t, patience), nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := client.Until(timeoutContext(t, patience), "tcp", "connections", answered); err != nil {
		t.Fatal(err)
	}
	if err := client.Mark(timeoutContext(t, patience), "closed"); err != nil {
		t.Fatal(err)
	}
	if err := c.Node("d1").StopResponder(timeoutContext(t, patience)); err != nil {
		t.Fatal(err)
	}
	if err := client.Until(timeoutContext(t, patience), "tcp", "refusals", unanswered); err != nil {
		t.Fatal(err)
	}
	reports, err := client.Stop(timeoutContext(t, patience))
	if err != nil {
		t.Fatal(err)
	}
	open, _ := lab.Find(reports, "tcp", "start")
	closed, _ := lab.Find(reports, "tcp", "closed")
	if open.Server("d1").Answered != open.Answered {
		t.Errorf("while it answered = %+v, want answers only by d1", open)
	}
	if open.Sent == 0 || open.Failed() > 5 {
		t.Errorf("while it answered = %+v, want no more than the last few without an answer", open)
	}
	accountedFor := closed.Answered + closed.Refused + closed.Reset
	if closed.Sent != accountedFor {
		t.Errorf("after it was closed = %+v, want each connection answered, refused or reset", closed)
	}
	if closed.Refused == 0 || closed.Lost != 0 {
		t.Errorf("after it was closed = %+v, want refusals and nothing lost", closed)
	}
}
