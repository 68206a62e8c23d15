package logbook

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/node"
	"github.com/haldir-lb/haldir/internal/daemon/pair"
	"github.com/haldir-lb/haldir/internal/daemon/verdict"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

var (
	start = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	lvs1  = netip.MustParseAddr("192.0.2.1")
)

// book is the book of lvs2.
type book struct {
	*Book
	t    *testing.T
	text strings.Builder
	v    node.View
}

func newBook(t *testing.T) *book {
	b := &book{
		t: t,
		v: node.View{
			Index:      node.NewIndex(configtest.Pair("lvs2")),
			Now:        start,
			Roles:      map[string]desired.Role{"edge": {State: vrrp.Master}},
			Priorities: map[string]track.EffectivePriority{"edge": {Priority: 100, Eligible: true}},
		},
	}
	log := slog.New(slog.NewTextHandler(&b.text, nil))
	b.Book = New(log)
	return b
}

// hear replaces the last message of lvs1.
func (b *book) hear(r peer.Router, maintenance bool) {
	r.Name = "edge"
	m := peer.Message{
		Node:        "lvs1",
		Config:      b.v.Config.Digest(),
		Routers:     []peer.Router{r},
		Maintenance: maintenance,
	}
	b.v.Peers = []peer.Peer{{Message: m, From: lvs1, At: b.v.Now, Last: b.v.Now}}
}

// wantNoLine fails if the log has a new line.
func (b *book) wantNoLine() {
	b.t.Helper()
	b.wantLine()
}

// wantLine fails unless exactly one new line has all parts. Without parts, there must be no new line.
func (b *book) wantLine(parts ...string) {
	b.t.Helper()
	b.Advance(b.v)
	text := b.text.String()
	b.text.Reset()
	wantLines := 1
	if len(parts) == 0 {
		wantLines = 0
	}
	good := strings.Count(text, "\n") == wantLines
	for _, part := range parts {
		good = good && strings.Contains(text, part)
	}
	if !good {
		b.t.Errorf("after %v the log has %q, want %q", b.v.Now.Sub(start), text, parts)
	}
}

func TestTakeoverWaitsForItsCause(t *testing.T) {
	tests := map[string]struct {
		reason      vrrp.Reason
		report      peer.Router // the zero value is silence
		maintenance bool
		want        []string
	}{
		"failover": {
			reason: vrrp.ReasonMasterResigned,
			report: peer.Router{State: "backup", Priority: 150},
			want:   []string{"INFO", "lvs1 handed over"},
		},
		"stop": {
			reason: vrrp.ReasonMasterResigned,
			report: peer.Router{State: "init", Bar: hindrance.Of(hindrance.Stopped)},
			want:   []string{"INFO", "stopped on lvs1"},
		},
		"maintenance": {
			reason:      vrrp.ReasonMasterResigned,
			report:      peer.Router{State: "init", Bar: hindrance.Of(hindrance.Maintenance)},
			maintenance: true,
			want:        []string{"INFO", "lvs1 is in maintenance"},
		},
		"new leader": {
			reason: vrrp.ReasonMasterResigned,
			report: peer.Router{State: "init", Bar: hindrance.Of(hindrance.NotLeader)},
			want:   []string{"INFO", "not the leader"},
		},
		"tracker": {
			reason: vrrp.ReasonMasterResigned,
			report: peer.Router{State: "init", Bar: hindrance.Of(hindrance.Tracker).Described("interface eth1 down")},
			want:   []string{"WARN", "on lvs1, interface eth1 down"},
		},
		"weight": {
			reason: vrrp.ReasonPreempted,
			report: peer.Router{State: "backup", Priority: 90},
			want:   []string{"WARN", "from 150 to 90"},
		},
		"cleanup": {
			reason: vrrp.ReasonMasterResigned,
			report: peer.Router{},
			want:   []string{"WARN", "without a planned stop"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			b := newBook(t)
			b.hear(peer.Router{State: "master", Priority: 150}, false /* maintenance */)
			won := vrrp.Transition{
				Router: "edge",
				From:   vrrp.Backup,
				To:     vrrp.Master,
				Reason: test.reason,
				At:     start,
			}
			b.Transition(won, desired.Role{}, start)
			b.wantNoLine()
			b.v.Now = b.Next()
			if test.report.State != "" {
				b.v.Now = start.Add(time.Millisecond)
				b.hear(test.report, test.maintenance)
			}
			parts := append(test.want, "address=192.0.2.100", "node=lvs2", "from=lvs1")
			b.wantLine(parts...)
			if !b.Next().IsZero() {
				t.Error("the book still wants to be woken")
			}
		})
	}
}

