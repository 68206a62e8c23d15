package splitbrain

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
)

var lvs2 = Location{Interface: "eth0", Address: netip.MustParseAddr("192.0.2.2")}

// rig is a detector whose node has been master of all routers for a minute, and has heard lvs2 in an earlier process.
type rig struct {
	*Detector
	v nodeview.View
}

func newRig(c *config.Config) *rig {
	since := time.Unix(1000, 0)
	r := &rig{
		Detector: New(map[string]Location{"lvs2": lvs2}, slog.New(slog.DiscardHandler)),
		v: nodeview.View{
			Index: nodeview.NewIndex(c),
			Now:   since.Add(time.Minute),
			Roles: make(map[string]desired.Role),
		},
	}
	for _, router := range r.v.Routers {
		r.v.Roles[router.Name] = desired.Role{
			State:       vrrp.Master,
			Since:       since,
			MasterSince: since,
			Epoch:       since,
		}
		r.Adopt(router.Name, r.v.Roles[router.Name], router.Interval)
	}
	return r
}

// advanceBy lets time pass, and returns the work. No work may remain due, because the director's loop would spin.
func (r *rig) advanceBy(t *testing.T, d time.Duration) Work {
	t.Helper()
	r.v.Now = r.v.Now.Add(d)
	work := r.Advance(r.v)
	if timex.Reached(r.Next(), r.v.Now) {
		t.Errorf("work is still due at %v after Advance at %v", r.Next(), r.v.Now)
	}
	return work
}

func (r *rig) hearRival() {
	rival := vrrp.Transition{
		Router: "edge",
		From:   vrrp.Master,
		To:     vrrp.Master,
		Reason: vrrp.ReasonRival,
		Master: lvs2.Address,
	}
	r.Transition(rival, r.v.Roles["edge"], time.Second, r.v.Now)
}

func (r *rig) answerBy(mac string) {
	q := r.Advance(r.v).Queries[0]
	r.Answer(r.v, Answer{Query: q, Claimants: map[netip.Addr]string{q.Addresses[0]: mac}})
}

func TestEvidenceOfASecondMaster(t *testing.T) {
	elsewhere := Location{Interface: "eth0", Address: netip.MustParseAddr("192.0.2.66")}
	beacon := func(routers int, from Location) func(*rig) {
		return func(r *rig) { r.Beacon(r.v, peermsg.Beacon{Node: "lvs2", Routers: routers}, from) }
	}
	tests := []struct {
		name     string
		happens  func(*rig)
		evidence string // empty if there is no split brain
	}{
		{"its advert", (*rig).hearRival, eligibility.ByAdverts},
		{"its advert just after the takeover", func(r *rig) {
			r.v.Now = r.v.Roles["edge"].Since.Add(time.Second)
			r.hearRival()
		}, ""},
		{"an answer", func(r *rig) { r.answerBy("02:00:00:00:00:02") }, eligibility.ByARP},
		{"no answer", func(r *rig) { r.answerBy("") }, ""},
		{"the beacon of a master", beacon(1, lvs2), eligibility.ByBeacons},
		{"the beacon of a backup", beacon(0, lvs2), ""},
		{"a beacon from another address", beacon(1, elsewhere), ""},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(configtest.Pair("lvs1"))
			c.happens(r)
			var got string
			work := r.advanceBy(t, 0)
			for _, e := range work.Events {
				got += e.Reason
			}
			wantOngoing := c.evidence != ""
			if got != c.evidence || r.Ongoing("edge") != wantOngoing {
				t.Errorf("evidence %q, ongoing %v; want %q", got, r.Ongoing("edge"), c.evidence)
			}
		})
	}
}

