package vrrp

import (
	"slices"
	"testing"
	"time"
)

// The loss of the link is the event Shutdown of RFC 9568, 6.4. No advert is sent, because it could
// not leave the host. The return of the link is the event Startup.
func TestFaultEndsEveryStateAtOnce(t *testing.T) {
	b := startedBench(t, config(100))
	b.want(b.fault(ReasonLinkDown), "backup to init: link down")
	b.wantNoAction(b.fault(ReasonLinkDown))
	b.wantNoAction(b.sleep(time.Hour))
	b.want(b.startUp(ReasonLinkUp), "init to backup: link up")

	b = masterBench(t, config(100))
	b.want(b.fault(ReasonNoSource), "master to init: no source address")

	b = masterBench(t, config(100))
	b.stop(ReasonShutdown)
	b.want(b.fault(ReasonLinkDown), "leaving to init: link down")
}

// Until the link forwards for certain, silence is no reason to take over. Any advert proves
// that it forwards.
func TestBackupListensUntilTheLinkHasSettled(t *testing.T) {
	cfg := config(128)
	cfg.Interval = 100 * time.Millisecond // down after 350 ms
	begin := func() *bench {
		b := startedBench(t, cfg)
		b.fault(ReasonLinkDown)
		b.step(Event{Kind: EventStart, Reason: ReasonLinkUp, Settled: b.now.Add(time.Second)})
		b.wantDeadline(time.Second)
		return b
	}
	b := begin()
	b.sleep(100 * time.Millisecond)
	b.hearWithInterval(alpha, 100, cfg.Interval)
	b.wantDeadline(250 * time.Millisecond)

	b = begin()
	b.sleep(600 * time.Millisecond)
	b.hearWithInterval(alpha, 100, cfg.Interval)
	b.want(b.sleep(0), "send 128 100ms", "backup to master: took over from a lower priority")

	b = begin()
	b.sleep(600 * time.Millisecond)
	b.hearWithInterval(alpha, 200, cfg.Interval)
	b.wantDeadline(350 * time.Millisecond)
	b.hearWithInterval(gamma, 100, cfg.Interval) // only the first advert shortens the wait
	b.wantDeadline(350 * time.Millisecond)

	// The owner does not wait, and a long interval needs no extension.
	b = startedBench(t, config(255))
	b.fault(ReasonLinkDown)
	b.step(Event{Kind: EventStart, Reason: ReasonLinkUp, Settled: b.now.Add(time.Hour)})
	b.wantState(Master)
	b = startedBench(t, config(128))
	b.fault(ReasonLinkDown)
	b.step(Event{Kind: EventStart, Reason: ReasonLinkUp, Settled: b.now.Add(time.Second)})
	b.wantDeadline(3500 * time.Millisecond)
}

// If a master was silent for so long that a backup may have taken over, it listens for
// Master_Down_Interval before it sends again.
func TestStalledMasterListensBeforeItSpeaks(t *testing.T) {
	tests := []struct {
		silence time.Duration
		want    []string
	}{
		{masterDown254, []string{"send 128"}},
		{masterDown254 + 1, []string{"master to backup: own silence outlasted the peer's patience"}},
	}
	for _, test := range tests {
		b := startedBench(t, config(128))
		b.sleep(3500 * time.Millisecond) // now it becomes master and sends its first advert
		b.want(b.stall(test.silence), test.want...)
	}
	b := masterBench(t, config(128))
	b.stall(5 * time.Second)
	b.wantDeadline(3500 * time.Millisecond)
	b.want(b.sleep(3500*time.Millisecond), "send 128", "backup to master: master silent")
}

// A stalled master becomes backup before it handles the first advert, so it does not assert
// itself.
func TestStalledMasterHearsItsSuccessor(t *testing.T) {
	b := masterBench(t, config(200))
	b.now = b.now.Add(5 * time.Second)
	b.want(b.hear(alpha, 100), "master to backup: own silence outlasted the peer's patience")
	b.wantDeadline(masterDown200)

	cfg := config(200)
	cfg.Preempt = false
	b = masterBench(t, cfg)
	b.now = b.now.Add(5 * time.Second)
	b.hear(alpha, 100)
	b.sleep(time.Second)
	b.hear(alpha, 100)
	b.wantState(Backup)
	b.wantDeadline(masterDown200)
}

// The owner wins in any case.
func TestStalledOwnerStaysMaster(t *testing.T) {
	b := masterBench(t, config(255))
	b.want(b.stall(time.Minute), "send 255")
}

