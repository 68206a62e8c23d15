package splitbrain

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestOtherMaster(t *testing.T) {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	const (
		interval           = 100 * time.Millisecond
		addresses, routers = 1, 1
		rival, nobody      = "x", "" // claimants
	)
	fresh := func() *otherMaster {
		r := &otherMaster{}
		master := desired.Role{
			State:       vrrp.Master,
			Since:       now,
			MasterSince: now,
			Reason:      vrrp.ReasonMasterDown,
		}
		r.setRole(master, interval)
		return r
	}
	r := fresh()
	if at := r.next(); at.Sub(now) != 2*interval {
		t.Errorf("first question after %v, want two intervals", at.Sub(now))
	}
	if r.recordEvidence(now.Add(interval), rival, "adverts") {
		t.Error("the last advert of the node that gave way counts as a second master")
	}
	if !r.recordEvidence(now.Add(2*interval), rival, "adverts") {
		t.Error("a second master begins no split brain")
	}
	if r.recordEvidence(now.Add(3*interval), rival, "adverts") {
		t.Error("the split brain begins twice")
	}
	if r.finishIfOver(r.expiry().Add(-time.Nanosecond)) {
		t.Error("the split brain ends before its expiry")
	}
	if !r.finishIfOver(r.expiry()) {
		t.Error("the split brain does not end at its expiry")
	}
	if r.finishIfOver(r.expiry()) {
		t.Error("the split brain ends twice")
	}

	r = fresh()
	r.suspect(now)
	if at := r.next(); at.Sub(now) != 2*interval {
		t.Errorf("asked %v after a claim at the takeover, want when it is settled", at.Sub(now))
	}
	r.queryStarted(addresses)
	r.queryEnded(now.Add(time.Second), nobody, routers)
	later := now.Add(5 * time.Second)
	r.suspect(later)
	if at := r.next(); at.Sub(later) != interval/2 {
		t.Errorf("asked %v after a claim, want half an interval", at.Sub(later))
	}
	r.queryStarted(addresses)
	if r.queryEnded(later, nobody, routers) {
		t.Error("a query without an answer is reported as a change")
	}
	if at := r.next(); at.Sub(later) != queryInterval {
		t.Errorf("next question after %v, want %v", at.Sub(later), queryInterval)
	}

	r.stoppedAnswering(later, rival)
	r.recordEvidence(later, rival, "arp")
	for n := range 3 {
		if r.finishIfOver(later.Add(time.Second)) {
			t.Errorf("it is over after %d queries without an answer, want 3", n)
		}
		r.stoppedAnswering(later.Add(time.Second), nobody)
	}
	if !r.finishIfOver(later.Add(time.Second)) {
		t.Error("it is not over after 3 queries without an answer")
	}

	r.recordEvidence(later, rival, "adverts")
	late := r.expiry()
	r.recordMastership(later.Add(-time.Minute), later.Add(time.Millisecond))
	saved := late.Sub(r.expiry())
	if want := forgetAfter - endedForgetAfter; saved != want {
		t.Errorf("it ends %v earlier if it reports that it gave way, want %v", saved, want)
	}
	r.setRole(desired.Role{State: vrrp.Backup, Since: later}, interval)
	if !r.finishIfOver(later) {
		t.Error("it is not over although this node gave way")
	}
	if at := r.next(); !at.IsZero() {
		t.Error("a backup has something to ask")
	}
	resigned := &otherMaster{}
	successor := desired.Role{
		State:       vrrp.Master,
		Since:       now,
		MasterSince: now,
		Reason:      vrrp.ReasonMasterResigned,
	}
	resigned.setRole(successor, interval)
	if at := resigned.next(); at.Sub(now) <= desired.ReleaseTimeout {
		t.Errorf("asked %v after a handover, while the other may still have the address", at.Sub(now))
	}
}