func TestGivingWayBlamesTheFailureOfThisNode(t *testing.T) {
	b := newBook(t)
	b.hear(peer.Router{State: "master"}, false /* maintenance */)
	yield := vrrp.Transition{
		Router: "edge",
		From:   vrrp.Master,
		To:     vrrp.Backup,
		Reason: vrrp.ReasonHigherPriority,
		Master: lvs1,
	}
	b.Transition(yield, desired.Role{}, start)
	b.wantLine("INFO", "handed over", "to=lvs1")
	b.Trackers(desired.TrackerStates{}, map[string]string{"edge": "eth1 has no carrier"})
	b.wantLine("WARN", "cannot serve", "eth1 has no carrier")
	b.Trackers(desired.TrackerStates{}, map[string]string{"edge": "eth1 has no carrier"})
	b.Transition(yield, desired.Role{}, start)
	b.wantLine("WARN", "gave up", `to=lvs1 cause="eth1 has no carrier"`)
}

func TestFailedRealServerIsAWarning(t *testing.T) {
	b := newBook(t)
	probes := desired.NewProbes(b.v.Config)
	service := &b.v.Config.Services[0]
	id := probes.Targets[0].ID
	b.Check(probes, healthcheck.Verdict{ID: id, Status: healthcheck.Down, Reason: healthcheck.ReasonTimeout})
	b.wantLine("WARN", "address=192.0.2.100:80 service=web node=lvs2", id, "cause=timeout")
	b.Check(probes, healthcheck.Verdict{ID: id, Status: healthcheck.Up})
	b.wantLine("INFO", id)
	b.Pool(service, service.Listen[0], desired.Pool{State: desired.PoolBelow, All: 200})
	b.wantLine("WARN", "address=192.0.2.100:80", "weight 0 of 2 is up")
}

func TestVerdictIsAWarningOnceItHasNoExcuse(t *testing.T) {
	b := newBook(t)
	judge := func(after time.Duration, lasting bool, other pair.Node, on pair.On) {
		b.v.Now = b.v.Now.Add(after)
		other.Name = "lvs1"
		other.Heard = b.v.Now
		on.Node = "lvs1"
		states := []pair.On{on, {Node: "lvs2", Master: true}}
		f := pair.Facts{
			Now:     b.v.Now,
			Silence: time.Second,
			Nodes:   []pair.Node{other, {Name: "lvs2", Here: true}},
			Routers: []pair.Router{{Name: "edge", Address: "192.0.2.100", On: states}},
		}
		b.Verdict(b.v, f, verdict.Judge(f), lasting)
	}
	const newVerdict, sameVerdict = true, false
	able := pair.On{Can: true}
	failed := pair.On{Bar: hindrance.Of(hindrance.Tracker).Described("process haproxy down")}

	judge(0, newVerdict, pair.Node{OtherConfig: true}, able)
	b.wantLine("INFO", "state=differs")
	judge(gracePeriod-time.Second, sameVerdict, pair.Node{OtherConfig: true}, able)
	b.wantNoLine()
	judge(settleTime, sameVerdict, pair.Node{OtherConfig: true}, able)
	b.wantLine("WARN", "address=192.0.2.100", "state=differs")
	judge(time.Hour, sameVerdict, pair.Node{OtherConfig: true}, able)
	b.wantNoLine()

	judge(0, newVerdict, pair.Node{Maintenance: true}, failed)
	b.wantLine("INFO", "maintenance")
	judge(time.Hour, sameVerdict, pair.Node{Maintenance: true}, failed)
	judge(time.Second, sameVerdict, pair.Node{}, failed)
	b.wantNoLine()
	judge(settleTime, sameVerdict, pair.Node{}, failed)
	b.wantLine("WARN", "process haproxy down on lvs1")

	judge(0, newVerdict, pair.Node{}, pair.On{Master: true})
	b.wantLine("ERROR", "two masters")
	judge(0, newVerdict, pair.Node{}, failed)
	b.wantLine("INFO", "not redundant")
}

