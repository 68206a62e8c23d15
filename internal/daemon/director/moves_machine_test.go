package director

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// machine is a host of a site, with its server and its faults. It outlives a restart of haldir.
type machine struct {
	site   *site
	name   string
	other  *machine
	kernel *applytest.Host
	cable  *vrrptest.Host
	file   string
	state  string // the state folder
	chat   chat

	node         *testNode // haldir, as it was last started
	killChecker  func()
	killDirector func()

	faults
	stopped, inMaintenance, unplugged, lacksAddress, failedInPeak atomic.Bool

	backendDead, backendSlow atomic.Bool  // what the proxy answers
	requests                 atomic.Int64 // how often it was asked

	adverts    sync.Map                  // the time of the last one, by router ID
	lastAdvert atomic.Pointer[time.Time] // the oldest of these
	stallEnds  atomic.Pointer[time.Time]
}

// faults last until an operator repairs them.
type faults struct {
	serverDead, serverHangs, serverSlow, minorDead, poolEmpty, portClosed, trackerBlind atomic.Bool
}

func (f *faults) all() []*atomic.Bool {
	return []*atomic.Bool{
		&f.serverDead, &f.serverHangs, &f.serverSlow, &f.minorDead, &f.poolEmpty, &f.portClosed, &f.trackerBlind,
	}
}

func newMachine(s *site, name string) *machine {
	m := &machine{site: s, name: name, kernel: applytest.NewHost(), state: s.TempDir()}
	m.kernel.Segment = s.segment
	m.cable = s.lan.Host(name, "eth0", m.address())
	m.stallEnds.Store(new(time.Now()))
	m.file = filepath.Join(s.TempDir(), "haldir.toml")
	testenv.Must(s, os.WriteFile(m.file, []byte(s.setup.text()), 0o600))
	return m
}

func (m *machine) address() netip.Addr { return netip.MustParseAddr(addressOf[m.name]) }

// start starts haldir with an empty run directory.
func (m *machine) start() {
	n := newNodeWithoutChecker(m.site, &config.Config{Node: m.name}, stallingNetwork{m.cable, m}, m.kernel)
	n.path = m.file
	n.state = m.state
	n.answer = m.site.systemd.answersFor(n)
	if m.site.setup.has(withVerdict) || m.site.setup.has(withMasterHook) {
		asSystemd := n.answer
		n.answer = func(c script.Command) script.Result {
			if c.Args[0] == "/bin/true" {
				return m.chat.receive(c)
			}
			return asSystemd(c)
		}
	}
	n.takes = 23 * time.Millisecond
	n.inspector = m.newInspector()
	n.requestPage = m.requestPage
	n.log = m.site.log.With("on", m.name)
	m.node = n
	m.stopped.Store(false)
	m.startChecker()
	n.startSpeaker()
	m.startDirector()
}

// startDirector starts a director that m.killDirector ends at once. After only testNode.killDirector, it would keep
// writing its files.
func (m *machine) startDirector() {
	n := m.node
	life, fail := context.WithCancel(context.Background())
	n.peers = failingPeers{wireEnd{m.site.wire, m.address()}, life}
	n.startDirector()
	m.killDirector = func() {
		fail()
		_ = n.endDirector()
		n.killDirector()
	}
}

// failingPeers makes its director crash when life ends.
type failingPeers struct {
	peermsg.Link
	life context.Context
}

func (p failingPeers) Run(ctx context.Context, sink func(peermsg.Datagram)) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(p.life, cancel)
	return errors.Join(p.Link.Run(ctx, sink), p.life.Err())
}

// powerOff ends the processes and the units at once.
func (m *machine) powerOff() {
	m.stopped.Store(true)
	m.killDirector()
	m.node.killSpeaker()
	m.killChecker()
	m.site.background.Go(m.node.end)
	locked(&m.kernel.Mu, func() {
		m.kernel.Present = nil
		m.kernel.Announcing = nil
	})
	systemd := m.site.systemd
	locked(&systemd.mu, func() { clear(systemd.runs[m.name]) })
}

// upgrade replaces the processes one by one, as the supervisor does.
func (m *machine) upgrade() {
	n := m.node
	replace := func(kill, start func()) {
		kill()
		restore := setEnvironment(supervisor.DiedEnvironment(time.Now()), "HALDIR_PREDECESSOR_REPLACED=1")
		settle(11 * time.Millisecond)
		start()
		settle(103 * time.Millisecond)
		restore()
	}
	replace(m.killDirector, m.startDirector)
	replace(n.killSpeaker, n.startSpeaker)
	replace(m.killChecker, m.startChecker)
}

// setEnvironment sets variables of the form NAME=value, and returns a function that removes them.
func setEnvironment(variables ...string) (restore func()) {
	var names []string
	for _, v := range variables {
		name, value, _ := strings.Cut(v, "=")
		_ = os.Setenv(name, value) // fails only for an invalid name
		names = append(names, name)
	}
	return func() {
		for _, name := range names {
			_ = os.Unsetenv(name)
		}
	}
}

