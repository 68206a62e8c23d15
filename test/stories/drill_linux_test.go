package stories

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// kills is the number of times that each process is killed.
const kills = 10

func TestKilledProcessLosesNoRequest(t *testing.T) {
	for _, interval := range []time.Duration{100 * time.Millisecond, time.Second} {
		for _, role := range []supervisor.Role{supervisor.Speaker, supervisor.Director, supervisor.Checker} {
			t.Run(string(role)+" at "+interval.String(), func(t *testing.T) {
				spec := lab.DefaultSpec(lab.ForwardNone)
				spec.Lab.Interval = interval
				killDrill(t, spec, role)
			})
		}
	}
}

// killDrill repeatedly kills a process of the master under load. No request may be lost, no role may
// change, and only the master may answer ARP requests for the address.
func killDrill(t *testing.T, spec lab.Spec, role supervisor.Role) {
	p := newPair(t, spec)
	before1 := p.awaitState(p.d1, "master")
	before2 := p.awaitState(p.d2, "backup")
	for range kills {
		p.kill(p.d1, role)
		p.awaitMatureProcess(p.d1, role)
	}
	p.mark("after")
	p.awaitServedBy(p.answerers()...)
	after1 := p.awaitState(p.d1, "master")
	after2 := p.awaitState(p.d2, "backup")
	if !after1.Since.Equal(before1.Since) {
		t.Errorf("d1 is master since %v (%s), want since %v as before", after1.Since, after1.Reason, before1.Since)
	}
	if !after2.Since.Equal(before2.Since) {
		t.Errorf("d2 is backup since %v (%s), want since %v as before", after2.Since, after2.Reason, before2.Since)
	}
	p.awaitHolders(p.d1)
	status, err := p.d1.Status(timeoutContext(t, patience))
	p.must(err)
	for _, s := range status.Processes {
		want := 0
		if s.Role == string(role) {
			want = kills
		}
		if s.Restarts != want {
			t.Errorf("restarts of the %s = %d, want %d", s.Role, s.Restarts, want)
		}
	}
	reports := p.stopClient()
	for _, stream := range []string{"udp", "tcp"} {
		p.expectNoLoss(reports, stream, "test")
		p.expectNoLoss(reports, stream, "after")
	}
	p.expectARPOwners(0, "d1")
}

// answerers returns the nodes that answer the client while the pair is healthy.
func (p *pair) answerers() []string {
	if p.Spec.Lab.Forward == lab.ForwardNone {
		return []string{"d1"}
	}
	var names []string
	for _, n := range p.Servers() {
		names = append(names, n.Name)
	}
	return names
}

// allowance is the time that a slow and busy machine may take beyond the timers. It is shorter than
// any other way to recover, such as the expiry of a neighbour entry. Benchmarks measure the speed.
const allowance = 5 * time.Second

// expectTakeoverTime checks the duration of an outage. The VRRP timers allow a range of one interval, because
// the master dies at any time between two adverts.
func (p *pair) expectTakeoverTime(what string, got time.Duration) {
	p.t.Helper()
	most := p.Spec.MasterDown()
	least := most - p.Spec.Lab.Interval
	tooShort := got < least-25*time.Millisecond
	tooLong := got > most+allowance
	if tooShort || tooLong {
		p.t.Errorf("%s = %v, want %v to %v by the timers, and at most %v more", what, got, least, most, allowance)
	}
}

func TestTheBackupTakesOverFromACrashedMachine(t *testing.T) {
	spec := forSlowMachine(lab.DefaultSpec(lab.ForwardNone))
	spec.Lab.IPv6 = true
	p := newPair(t, spec)
	check := p.crashMaster()
	check(p.stopClient())
}

// reportCheck checks the reports of the client, which exist only after the client has stopped.
type reportCheck func([]traffic.Report)

// crashMaster lets the master crash and return under load. The returned function checks the reports.
func (p *pair) crashMaster() reportCheck {
	p.t.Helper()
	p.watchARP()
	p.mark("crash")
	p.must(p.d1.Crash())
	after := p.answerers()
	if p.Spec.Lab.Forward == lab.ForwardNone {
		after = []string{"d2"}
	}
	p.awaitServedBy(after...)
	p.awaitState(p.d2, "master")
	p.mark("return")
	p.mustFinish(p.d1.Reboot)
	p.awaitState(p.d1, "master")
	p.awaitState(p.d2, "backup")
	p.awaitServedBy(p.answerers()...)
	p.awaitHolders(p.d1)
	p.mark("end")
	p.awaitServedBy(p.answerers()...)
	// d2 keeps the addresses until it hears the adverts of d1.
	p.expectARPOwners(allowance, "d1", "d2")
	return func(reports []traffic.Report) {
		for _, stream := range p.udpStreams() {
			crash := p.report(reports, stream, "crash")
			p.expectTakeoverTime(stream+": outage by the crash", crash.Gap.Duration)
			r := p.report(reports, stream, "return")
			if r.Gap.Duration > allowance {
				p.t.Errorf("%s: gap when the better node came back = %v, want at most %v", stream, r.Gap.Duration, allowance)
			}
			p.expectNoLoss(reports, stream, "end")
		}
	}
}

func TestRestartedNodeFirstRemovesItsOldAddress(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.Preempt = false
	p := newPair(t, spec)
	killed := time.Now()
	p.must(p.d1.KillAll())
	router := p.awaitState(p.d2, "master")
	p.expectTakeoverTime("time from the kill to the takeover", router.Since.Sub(killed))
	// The dead node's kernel still has the address, and so has the new master's.
	p.awaitHolders(p.d1, p.d2)

	p.must(p.d1.StartDirector())
	p.awaitAPI(p.d1)
	// The director removes the old address before it opens its API.
	if has, err := holdsAddress(p.d1, p.Spec.VIP()); has || err != nil {
		t.Errorf("the API of d1 answers, and d1 still has the address: %v, %v", has, err)
	}
	p.awaitState(p.d1, "backup")
	p.awaitHolders(p.d2)
	// While two nodes had the address, the router may have used either.
	p.awaitSteady()
	p.mark("after")
	p.awaitServedBy("d2")
	reports := p.stopClient()
	p.expectNoLoss(reports, "udp", "after")
}

func TestOneMasterRemainsAfterAPartition(t *testing.T) {
	partitionDrill(t, lab.DefaultSpec(lab.ForwardNone))
}

// Both masters have the same virtual MAC address, so each receives adverts that seem to be its own.
func TestTwoMastersWithOneMACAddressHearEachOther(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.VMAC = true
	spec.Lab.IPv6 = true
	partitionDrill(t, spec)
}

func partitionDrill(t *testing.T, spec lab.Spec) {
	p := newPair(t, spec)
	p.must(p.Partition())
	p.awaitState(p.d2, "master")
	p.awaitState(p.d1, "master")
	p.must(p.Heal())
	healed := time.Now()
	p.awaitState(p.d2, "backup")
	p.awaitHolders(p.d1)
	// The router has the MAC address of the second master. Linux does not replace a neighbour entry
	// within a second (neigh/locktime).
	p.awaitServedBy("d1")
	const limit = 2*time.Second + allowance
	if took := time.Since(healed); took > limit {
		t.Errorf("the remaining master was heard after %v, want at most %v", took, limit)
	}
	p.mark("after")
	p.awaitServedBy("d1")
	reports := p.stopClient()
	for _, stream := range p.udpStreams() {
		p.expectNoLoss(reports, stream, "after")
	}
}