func TestNodeThatDoesNotReturnIsAWarning(t *testing.T) {
	for _, maintenance := range []bool{false, true} {
		b := newBook(t)
		gone := pair.Node{Name: "lvs1", Heard: b.v.Now, Stopped: true, Maintenance: maintenance}
		judge := func(after time.Duration) {
			b.v.Now = gone.Heard.Add(after)
			states := []pair.On{{Node: "lvs1"}, {Node: "lvs2", Master: true}}
			f := pair.Facts{
				Now:     b.v.Now,
				Silence: time.Second,
				Nodes:   []pair.Node{gone, {Name: "lvs2", Here: true}},
				Routers: []pair.Router{{Name: "edge", On: states}},
			}
			isNew := after == 0
			b.Verdict(b.v, f, verdict.Judge(f), isNew)
		}
		judge(0)
		b.wantLine("INFO", "not redundant")
		judge(gracePeriod - time.Second)
		b.wantNoLine()
		judge(gracePeriod + settleTime)
		if maintenance {
			b.wantNoLine()
		} else {
			b.wantLine("WARN", "haldir was stopped on lvs1 5 min ago")
		}
	}
}

func TestWithdrawalIsAWarningOnlyAfterAFailure(t *testing.T) {
	b := newBook(t)
	with := configtest.Pair("lvs2")
	address := netip.MustParseAddr("203.0.113.10")
	with.Anycast = []config.Anycast{{Name: "routed", Addresses: []netip.Addr{address}}}
	b.v.Index = node.NewIndex(with)
	offered := node.Offer{State: node.Offered}
	lastResort := node.Offer{State: node.Offered, Why: "process bird is down", Failed: true}
	failed := node.Offer{State: node.Withdrawn, Why: "any0 is down", Failed: true}
	settingUp := node.Offer{State: node.Withdrawn, Why: "the host is being set up"}
	inMaintenance := node.Offer{State: node.Withdrawn, Why: "it is in maintenance"}
	steps := []struct {
		node.Offer
		want []string
	}{
		{node.Offer{State: node.Starting}, nil},
		{failed, []string{"WARN", "not offering", "any0 is down"}},
		{settingUp, nil},
		{offered, []string{"INFO", "offering", "address=203.0.113.10 node=lvs2 anycast=routed"}},
		{offered, nil},
		{inMaintenance, []string{"INFO", "withdrew", "maintenance"}},
		{lastResort, []string{"WARN", "in spite of", "bird"}},
		{failed, []string{"WARN", "withdrew", "any0 is down"}},
		{offered, []string{"INFO", "offering"}},
	}
	for _, step := range steps {
		b.v.Offers = map[string]node.Offer{"routed": step.Offer}
		b.wantLine(step.want...)
	}
	b.v.Index = node.NewIndex(configtest.Pair("lvs2"))
	b.v.Offers = nil
	b.wantLine("INFO", "withdrew", "203.0.113.10", "removed from the configuration")
	b.wantNoLine()
}
