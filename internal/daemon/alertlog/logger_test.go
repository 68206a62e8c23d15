package alertlog

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/pairverdict"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

var (
	start = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	lvs1  = netip.MustParseAddr("192.0.2.1")
)

// testLogger is the logger of lvs2.
type testLogger struct {
	*Logger
	t    *testing.T
	text strings.Builder
	v    nodeview.View
}

func newTestLogger(t *testing.T) *testLogger {
	logger := &testLogger{
		t: t,
		v: nodeview.View{
			Index:      nodeview.NewIndex(configtest.Pair("lvs2")),
			Now:        start,
			Roles:      map[string]desired.Role{"edge": {State: vrrp.Master}},
			Priorities: map[string]track.EffectivePriority{"edge": {Priority: 100, Eligible: true}},
		},
	}
	log := slog.New(slog.NewTextHandler(&logger.text, nil))
	logger.Logger = New(log)
	return logger
}

// hear replaces the last message of lvs1.
func (logger *testLogger) hear(r peermsg.Router, maintenance bool) {
	r.Name = "edge"
	m := peermsg.Message{
		Node:         "lvs1",
		ConfigDigest: logger.v.Config.Digest(),
		Routers:      []peermsg.Router{r},
		Maintenance:  maintenance,
	}
	logger.v.Peers = []peermsg.Peer{{Message: m, From: lvs1, Since: start, At: logger.v.Now, Last: logger.v.Now}}
}

// wantNoLine fails if the log has a new line.
func (logger *testLogger) wantNoLine() {
	logger.t.Helper()
	logger.wantLine()
}

// wantLine fails unless exactly one new line has all parts. Without parts, there must be no new line.
func (logger *testLogger) wantLine(parts ...string) {
	logger.t.Helper()
	logger.Advance(logger.v)
	text := logger.text.String()
	logger.text.Reset()
	wantLines := 1
	if len(parts) == 0 {
		wantLines = 0
	}
	good := strings.Count(text, "\n") == wantLines
	for _, part := range parts {
		good = good && strings.Contains(text, part)
	}
	if !good {
		logger.t.Errorf("after %v the log has %q, want %q", logger.v.Now.Sub(start), text, parts)
	}
}

func TestTakeoverWaitsForItsCause(t *testing.T) {
	tests := map[string]struct {
		reason      vrrp.Reason
		report      peermsg.Router // the zero value is silence
		maintenance bool
		want        []string
	}{
		"failover": {
			reason: vrrp.ReasonMasterResigned,
			report: peermsg.Router{State: "backup", Priority: 150},
			want:   []string{"INFO", "lvs1 handed over"},
		},
		"stop": {
			reason: vrrp.ReasonMasterResigned,
			report: peermsg.Router{State: "init", Ineligible: hindrance.Of(hindrance.Stopped)},
			want:   []string{"INFO", "stopped on lvs1"},
		},
		"maintenance": {
			reason:      vrrp.ReasonMasterResigned,
			report:      peermsg.Router{State: "init", Ineligible: hindrance.Of(hindrance.Maintenance)},
			maintenance: true,
			want:        []string{"INFO", "lvs1 is in maintenance"},
		},
		"new leader": {
			reason: vrrp.ReasonMasterResigned,
			report: peermsg.Router{State: "init", Ineligible: hindrance.Of(hindrance.NotLeader)},
			want:   []string{"INFO", "not the leader"},
		},
		"tracker": {
			reason: vrrp.ReasonMasterResigned,
			report: peermsg.Router{State: "init", Ineligible: hindrance.Of(hindrance.Tracker).Described("interface eth1 down")},
			want:   []string{"WARN", "on lvs1, interface eth1 down"},
		},
		"restart": {
			reason: vrrp.ReasonMasterResigned,
			report: peermsg.Router{State: "init", Ineligible: hindrance.Of(hindrance.Starting, "tcp 127.0.0.1:80")},
			want:   []string{"WARN", "haldir restarted on lvs1"},
		},
		"weight": {
			reason: vrrp.ReasonPreempted,
			report: peermsg.Router{State: "backup", Priority: 90},
			want:   []string{"WARN", "from 150 to 90"},
		},
		"cleanup": {
			reason: vrrp.ReasonMasterResigned,
			report: peermsg.Router{},
			want:   []string{"WARN", "without a planned stop"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			logger := newTestLogger(t)
			logger.hear(peermsg.Router{State: "master", Priority: 150}, false /* maintenance */)
			won := vrrp.Transition{
				Router: "edge",
				From:   vrrp.Backup,
				To:     vrrp.Master,
				Reason: test.reason,
				At:     start,
			}
			logger.Transition(won, desired.Role{}, Intent{}, start)
			logger.wantNoLine()
			logger.v.Now = logger.Next()
			if test.report.State != "" {
				logger.v.Now = start.Add(time.Millisecond)
				logger.hear(test.report, test.maintenance)
			}
			parts := append(test.want, "address=192.0.2.100", "node=lvs2", "from=lvs1")
			logger.wantLine(parts...)
			if !logger.Next().IsZero() {
				t.Error("the logger still wants to be woken")
			}
		})
	}
}