func TestEndOfASplitBrain(t *testing.T) {
	tests := []struct {
		name    string
		role    desired.Role
		outcome string
	}{
		{
			name:    "won",
			role:    desired.Role{State: vrrp.Master},
			outcome: "this node stays master and announces its addresses again",
		},
		{
			name:    "lost",
			role:    desired.Role{State: vrrp.Backup, Reason: vrrp.ReasonPreempted},
			outcome: "this node gave way: " + string(vrrp.ReasonPreempted),
		},
		{
			name:    "fault",
			role:    desired.Role{State: vrrp.Init, Reason: vrrp.ReasonLinkDown},
			outcome: "this node left the election: " + string(vrrp.ReasonLinkDown),
		},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			r := newRig(configtest.Pair("lvs1"))
			won := c.role.State == vrrp.Master
			r.hearRival()
			work := r.advanceBy(t, forgetAfter)
			if len(work.Events) != 1 || !r.Ongoing("edge") {
				t.Fatalf("the split brain has ended too early: %+v", work.Events)
			}
			if !won {
				r.v.Roles["edge"] = c.role
				left := vrrp.Transition{
					Router: "edge",
					From:   vrrp.Master,
					To:     c.role.State,
					Reason: c.role.Reason,
				}
				r.Transition(left, c.role, time.Second, r.v.Now)
			}
			work = r.advanceBy(t, time.Second)
			if len(work.Events) != 1 {
				t.Fatalf("events %+v, want one", work.Events)
			}
			if e := work.Events[0]; e.To != "over" || e.Reason != c.outcome {
				t.Errorf("events %+v, want the outcome %q", work.Events, c.outcome)
			}
			reportsWin := slices.Contains(work.Won, "edge")
			if announces(work) != won || reportsWin != won {
				t.Errorf("role events %+v, won %v; want them only if this node stays master", work.Roles, work.Won)
			}
		})
	}
}

func announces(w Work) bool {
	return slices.ContainsFunc(w.Roles, func(e RoleEvent) bool {
		return e.Router == "edge" && e.Reannounce
	})
}

func TestSilenceOfAnotherDirector(t *testing.T) {
	tests := []struct {
		silent             time.Duration
		beacons, announces bool
	}{
		{silent: peermsg.Every},
		{silent: 2 * peermsg.Every, beacons: true},
		{silent: unnoticedAfter, beacons: true, announces: true},
	}
	for _, c := range tests {
		t.Run(c.silent.String(), func(t *testing.T) {
			r := newRig(configtest.Pair("lvs1"))
			r.v.Peers = []peermsg.Peer{{
				Message:   peermsg.Message{Node: "lvs2"},
				From:      lvs2.Address,
				Interface: "eth0",
				Last:      r.v.Now.Add(-c.silent),
			}}
			r.Tick(r.v)
			work := r.advanceBy(t, 0)
			own := peermsg.Beacon{Node: "lvs1", Routers: 1}
			sends := slices.Contains(work.Beacons, Beacon{Beacon: own, To: lvs2})
			if sends != c.beacons || announces(work) != c.announces {
				t.Errorf("beacons %+v, role events %+v; want %+v", work.Beacons, work.Roles, c)
			}
		})
	}
}

func TestQueriesAreLimited(t *testing.T) {
	c := configtest.Pair("lvs1")
	for i := range maxQueries * maxQueryAddresses { // with edge, one router too many
		router := c.VRRP[0]
		router.Name = fmt.Sprint("r", i)
		address := fmt.Sprintf("198.51.100.%d/24", i+1)
		router.Addresses = []netip.Prefix{netip.MustParsePrefix(address)}
		c.VRRP = append(c.VRRP, router)
	}
	r := newRig(c)
	first := r.advanceBy(t, 0).Queries
	notFull := func(q Query) bool { return len(q.Addresses) != maxQueryAddresses }
	if len(first) != maxQueries || slices.ContainsFunc(first, notFull) {
		t.Fatalf("queries %+v, want %d full ones", first, maxQueries)
	}
	r.Answer(r.v, Answer{Query: first[0]})
	rest := r.advanceBy(t, 0).Queries
	if len(rest) != 1 || len(rest[0].Addresses) != 1 {
		t.Errorf("queries %+v, want one for the remaining router", rest)
	}
}

func TestLogNamesAddressAndNode(t *testing.T) {
	var text strings.Builder
	r := newRig(configtest.Pair("lvs1"))
	r.log = slog.New(slog.NewTextHandler(&text, nil))
	r.hearRival()
	r.advanceBy(t, 0)
	addresses := slicesx.Map(r.v.Routers[0].VIPs(), netip.Addr.String)
	const format = `level=ERROR msg="split brain: another host has the virtual addresses too" ` +
		`address=%s router=edge node=lvs1 with=192.0.2.2 evidence=adverts`
	want := fmt.Sprintf(format, strings.Join(addresses, ","))
	if !strings.Contains(text.String(), want) {
		t.Errorf("the log is\n%s\nwant %s", &text, want)
	}
}
