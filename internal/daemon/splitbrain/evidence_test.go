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
	if delay := r.next().Sub(now); delay != 2*interval {
		t.Errorf("first question after %v, want two intervals", delay)
	}
	if begins := r.recordEvidence(now.Add(interval), rival, "adverts"); begins {
		t.Error("the last advert of the node that gave way counts as a second master")
	}
	if begins := r.recordEvidence(now.Add(2*interval), rival, "adverts"); !begins {
		t.Error("a second master begins no split brain")
	}
	if begins := r.recordEvidence(now.Add(3*interval), rival, "adverts"); begins {
		t.Error("the split brain begins twice")
	}
	justBeforeExpiry := r.expiry().Add(-time.Nanosecond)
	if ended := r.finishIfOver(justBeforeExpiry); ended {
		t.Error("the split brain ends before its expiry")
	}
	if ended := r.finishIfOver(r.expiry()); !ended {
		t.Error("the split brain does not end at its expiry")
	}
	if ended := r.finishIfOver(r.expiry()); ended {
		t.Error("the split brain ends twice")
	}

	r = fresh()
	r.suspect(now)
	if delay := r.next().Sub(now); delay != 2*interval {
		t.Errorf("asked %v after a claim at the takeover, want when it is settled", delay)
	}
	r.queryStarted(addresses)
	r.queryEnded(now.Add(time.Second), nobody, routers)
	later := now.Add(5 * time.Second)
	r.suspect(later)
	if delay := r.next().Sub(later); delay != interval/2 {
		t.Errorf("asked %v after a claim, want half an interval", delay)
	}
	r.queryStarted(addresses)
	if begins := r.queryEnded(later, nobody, routers); begins {
		t.Error("a query without an answer is reported as a change")
	}
	if delay := r.next().Sub(later); delay != queryInterval {
		t.Errorf("next question after %v, want %v", delay, queryInterval)
	}

	r.stoppedAnswering(later, rival)
	r.recordEvidence(later, rival, "arp")
	secondLater := later.Add(time.Second)
	for n := range 3 {
		if ended := r.finishIfOver(secondLater); ended {
			t.Errorf("it is over after %d queries without an answer, want 3", n)
		}
		r.stoppedAnswering(secondLater, nobody)
	}
	if ended := r.finishIfOver(secondLater); !ended {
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
	if ended := r.finishIfOver(later); !ended {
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
	if delay := resigned.next().Sub(now); delay <= desired.ReleaseTimeout {
		t.Errorf("asked %v after a handover, while the other may still have the address", delay)
	}
}

// A master that gives way keeps the addresses until its successor has announced them, which a slow host does late.
func TestPreviousMasterMayAnswerWhileItReleases(t *testing.T) {
	takeover := time.Unix(1000, 0)
	for _, reason := range []vrrp.Reason{vrrp.ReasonMasterResigned, vrrp.ReasonPreempted} {
		var o otherMaster
		o.setRole(desired.Role{State: vrrp.Master, Since: takeover, Reason: reason}, 100*time.Millisecond)
		if o.queryEnded(takeover.Add(desired.ReleaseTimeout), "02:00:00:00:00:02", 1) {
			t.Errorf("%s: an answer during the release begins a split brain", reason)
		}
		if !o.queryEnded(takeover.Add(desired.ReleaseTimeout+releaseSlack), "02:00:00:00:00:02", 1) {
			t.Errorf("%s: an answer after the release begins no split brain", reason)
		}
	}
}