func TestGivingWayBlamesTheFailureOfThisNode(t *testing.T) {
	logger := newTestLogger(t)
	logger.hear(peermsg.Router{State: "master"}, false /* maintenance */)
	yield := vrrp.Transition{
		Router: "edge",
		From:   vrrp.Master,
		To:     vrrp.Backup,
		Reason: vrrp.ReasonHigherPriority,
		Master: lvs1,
	}
	logger.Transition(yield, desired.Role{}, Intent{}, start)
	logger.wantLine("INFO", "handed over", "to=lvs1")
	logger.Trackers(desired.TrackerStates{}, map[string]string{"edge": "eth1 has no carrier"})
	logger.wantLine("WARN", "cannot serve", "eth1 has no carrier")
	logger.Trackers(desired.TrackerStates{}, map[string]string{"edge": "eth1 has no carrier"})
	logger.Transition(yield, desired.Role{}, Intent{}, start)
	logger.wantLine("WARN", "gave up", `to=lvs1 cause="eth1 has no carrier"`)
}

func TestFaultDuringAMaintenanceIsNoWarning(t *testing.T) {
	logger := newTestLogger(t)
	logger.v.Maintenance = new(api.Maintenance)
	logger.Trackers(desired.TrackerStates{}, map[string]string{"edge": "eth1 has no carrier"})
	logger.wantLine("INFO", "cannot serve", "none during the maintenance")
}

func TestFailedRealServerIsAWarning(t *testing.T) {
	logger := newTestLogger(t)
	probes := desired.NewProbes(logger.v.Config)
	service := &logger.v.Config.Services[0]
	id := probes.Targets[0].ID
	logger.Check(probes, healthcheck.Verdict{ID: id, Status: healthcheck.Down, Reason: healthcheck.ReasonTimeout})
	logger.wantLine("WARN", "address=192.0.2.100:80 service=web node=lvs2", id, "cause=timeout")
	logger.Check(probes, healthcheck.Verdict{ID: id, Status: healthcheck.Up})
	logger.wantLine("INFO", id)
	logger.Pool(service, service.Listen[0], desired.Pool{State: api.PoolBelow, All: 200})
	logger.wantLine("WARN", "address=192.0.2.100:80", "weight 0 of 2 is up")

	for drained, level := range map[string]string{"192.0.2.11": "INFO", "192.0.2.12": "WARN"} {
		overrides := desired.Overrides{{Service: "web", Real: drained, What: "drain"}}
		logger.Check(probes, healthcheck.Verdict{ID: id, Status: healthcheck.Down})
		logger.ExcuseTakenOut(logger.v.Config, probes, overrides)
		logger.wantLine(level, id)
	}
}

func TestOnlyAServerThatIsTakenOutIsExcused(t *testing.T) {
	logger := newTestLogger(t)
	probes := desired.NewProbes(logger.v.Config)
	id := probes.Targets[0].ID
	drained := desired.Overrides{{Service: "web", Real: "192.0.2.11", What: "drain"}}
	failWhileDrained := func() {
		logger.Check(probes, healthcheck.Verdict{ID: id, Status: healthcheck.Down})
		logger.ExcuseTakenOut(logger.v.Config, probes, drained)
		logger.wantLine("INFO", id, "fails")
	}
	failWhileDrained()
	logger.ExcuseTakenOut(logger.v.Config, probes, nil)
	logger.wantLine("WARN", id, "fails")

	failWhileDrained()
	logger.Check(probes, healthcheck.Verdict{ID: id, Status: healthcheck.Up})
	logger.ExcuseTakenOut(logger.v.Config, probes, nil)
	logger.wantLine("INFO", id, "passes")

	const removed = "tcp 192.0.2.99:80" // by a reload, while it still has connections
	logger.Check(probes, healthcheck.Verdict{ID: removed, Status: healthcheck.Down})
	logger.ExcuseTakenOut(logger.v.Config, probes, drained)
	logger.wantLine("WARN", removed)
}