func TestResume(t *testing.T) {
	since := time.Date(2019, 12, 31, 0, 0, 0, 0, time.UTC)
	tests := []struct {
		name     string
		priority uint8
		resume   Resume
		want     []string
		deadline time.Duration
		since    bool // the router keeps Resume.Since
	}{
		{
			name:     "master within the patience",
			priority: 128,
			resume:   Resume{State: Master, Silent: 3 * time.Second},
			want:     []string{"send 128", "init to master: resumed after a crash"},
			deadline: time.Second,
			since:    true,
		},
		{
			name:     "master that was replaced",
			priority: 128,
			resume:   Resume{State: Master, Silent: time.Second, Replaced: true},
			want:     []string{"send 128", "init to master: program replaced"},
			deadline: time.Second,
			since:    true,
		},
		{
			name:     "master after the patience",
			priority: 128,
			resume:   Resume{State: Master, Silent: masterDown254},
			want:     []string{"init to backup: own silence outlasted the peer's patience"},
			deadline: 3500 * time.Millisecond,
			since:    false,
		},
		{
			name:     "master, silent for unknown long",
			priority: 128,
			resume:   Resume{State: Master},
			want:     []string{"init to backup: start"},
			deadline: 3500 * time.Millisecond,
			since:    false,
		},
		{
			name:     "owner after the patience",
			priority: 255,
			resume:   Resume{State: Master, Silent: time.Hour},
			want:     []string{"send 255", "init to master: address owner"},
			deadline: time.Second,
			since:    false,
		},
		{
			name:     "backup with the interval it had learned",
			priority: 128,
			resume:   Resume{State: Backup, Master: alpha, MasterInterval: 2 * time.Second},
			want:     []string{"init to backup: resumed after a crash"},
			deadline: 7 * time.Second,
			since:    true,
		},
		{
			name:     "backup that knew no master",
			priority: 128,
			resume:   Resume{State: Backup},
			want:     []string{"init to backup: start"},
			deadline: 3500 * time.Millisecond,
			since:    false,
		},
		{
			name:     "backup that knew no interval",
			priority: 128,
			resume:   Resume{State: Backup, Master: alpha},
			want:     []string{"init to backup: start"},
			deadline: 3500 * time.Millisecond,
			since:    false,
		},
		{
			name:     "leaving",
			priority: 128,
			resume:   Resume{State: Leaving, Silent: time.Second},
			want:     []string{"send 0", "init to leaving: resumed after a crash"},
			deadline: 4 * time.Second,
			since:    true,
		},
		{
			name:     "init",
			priority: 128,
			resume:   Resume{},
			want:     []string{"init to backup: start"},
			deadline: 3500 * time.Millisecond,
			since:    false,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			b := newBench(t, config(test.priority))
			test.resume.Since = since
			actions := b.step(Event{Kind: EventResume, Resume: &test.resume})
			b.want(actions, test.want...)
			b.wantDeadline(test.deadline)
			if _, _, reason := b.m.State(); reason.Resumes() != test.since {
				t.Errorf("%q resumes a role: %v, want %v", reason, reason.Resumes(), test.since)
			}
			_, got, _ := b.m.State()
			if kept := got.Equal(since); kept != test.since {
				t.Errorf("since = %v; want the time of the earlier process: %v", got, test.since)
			}
		})
	}
}

func TestIneligibleRouterResumesAtMostAHandover(t *testing.T) {
	tests := []struct {
		name       string
		ineligible Reason
		resume     Resume
		want       []string
	}{
		{"master after the patience", ReasonMaintenance, Resume{State: Master, Silent: time.Hour},
			[]string{"init to init: maintenance"}},
		{"backup", ReasonMaintenance, Resume{State: Backup, Master: alpha, MasterInterval: time.Second},
			[]string{"init to init: maintenance"}},
		{"former leader", ReasonNotLeader, Resume{State: Leaving},
			[]string{"init to init: not the leader"}},
		{"handover on request", ReasonMaintenance, Resume{State: Leaving, Ceded: true},
			[]string{"send 0", "init to leaving: resumed after a crash", "leaving to init: no successor heard"}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			cfg := config(128)
			cfg.Ineligible = test.ineligible
			b := newBench(t, cfg)
			atOnce := b.step(Event{Kind: EventResume, Resume: &test.resume})
			b.want(slices.Concat(atOnce, b.sleep(time.Minute)), test.want...)
			b.wantNoAction(b.configure(&cfg)) // the reason is no news
		})
	}
}

func TestResumedBackupRemembersWhetherToPreempt(t *testing.T) {
	tests := map[string]struct {
		waited time.Duration
		ceded  bool
		want   State
	}{
		"during its delay": {waited: time.Second, want: Backup},
		"after its delay":  {waited: time.Minute, want: Master},
		"after a handover": {waited: time.Minute, ceded: true, want: Backup},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			cfg := config(200)
			cfg.PreemptDelay = time.Minute
			b := newBench(t, cfg)
			resume := Resume{State: Backup, Master: alpha, MasterInterval: time.Second}
			resume.Waited, resume.Ceded = test.waited, test.ceded
			b.step(Event{Kind: EventResume, Resume: &resume})
			for range 4 {
				b.hear(alpha, 100)
				b.sleep(time.Second)
			}
			b.wantState(test.want)
		})
	}
}

func TestResumeAfterTheClockWasSetBack(t *testing.T) {
	b := newBench(t, config(128))
	resume := Resume{State: Master, Silent: time.Second, Since: b.now.Add(time.Hour)}
	b.step(Event{Kind: EventResume, Resume: &resume})
	if _, since, _ := b.m.State(); !since.Equal(b.now) {
		t.Errorf("master since %v, want %v", since, b.now)
	}
}