func (m *machine) setLink(state netif.EventKind) {
	down := state == netif.LinkDown
	m.unplugged.Store(down)
	m.cable.SetCable(!down)
	m.site.loseMessages(down)
	m.node.director.watchKernel(netif.Event{Kind: state, Link: link("eth0")})
}

// stall stops the speaker, the director and the server for some time. The speaker continues first.
func (m *machine) stall(d time.Duration) {
	m.stallEnds.Store(new(time.Now().Add(d)))
	// The speaker stops at the end of a turn, so give it one that changes nothing.
	testenv.Must(m.site, m.node.toSpeaker.Send(speaker.KindReclaim, "", speaker.Handover{}))
	m.site.loseMessages(true)
	m.node.onLoop(func() { time.Sleep(d + 100*time.Microsecond) })
	synctest.Wait()
	m.site.loseMessages(false)
}

func (m *machine) recordAdvert(f vrrptest.Frame) {
	routerID := f.Message[1]
	m.adverts.Store(routerID, f.At)
	oldest := f.At
	for _, at := range m.adverts.Range {
		oldest = timex.Earlier(oldest, at.(time.Time))
	}
	m.lastAdvert.Store(&oldest)
}

func (m *machine) stallLeft() time.Duration { return time.Until(*m.stallEnds.Load()) }

// stallingNetwork gives a speaker a timer that blocks its loop during a stall.
type stallingNetwork struct {
	vrrp.Network
	machine *machine
}

func (n stallingNetwork) Timer() vrrp.Timer { return stallingTimer{n.Network.Timer(), n.machine} }

type stallingTimer struct {
	vrrp.Timer
	machine *machine
}

func (t stallingTimer) C() <-chan time.Time {
	time.Sleep(t.machine.stallLeft())
	return t.Timer.C()
}

// newInspector returns a model of clientwatch.Inspector. Like that, it reports a closed port only the second time.
func (m *machine) newInspector() func(*config.Config) clientwatch.Inspection {
	var closedBefore atomic.Bool
	return func(c *config.Config) (found clientwatch.Inspection) {
		if _, needed := doctor.ClientPortProtocols(c); !needed {
			return found
		}
		finding := doctor.ClientPort{Router: "edge", State: doctor.Open, What: "a server listened"}
		port := []string{"80/tcp"}
		balances := len(c.Services) > 0
		if balances {
			finding.Service = c.Services[0].Name
			finding.Listen = netip.MustParseAddrPort("192.0.2.100:8080")
			port = []string{"8080/tcp"}
		}

		var ports doctor.Ports
		listens := balances || !m.serverDead.Load()
		closed := listens && m.portClosed.Load()
		confirmed := closedBefore.Swap(closed)
		switch {
		case !listens:
			finding.State = doctor.Doubtful
			finding.What = "whether clients reach the server: haldir finds no socket of it"
		case closed:
			finding.State = doctor.Closed
			finding.What = "the firewall drops requests"
			finding.Remedy = "open the port"
			if confirmed {
				ports.Closed = port
			}
		default:
			ports.Open = port
		}
		found.Ports = map[string]doctor.Ports{"edge": ports}
		if !balances || (closed && m.hasAddress()) {
			found.ClientPorts = []doctor.ClientPort{finding}
		}
		return found
	}
}

func (m *machine) hasAddress() bool {
	all, _ := m.kernel.Addresses(context.Background())
	return slices.ContainsFunc(all, func(p netif.PresentAddress) bool { return p.Prefix == configtest.VIP.Prefix })
}

// serverWorks reports whether the machine runs, is connected, and has a server that answers in time.
func (m *machine) serverWorks() bool {
	away := m.stopped.Load() || m.unplugged.Load() || m.stallLeft() > 0
	return !away && !m.serverDead.Load() && !m.serverHangs.Load() && !m.serverSlow.Load()
}

// couldServe reports whether clients would get answers if this machine were master.
func (m *machine) couldServe() bool {
	replica := m.site.setup.has(withLeader) && m.site.leader.Load() != m
	return m.serverWorks() && !replica && !m.poolEmpty.Load() && !m.portClosed.Load()
}

// serves reports whether a request that arrives here gets an answer.
func (m *machine) serves() bool {
	var unitRuns bool
	systemd := m.site.systemd
	locked(&systemd.mu, func() { unitRuns = systemd.runs[m.name][servingUnit] })
	lacksUnit := m.site.setup.has(withUnits) && !unitRuns
	return m.hasAddress() && m.couldServe() && !lacksUnit
}

func locked(mu *sync.Mutex, f func()) {
	mu.Lock()
	defer mu.Unlock()
	f()
}