func TestVerdictIsAWarningOnceItHasNoExcuse(t *testing.T) {
	logger := newTestLogger(t)
	judge := func(after time.Duration, lasting bool, other eligibility.Node, member eligibility.Member) {
		logger.v.Now = logger.v.Now.Add(after)
		other.Name = "lvs1"
		other.LastMessage = logger.v.Now
		member.Node = "lvs1"
		states := []eligibility.Member{member, {Node: "lvs2", Master: true}}
		f := eligibility.Facts{
			Now:     logger.v.Now,
			Silence: time.Second,
			Nodes:   []eligibility.Node{other, {Name: "lvs2", Here: true}},
			Routers: []eligibility.Router{{Name: "edge", Address: "192.0.2.100", Members: states}},
		}
		judge(logger.Logger, logger.v, f, lasting)
	}
	const newVerdict, sameVerdict = true, false
	able := eligibility.Member{CanTakeOver: true}
	failed := eligibility.Member{Ineligible: hindrance.Of(hindrance.Tracker).Described("process haproxy down")}

	judge(0, newVerdict, eligibility.Node{OtherConfig: true}, able)
	logger.wantLine("INFO", "state=differs")
	judge(gracePeriod-time.Second, sameVerdict, eligibility.Node{OtherConfig: true}, able)
	logger.wantNoLine()
	judge(settleTime, sameVerdict, eligibility.Node{OtherConfig: true}, able)
	logger.wantLine("WARN", "address=192.0.2.100", "state=differs")
	judge(time.Hour, sameVerdict, eligibility.Node{OtherConfig: true}, able)
	logger.wantNoLine()

	judge(0, newVerdict, eligibility.Node{Maintenance: true}, failed)
	logger.wantLine("INFO", "maintenance")
	judge(time.Hour, sameVerdict, eligibility.Node{Maintenance: true}, failed)
	judge(time.Second, sameVerdict, eligibility.Node{}, failed)
	logger.wantNoLine()
	judge(settleTime, sameVerdict, eligibility.Node{}, failed)
	logger.wantLine("WARN", "process haproxy down on lvs1")

	judge(0, newVerdict, eligibility.Node{}, eligibility.Member{Master: true})
	logger.wantLine("ERROR", "two masters")
	judge(0, newVerdict, eligibility.Node{}, failed)
	logger.wantLine("INFO", "not redundant")
}

func TestVerdictHasTheDurationOfThePreviousOne(t *testing.T) {
	logger := newTestLogger(t)
	logger.NewVerdict(logger.v, eligibility.Facts{}, pairverdict.Change{
		Verdict:  pairverdict.Verdict{State: api.PairOK},
		Since:    start.Add(24 * time.Second),
		Previous: pairverdict.Period{State: api.PairNotServed, Since: start},
	})
	logger.wantLine("msg=verdict", `before="Not served for 24 s"`)
}

func TestNodeThatDoesNotReturnIsAWarning(t *testing.T) {
	for _, maintenance := range []bool{false, true} {
		logger := newTestLogger(t)
		gone := eligibility.Node{Name: "lvs1", LastMessage: logger.v.Now, Stopped: true, Maintenance: maintenance}
		judge := func(after time.Duration) {
			logger.v.Now = gone.LastMessage.Add(after)
			states := []eligibility.Member{{Node: "lvs1"}, {Node: "lvs2", Master: true}}
			f := eligibility.Facts{
				Now:     logger.v.Now,
				Silence: time.Second,
				Nodes:   []eligibility.Node{gone, {Name: "lvs2", Here: true}},
				Routers: []eligibility.Router{{Name: "edge", Members: states}},
			}
			isNew := after == 0
			judge(logger.Logger, logger.v, f, isNew)
		}
		judge(0)
		logger.wantLine("INFO", "not redundant")
		judge(gracePeriod - time.Second)
		logger.wantNoLine()
		judge(gracePeriod + settleTime)
		if maintenance {
			logger.wantNoLine()
		} else {
			logger.wantLine("WARN", "haldir was stopped on lvs1 5 min ago")
		}
	}
}

func TestWithdrawalIsAWarningOnlyAfterAFailure(t *testing.T) {
	logger := newTestLogger(t)
	with := configtest.Pair("lvs2")
	address := netip.MustParseAddr("203.0.113.10")
	with.Anycast = []config.Anycast{{Name: "routed", Addresses: []netip.Addr{address}}}
	logger.v.Index = nodeview.NewIndex(with)
	offered := nodeview.Offer{State: api.AnycastOffered}
	lastResort := nodeview.Offer{State: api.AnycastOffered, Why: "process bird is down", Failed: true}
	failed := nodeview.Offer{State: api.AnycastWithdrawn, Why: "any0 is down", Failed: true}
	settingUp := nodeview.Offer{State: api.AnycastWithdrawn, Why: "the host is being set up"}
	inMaintenance := nodeview.Offer{State: api.AnycastWithdrawn, Why: "it is in maintenance"}
	steps := []struct {
		nodeview.Offer
		want []string
	}{
		{nodeview.Offer{State: api.AnycastStarting}, nil},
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
		logger.v.Offers = map[string]nodeview.Offer{"routed": step.Offer}
		logger.wantLine(step.want...)
	}
	logger.v.Index = nodeview.NewIndex(configtest.Pair("lvs2"))
	logger.v.Offers = nil
	logger.wantLine("INFO", "withdrew", "203.0.113.10", "removed from the configuration")
	logger.wantNoLine()
}

// judge passes a verdict to a Logger, as the director does.
func judge(logger *Logger, v nodeview.View, f eligibility.Facts, isNew bool) {
	present := pairverdict.Judge(f)
	if isNew {
		logger.NewVerdict(v, f, pairverdict.Change{Verdict: present})
	} else {
		logger.Verdict(v, f, present)
	}
}
