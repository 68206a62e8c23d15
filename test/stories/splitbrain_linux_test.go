package stories

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// awaitRouter waits until want returns true for the virtual router of a node.
func (p *pair) awaitRouter(n *lab.Node, what string, want func(api.RouterStatus) bool) api.RouterStatus {
	p.t.Helper()
	var last api.RouterStatus
	p.await(n.Name+" "+what, func(ctx context.Context) error {
		status, err := n.Status(ctx)
		if err != nil {
			return err
		}
		last = status.Routers[0]
		if !want(last) {
			return fmt.Errorf("it is %s (%s), split brain %+v", last.State, last.Reason, last.SplitBrain)
		}
		return nil
	})
	return last
}

func anyStatus(api.RouterStatus) bool { return true }

// eventsOf returns a node's events of a kind.
func (p *pair) eventsOf(n *lab.Node, kind journal.Kind) []string {
	p.t.Helper()
	result, err := p.api(n).Events(timeoutContext(p.t, patience), api.EventsRequest{})
	p.must(err)
	var lines []string
	for _, e := range result.Events {
		if e.Kind == kind {
			lines = append(lines, e.String())
		}
	}
	return lines
}

// If only the adverts are lost, VRRP itself cannot detect the second master.
func TestTwoMastersThatHearNoAdvertsNoticeEachOther(t *testing.T) {
	deafDrill(t, lab.DefaultSpec(lab.ForwardNone))
}

// With virtual MAC addresses, the ARP answer of the second master has the same MAC address.
func TestTwoDeafMastersWithOneMACAddressNoticeEachOther(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.VMAC = true
	deafDrill(t, spec)
}

func deafDrill(t *testing.T, spec lab.Spec) {
	testenv.HostOnly(t)
	spec.Lab.Extra = "obey_firewall = true" // it stands for a switch that loses the adverts
	p := newPair(t, spec)
	p.must(deafen(p.Cluster))
	splitSince := p.awaitState(p.d2, "master").Since
	for _, n := range []*lab.Node{p.d1, p.d2} {
		r := p.awaitRouter(n, "to notice a second master", func(r api.RouterStatus) bool {
			return r.SplitBrain != nil
		})
		other := p.d1
		if n == p.d1 {
			other = p.d2
		}
		mac := other.MAC
		if spec.Lab.VMAC {
			mac = vmac4
		}
		if r.SplitBrain.Evidence != "arp" || r.SplitBrain.With != mac.String() {
			t.Errorf("%s: split brain with %s by %s, want %s by arp", n.Name, r.SplitBrain.With, r.SplitBrain.Evidence, mac)
		}
		took := r.SplitBrain.Since.Sub(splitSince)
		most := 3 * p.Spec.Lab.Interval
		if took > most+allowance {
			t.Errorf("%s noticed after %v, want at most three intervals, %v, and %v more", n.Name, took, most, allowance)
		}
	}
	p.must(undeafen(p.Cluster))
	p.awaitState(p.d2, "backup")
	for _, n := range []*lab.Node{p.d1, p.d2} {
		p.awaitRouter(n, "to report the end of the split brain", func(r api.RouterStatus) bool {
			return r.SplitBrain == nil && r.SplitBrains == 1
		})
		lines := p.eventsOf(n, journal.KindSplitBrain)
		if len(lines) != 2 {
			t.Fatalf("%s: events %q, want two", n.Name, lines)
		}
		if !strings.Contains(lines[0], "began (arp") || !strings.Contains(lines[1], ": over (") {
			t.Errorf("%s: events %q, want the begin and the end", n.Name, lines)
		}
	}
	p.awaitHolders(p.d1)
	p.awaitServedBy("d1")
}

// A speaker that was suspended until its peer took over must not send adverts as master when it resumes.
func TestResumedSpeakerListensFirst(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.Preempt = false
	p := newPair(t, spec)
	before := p.awaitState(p.d2, "backup")

	// Suspend the supervisor too, because it would replace the speaker.
	suspended := []supervisor.Role{supervisor.Supervisor, supervisor.Speaker}
	for _, role := range suspended {
		_, err := p.d1.Pause(role)
		p.must(err)
	}
	p.awaitState(p.d2, "master")
	for _, role := range slices.Backward(suspended) { // the supervisor last, for the same reason
		_, err := p.d1.Resume(role)
		p.must(err)
	}
	r := p.awaitRouter(p.d1, "to be backup", func(r api.RouterStatus) bool {
		return r.State == vrrpstate.Backup
	})
	late := r.MaxLate.Duration()
	if least := p.Spec.Lab.Interval; late < least {
		t.Errorf("its reported maximum delay is %v, want %v at least", late, least)
	}
	const want = `transition lab: master to backup (own silence outlasted the peer's patience)`
	lines := p.eventsOf(p.d1, journal.KindTransition)
	isWanted := func(line string) bool { return strings.HasPrefix(line, want) }
	if !slices.ContainsFunc(lines, isWanted) {
		t.Errorf("d1: transitions %q, want %q among them", lines, want)
	}
	after := p.awaitState(p.d2, "master")
	if after.Since.Before(before.Since) || after.Reason != "master silent" {
		t.Errorf("d2 is master since %v (%s), want it undisturbed", after.Since, after.Reason)
	}
	p.awaitHolders(p.d2)
	p.awaitServedBy("d2")
	status, err := p.d1.Status(timeoutContext(t, patience))
	p.must(err)
	if l := status.Lateness; l == nil || l.Count == 0 {
		t.Errorf("lateness %+v, want a histogram", l)
	}
	speaker := slices.IndexFunc(status.Processes, func(s api.ProcessStatus) bool {
		return s.Role == "speaker"
	})
	if speaker < 0 || status.Processes[speaker].Scheduling == "" {
		t.Error("the status lacks the scheduling of the speaker")
	}
}