func TestJoinSendsOnlyTheNextAdvertOfAMaster(t *testing.T) {
	b := startedBench(t, config(200))
	b.sleep(masterDown200 - time.Millisecond)
	b.wantNoAction(b.describe(b.m.Join(b.now)))
	b.sleep(time.Second)
	b.want(b.describe(b.m.Join(b.now)), "send 200")
	b.hear(alpha, 0) // the answer has to keep its distance
	b.wantNoAction(b.describe(b.m.Join(b.now)))
}

// The priority changes at run time (tracking) without a change of role.
func TestPriorityChangeAsMasterIsAdvertisedAtOnce(t *testing.T) {
	b := masterBench(t, config(150))
	b.sleep(300 * time.Millisecond)
	lower := config(90)
	b.want(b.configure(&lower), "send 90")
	b.wantDeadline(time.Second)
	b.want(b.hear(alpha, 100), "send 90", "master to backup: higher priority heard")
}

func TestPriorityChangeAsBackupMovesTheSkew(t *testing.T) {
	b := startedBench(t, config(128))
	b.hear(alpha, 200)
	b.sleep(time.Second)
	higher := config(192)
	b.wantNoAction(b.configure(&higher))
	b.wantDeadline(2250 * time.Millisecond)
}

func TestIntervalChange(t *testing.T) {
	faster := config(128)
	faster.Interval = 100 * time.Millisecond
	b := masterBench(t, config(128))
	b.want(b.configure(&faster), "send 128 100ms")
	b.wantDeadline(100 * time.Millisecond)

	b = startedBench(t, config(128)) // no advert heard: its own interval counts
	b.configure(&faster)
	b.wantDeadline(350 * time.Millisecond)

	b = startedBench(t, config(128)) // the master's interval counts
	b.hear(alpha, 200)
	b.configure(&faster)
	b.wantDeadline(3500 * time.Millisecond)
}

func TestConfigurationWithoutEffectOnTheWireSendsNothing(t *testing.T) {
	b := masterBench(t, config(128))
	cfg := config(128)
	cfg.Preempt = false
	cfg.PreemptDelay = time.Second
	b.wantNoAction(b.configure(&cfg))
	b.wantDeadline(990 * time.Millisecond)
}

func TestSourceChange(t *testing.T) {
	b := masterBench(t, config(128))
	b.want(b.setSource(gamma), "send 128")
	b.wantNoAction(b.setSource(gamma))
	if master, _ := b.m.Master(); master != gamma {
		t.Errorf("master = %v, want the new own address %v", master, gamma)
	}
	b = startedBench(t, config(128))
	b.wantNoAction(b.setSource(gamma))
	b.wantDeadline(3500 * time.Millisecond)
}

// Returned messages must stay unchanged, because they are sent later.
func TestMessagesAreNotOverwritten(t *testing.T) {
	b := masterBench(t, config(128))
	resignation := &Packet{Priority: 0, Interval: time.Second}
	actions := b.m.Step(b.now, Event{Kind: EventPacket, From: alpha, Packet: resignation})
	first := actions[0].Message
	before := string(first)
	cfg := config(90)
	b.configure(&cfg)
	if string(first) != before {
		t.Error("a configuration change overwrote a message")
	}
}

func TestEarlyAdvanceDoesNothing(t *testing.T) {
	b := startedBench(t, config(128))
	b.wantNoAction(b.stall(time.Second))
	b.wantDeadline(2500 * time.Millisecond)
}

func TestMachineDoesNotAllocate(t *testing.T) {
	master := masterBench(t, config(128))
	backup := startedBench(t, config(128))
	lower := &Packet{Priority: 1, Interval: time.Second}
	higher := &Packet{Priority: 200, Interval: time.Second}
	now := master.now
	n := testing.AllocsPerRun(1000, func() {
		now = now.Add(time.Second)
		master.m.Advance(now)
		master.m.Step(now, Event{Kind: EventPacket, From: alpha, Packet: lower})
		backup.m.Step(now, Event{Kind: EventPacket, From: alpha, Packet: higher})
		backup.m.Advance(now)
	})
	if n != 0 {
		t.Errorf("%v allocations, want 0", n)
	}
}

func BenchmarkMachineAdvance(b *testing.B) {
	now := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	m := NewMachine(config(255), beta, now)
	m.Step(now, Event{Kind: EventStart, Reason: ReasonStart})
	b.ReportAllocs()
	for b.Loop() {
		now = now.Add(time.Second)
		if len(m.Advance(now)) != 1 {
			b.Fatal("no advert")
		}
	}
}

func BenchmarkMachineReceive(b *testing.B) {
	now := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	m := NewMachine(config(100), beta, now)
	m.Step(now, Event{Kind: EventStart, Reason: ReasonStart})
	p := &Packet{VRID: 51, Priority: 200, Interval: time.Second}
	b.ReportAllocs()
	for b.Loop() {
		now = now.Add(time.Millisecond)
		m.Step(now, Event{Kind: EventPacket, From: alpha, Packet: p})
	}
}
