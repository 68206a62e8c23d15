package director

import (
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// place is a set of roles. The master is the machine to which clients send when the event begins.
type place uint8

const (
	onMaster place = 1 << iota
	onBackup
	onEither = onMaster | onBackup
)

// event is something that happens to one machine.
type event struct {
	name string
	// first and second are where it happens as the first and as the second event. A first event that leaves nothing
	// behind would only repeat other lines.
	first, second place
	do            func(*machine)
	possible      func(*machine) bool
}

var siteEvents = []event{
	{"nothing", onMaster, 0, func(*machine) {}, always},

	{"failover", onMaster, onMaster, (*machine).failover, always},
	{"failback", 0, onEither, (*machine).failback, hasMoved},
	{"failover and failback", onMaster, 0, inTurn((*machine).failover, (*machine).failback), always},
	{"failover and upgrade", onMaster, 0, inTurn((*machine).failover, (*machine).upgrade), always},
	{"maintenance", onEither, onMaster, func(m *machine) { m.setMaintenance(true) }, always},
	{"end of maintenance", 0, onEither, func(m *machine) { m.setMaintenance(false) }, inMaintenance},
	{"switchover", onMaster, onMaster, func(m *machine) { m.site.leader.Store(m.other) }, hasReplica},
	{"restart", onMaster, onEither, (*machine).restart, always},
	{"upgrade", 0, onEither, (*machine).upgrade, always},
	{"reload", 0, onMaster, (*machine).reload, always},

	{"crash", onMaster, onEither, (*machine).crash, always},
	{"link fault", onMaster, onEither, (*machine).loseLink, always},
	{"pause", 0, onMaster, (*machine).pause, (*machine).hasAddress},
	{"stall", onMaster, onEither, longStall, always},
	{"three stalls", 0, onMaster, inTurn(longStall, longStall, longStall), always},
	{"slow kernel", onBackup, 0, (*machine).slowDown, always},

	{"server dies", onEither, onEither, func(m *machine) { m.serverDead.Store(true) }, hasServer},
	{"server hangs", 0, onMaster, func(m *machine) { m.serverHangs.Store(true) }, tracksServer},
	{"slow server", 0, onMaster, func(m *machine) { m.serverSlow.Store(true) }, tracksServer},
	{"slow twice", 0, onMaster, (*machine).slowTwice, tracksServer},
	{"minor fault", onEither, onEither, func(m *machine) { m.minorDead.Store(true) }, hasMinorServer},
	{"old file", onBackup, 0, (*machine).missReload, weighsServer},
	{"peak", onMaster, onMaster, (*machine).peak, tracksServer},
	{"empty pool", onEither, onEither, func(m *machine) { m.poolEmpty.Store(true) }, hasPool},
	{"closed port", onEither, onEither, func(m *machine) { m.portClosed.Store(true) }, always},
	{"no result", onEither, onMaster, (*machine).blindTracker, tracksServer},
	{"repair", 0, onEither, (*machine).repair, isFaulty},
}

// isPlanned reports whether the event is an operator's work on haldir.
func (e event) isPlanned() bool {
	planned := []string{"failover", "failback", "maintenance", "end of maintenance", "restart", "upgrade", "reload"}
	firstStep, _, _ := strings.Cut(e.name, " and ")
	return slices.Contains(planned, firstStep)
}

func always(*machine) bool           { return true }
func hasMoved(m *machine) bool       { return m.site.target.Load().name != "lvs1" }
func inMaintenance(m *machine) bool  { return m.inMaintenance.Load() }
func hasPool(m *machine) bool        { return m.site.setup.has(withPool) }
func tracksServer(m *machine) bool   { return m.site.setup.tracks() }
func weighsServer(m *machine) bool   { return m.site.setup.weighs() }
func hasMinorServer(m *machine) bool { return m.site.setup.has(withMinor) }
func hasServer(m *machine) bool      { return tracksServer(m) || !hasPool(m) }
func hasReplica(m *machine) bool     { return m.site.setup.has(withLeader) && m.other.serverWorks() }
func isFaulty(m *machine) bool       { return slices.ContainsFunc(m.faults.all(), (*atomic.Bool).Load) }

// breather is the time between two steps of an event. It is longer than an election, and shorter than preempt_delay.
const breather = 6071 * time.Millisecond

// awayFor is how long a crash or a link fault lasts.
const awayFor = 10043 * time.Millisecond

func inTurn(steps ...func(*machine)) func(*machine) {
	return func(m *machine) {
		for i, step := range steps {
			if i > 0 {
				settle(breather)
			}
			step(m)
		}
	}
}

// record adds the result of a command to the outcome.
func (s *site) record(done bool, err error) {
	if !done || err != nil {
		locked(&s.mu, func() { s.outcome.failed = true })
	}
}

func (m *machine) failover() {
	result, err := m.node.director.backend.Failover(m.site.Context(), api.FailoverRequest{})
	m.node.log.Info("failover", "result", result, "error", err)
	m.site.record(result.Done, err)
}

func (m *machine) failback() {
	result, err := m.node.director.backend.Failback(m.site.Context(), api.FailbackRequest{})
	m.node.log.Info("failback", "result", result, "error", err)
	m.site.record(result.Done, err)
}

func (m *machine) setMaintenance(on bool) {
	result, err := m.node.director.backend.Maintenance(m.site.Context(), api.MaintenanceRequest{On: on})
	m.node.log.Info("maintenance", "result", result, "error", err)
	m.site.record(result.Done, err)
	if result.Done {
		m.inMaintenance.Store(on)
	}
}

// reload adds an address, in the file of this machine and then in the other one.
func (m *machine) reload() {
	m.addAddress()
	m.other.addAddress()
}

// missReload adds an address only on the other machine. The clients do not use it.
func (m *machine) missReload() {
	m.other.addAddress()
	m.lacksAddress.Store(true)
}

func (m *machine) addAddress() {
	n := m.node
	n.writeConfig(strings.Replace(m.site.setup.text(), `/24"]`, `/24", "192.0.2.102/24"]`, 1))
	result, err := n.director.backend.Reconfigure(m.site.Context(), api.ReconfigureRequest{})
	n.log.Info("reload", "result", result, "error", err)
	m.site.record(result.Applied, err)
	m.lacksAddress.Store(false)
	settle(breather)
}

func (m *machine) restart() {
	testenv.Must(m.site, m.node.stopDirector())
	m.powerOff()
	settle(breather)
	m.start()
}

func (m *machine) crash() {
	m.powerOff()
	settle(awayFor)
	m.start()
}

func (m *machine) loseLink() {
	m.setLink(netif.LinkDown)
	settle(awayFor)
	m.setLink(netif.LinkUp)
}

// pause is a stall that ends 3.1 s after the last advert. Every backup waits for longer than that, except the owner.
func (m *machine) pause() { m.stall(time.Until(m.lastAdvert.Load().Add(3100 * time.Millisecond))) }

func longStall(m *machine) { m.stall(5017 * time.Millisecond) }

// slowDown makes the machine need 3 s for adding the address, from now on.
func (m *machine) slowDown() {
	locked(&m.kernel.Mu, func() { m.kernel.AddTakes = 3007 * time.Millisecond })
}

// peak makes the server with the address slow, wherever that moves. Clients still get their answers.
func (m *machine) peak() {
	m.site.peak.Store(true)
	settle(30 * time.Second)
	m.site.peak.Store(false)
}

// slowTwice makes the server of only this machine slow: for a moment, and for good once the address can have returned.
func (m *machine) slowTwice() {
	m.serverSlow.Store(true)
	settle(awayFor)
	m.serverSlow.Store(false)
	settle(3 * awayFor)
	m.serverSlow.Store(true)
}

// blindTracker makes the checks of the server inconclusive, from now on.
func (m *machine) blindTracker() {
	m.trackerBlind.Store(true)
	settle(20 * time.Second)
}

func (m *machine) repair() {
	for _, fault := range m.faults.all() {
		fault.Store(false)
	}
}
