package director

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/answers"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// testNode runs the processes of one node in a synctest bubble.
type testNode struct {
	inspection   clientwatch.Inspection                      // of the firewall
	usedWays     atomic.Pointer[[]string]                    // see reach.Reading.Used; only while the node holds the VIP
	inspector    func(*config.Config) clientwatch.Inspection // replaces inspection if it is not nil
	requestPage  func(context.Context, config.Page, []string) answers.Result
	needs        desired.Firewall                      // of a configuration that is not in use yet
	findNeeds    func(*config.Config) desired.Firewall // replaces needs if it is not nil
	reached      atomic.Pointer[[]netip.AddrPort]      // as passed to the last inspection
	needsDelay   time.Duration                         // how long it takes to find them
	testFirewall func(ctx context.Context, running, next *config.Config) (config.Diagnostics, []string)

	verdict      atomic.Value // the string that systemd would show
	oneProcessor atomic.Bool

	t          testing.TB
	host       *applytest.Host
	peers      peermsg.Link       // nil is none
	streams    pairsync.Connector // nil is none
	keys       func() ([]secret.Key, error)
	adverts    func() ([]secret.Key, error) // the keys that sign adverts
	pulse      *supervisor.Pulse            // nil without heartbeats
	memory     *os.File                     // of the supervisor; nil without one
	network    vrrp.Network
	release    string
	credential bool // systemd passes the keys
	runDir     string
	state      string // the state folder
	unitDir    string // the folder of systemd; empty without
	drivers    []resource.Driver

	mu        sync.Mutex
	path      string            // of a real file that replaces config; may be empty
	config    *config.Config    // content of the file
	wrong     error             // or the error in the file
	disk      chan struct{}     // reading the file hangs until this is closed; nil if the disk works
	stuck     int               // how many times the file was read from that disk
	loadedFor config.HostValues // in the last call of loadTexts
	// applied maps texts to the configurations that were loaded from them.
	applied   map[string]*config.Config
	restarted bool

	toSpeaker, atSpeaker       supervisor.Link
	toChecker, atChecker       supervisor.Link
	toSupervisor, atSupervisor supervisor.Link

	director     *Director
	orphaned     chan struct{} // closed when the supervisor dies
	listen       func(string) (net.Listener, error)
	killDirector func()
	stopDirector func() error
	endDirector  func() error // waits until it has ended
	killSpeaker  func()
	speakerEnded chan struct{}
	targets      chan checker.Targets // received by the checker
	history      map[string][]healthcheck.Record
	passes       atomic.Pointer[func(healthcheck.Target) bool] // decides trials; nil leaves them undecided
	cleanups     []func()
	log          *slog.Logger // nil discards the log

	ran   []string      // the started programs with their arguments; guarded by mu
	takes time.Duration // duration of each program; guarded by mu
	// answer returns the result of a program that has started. It may be nil, and must not block.
	answer func(script.Command) script.Result
	// waiting is true while the host drops its refusals, so that clients wait for units.
	waiting atomic.Bool
}

// run simulates a program that runs for n.takes.
func (n *testNode) run(ctx context.Context, c script.Command) (script.Result, error) {
	if err := ctx.Err(); err != nil {
		return script.Result{}, err
	}
	n.mu.Lock()
	n.ran = append(n.ran, strings.Join(c.Args, " "))
	takes := n.takes
	n.mu.Unlock()
	select {
	case <-time.After(takes):
		if n.answer != nil {
			return n.answer(c), nil
		}
		return script.Result{}, nil
	case <-ctx.Done():
		return script.Result{}, ctx.Err()
	}
}

// programs returns the programs that were started since the last call.
func (n *testNode) programs() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	ran := n.ran
	n.ran = nil
	return ran
}

func newNode(t testing.TB, c *config.Config, network vrrp.Network, host *applytest.Host) *testNode {
	n := newNodeWithoutChecker(t, c, network, host)
	go n.runFakeChecker()
	return n
}

// newNodeWithoutChecker returns a node for a test that answers at the link atChecker itself.
func newNodeWithoutChecker(t testing.TB, c *config.Config, network vrrp.Network, host *applytest.Host) *testNode {
	n := &testNode{
		t:        t,
		host:     host,
		network:  network,
		runDir:   t.TempDir(),
		state:    t.TempDir(),
		config:   c,
		targets:  make(chan checker.Targets, 16),
		orphaned: make(chan struct{}),
		listen:   listenToNobody,
		adverts:  func() ([]secret.Key, error) { return nil, nil },
	}
	n.toSpeaker, n.atSpeaker = supervisor.Pipe()
	n.toChecker, n.atChecker = supervisor.Pipe()
	n.toSupervisor, n.atSupervisor = supervisor.Pipe()
	return n
}

// runFakeChecker simulates a checker. It sends only the verdicts of the test.
func (n *testNode) runFakeChecker() {
	for m := range n.atChecker.Receive() {
		switch m.Kind {
		case supervisor.KindHello:
			_ = n.atChecker.Send(checker.KindVerdicts, "", checker.Verdicts{})
		case checker.KindHistoryRequest:
			var request checker.HistoryRequest
			err := m.Decode(&request)
			if err == nil && n.history != nil {
				_ = n.atChecker.Send(checker.KindHistory, "", checker.History{ID: request.ID, Records: n.history})
			}
		case checker.KindTrial:
			var trial checker.Trial
			if err := m.Decode(&trial); err == nil {
				_ = n.atChecker.Send(checker.KindTrialResult, fmt.Sprint(trial.ID), n.answerTrial(trial))
			}
		case checker.KindTargets:
			var t checker.Targets
			if err := m.Decode(&t); err == nil {
				n.targets <- t
			}
		}
	}
}

// answerTrial returns the verdicts that n.passes gives the checks of a trial.
func (n *testNode) answerTrial(trial checker.Trial) checker.TrialResult {
	result := checker.TrialResult{ID: trial.ID, Verdicts: make(map[string]healthcheck.Verdict)}
	if passes := n.passes.Load(); passes != nil {
		for _, t := range trial.Targets {
			result.Verdicts[t.ID] = verdictOf(t, (*passes)(t))
		}
	}
	return result
}

// newSingleNode returns lvs1 without a peer. It is not started.
func newSingleNode(t testing.TB) *testNode {
	return newSingleNodeWith(t, configtest.Pair("lvs1"), applytest.NewHost())
}

// newSingleNodeWith is newSingleNode with a different configuration and host.
func newSingleNodeWith(t testing.TB, c *config.Config, host *applytest.Host) *testNode {
	network := vrrptest.NewLAN().Host("lvs1", "eth0", netip.MustParseAddr("192.0.2.1"))
	return newNode(t, c, network, host)
}

// newTwoNodes returns lvs1 and lvs2 on one LAN. They are not started.
func newTwoNodes(t testing.TB) (lan *vrrptest.LAN, one, two *testNode) {
	lan = vrrptest.NewLAN()
	first := lan.Host("lvs1", "eth0", netip.MustParseAddr("192.0.2.1"))
	one = newNode(t, configtest.Pair("lvs1"), first, applytest.NewHost())
	second := lan.Host("lvs2", "eth0", netip.MustParseAddr("192.0.2.2"))
	two = newNode(t, configtest.Pair("lvs2"), second, applytest.NewHost())
	one.host.Segment = &applytest.Segment{}
	two.host.Segment = one.host.Segment
	return lan, one, two
}

func (n *testNode) start() {
	n.startSpeaker()
	n.startDirector()
}

func (n *testNode) sendVerdict(id string, status healthcheck.Status) {
	n.t.Helper()
	v := healthcheck.Verdict{ID: id, Status: status, Since: time.Now(), Checked: time.Now()}
	if err := n.atChecker.Send(checker.KindVerdict, id, v); err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) startSpeaker() {
	dead := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	n.speakerEnded = ended
	killed := &silentNetwork{Network: n.network, dead: dead}
	go func() {
		defer close(ended)
		const booted = false
		toDirector := mortal(n.atSpeaker, dead)
		_ = speaker.Run(ctx, toDirector, killed, booted, nil, n.pulse, func(bool) {}, discardLog())
	}()
	var once sync.Once
	n.killSpeaker = func() {
		once.Do(func() {
			close(dead)
			cancel()
		})
	}
	n.cleanups = append(n.cleanups, n.killSpeaker, func() { <-ended })
}

func (n *testNode) startDirector() {
	defer func() { n.restarted = true }()
	dead := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	n.director = New(Options{
		Path:            cmp.Or(n.path, "haldir.toml"),
		Load:            n.load,
		LoadTexts:       n.loadTexts,
		Release:         n.release,
		Restarted:       n.restarted,
		RunDir:          n.runDir,
		StateDir:        n.state,
		UnitDir:         n.unitDir,
		Supervisor:      mortal(n.toSupervisor, dead),
		Speaker:         mortal(n.toSpeaker, dead),
		Checker:         mortal(n.toChecker, dead),
		Pulse:           n.pulse,
		Memory:          n.memory,
		Host:            &mortalHost{n.host, dead},
		Peers:           n.peers,
		Streams:         n.streams,
		Keys:            n.keys,
		KeyIsCredential: n.credential,
		AdvertKeys:      n.adverts,
		Listen:          n.listen,
		RunProgram:      n.run,
		Drivers:         n.drivers,
		OneProcessor:    n.oneProcessor.Store,
		DropRefusals: func(addresses []netip.Addr) error {
			n.waiting.Store(len(addresses) > 0)
			return nil
		},
		Post:        func(context.Context, string, []byte) error { return applytest.ErrTest },
		Inspect:     n.inspect,
		RequestPage: n.requestPage,
		SampleTraffic: func(_ context.Context, c *config.Config, _ []netip.Prefix) []string {
			if used := n.usedWays.Load(); used != nil && c != nil && n.holdsVIP() {
				return *used
			}
			return nil
		},
		FirewallNeeds: func(_ context.Context, c *config.Config) desired.Firewall {
			time.Sleep(n.needsDelay)
			if n.findNeeds != nil {
				return n.findNeeds(c)
			}
			return n.needs
		},
		TestFirewall: func(ctx context.Context, running, next *config.Config) (config.Diagnostics, []string) {
			if n.testFirewall == nil {
				return nil, nil
			}
			return n.testFirewall(ctx, running, next)
		},
		HearAdverts: func(context.Context, string, vrrp.Family, facts.AdvertSink) error { return nil },
		HowToOpen: func(_ context.Context, paths ...firewall.Path) (string, error) {
			return fmt.Sprint("open ", paths), nil
		},
		Ready:       func() {},
		Reloading:   func() {},
		ShowVerdict: func(text string) { n.verdict.Store(text) },
		NextIsOlder: func(context.Context) bool { return false },
		Log:         cmp.Or(n.log, discardLog()),
	})
	if n.peers != nil {
		n.director.Peers = mortalPeers{n.peers, dead}
	}
	d := n.director
	ended := make(chan error, 1)
	go func() { ended <- d.Run(ctx, n.orphaned, make(chan os.Signal)) }()
	var once sync.Once
	n.killDirector = func() {
		once.Do(func() {
			close(dead)
			expired, end := context.WithCancel(ctx)
			end()
			if d.hooks.notifier != nil {
				d.hooks.notifier.Close(expired) // a dead director runs no hooks
			}
			cancel()
		})
	}
	join := sync.OnceValue(func() error { return <-ended })
	n.stopDirector = func() error {
		cancel()
		return join()
	}
	n.endDirector = join
	n.cleanups = append(n.cleanups, n.killDirector, func() { _ = join() })
}

// inspect returns n.inspection. On a node without services, it adds that the known servers listen.
func (n *testNode) inspect(
	_ context.Context, _ time.Time, c *config.Config, peers clientwatch.FromPeers,
) clientwatch.Inspection {
	n.reached.Store(&peers.Reached)
	if n.inspector != nil {
		return n.inspector(c)
	}
	found := n.inspection
	for _, v := range c.VRRP {
		if len(c.Services) == 0 && c.KnowsServers(v) {
			clientPort := doctor.ClientPort{Router: v.Name, State: doctor.Open, What: "a server listened"}
			found.ClientPorts = append(found.ClientPorts, clientPort)
		}
	}
	return found
}

// newIdleDirector returns a director that does not run. Its default host is empty.
func newIdleDirector(t testing.TB, c *config.Config, o Options) *Director {
	t.Helper()
	o.RunDir = t.TempDir()
	o.StateDir = t.TempDir()
	o.Log = discardLog()
	if o.Host == nil {
		o.Host = applytest.NewHost()
	}
	discard := make(queued)
	o.Speaker = cmp.Or[supervisor.Link](o.Speaker, discard)
	o.Checker = discard
	load := o.Load
	o.Load = func(*config.Config, []config.Text) (*config.Config, error) { return c, nil }
	d := New(o)
	_, err := d.reloader.First(false /* restarted */)
	testenv.Must(t, err)
	d.reloader.Load = load
	d.prepare(c)
	d.health.configure(c, d.index, 0, nil) // no removed routers or servers
	t.Cleanup(func() {
		d.end()
		d.goroutines.Wait()
		d.hooks.close(c, false /* stopping */)
		d.files.flush(d.Log)
	})
	return d
}

// sendPeriodicMessage makes a director that does not run send its periodic message.
func sendPeriodicMessage(d *Director, now time.Time) {
	d.peerTable.Tick(now)
	d.syncPeers(d.view(now))
}

// onLoop runs a function on the loop of the director, where it may access the director's state.
func (n *testNode) onLoop(f func()) {
	n.t.Helper()
	err := n.director.do(n.t.Context(), f)
	testenv.Must(n.t, err)
}

// lastMessage returns what a node has last heard from the other one.
func (n *testNode) lastMessage() (m peermsg.Message) {
	n.t.Helper()
	n.onLoop(func() {
		heard := n.director.view(time.Now()).AllPeers
		m = heard[0].Message
	})
	return m
}

func (n *testNode) load(_ *config.Config, files []config.Text) (*config.Config, error) {
	n.mu.Lock()
	if disk := n.disk; disk != nil {
		n.stuck++
		n.mu.Unlock()
		<-disk
		n.mu.Lock()
	}
	defer n.mu.Unlock()
	if n.wrong != nil {
		return nil, n.wrong
	}
	if n.path != "" {
		if files == nil {
			return load.Files(n.path, load.Options{Node: n.config.Node})
		}
		placed, err := load.Placed(n.path, files)
		if err != nil {
			return nil, err
		}
		return load.Texts(placed, load.Options{Node: n.config.Node})
	}
	text := fmt.Sprintf("%p", n.config) // stands in for the content of the file; see loadTexts
	n.config.Texts = []config.Text{{Name: "haldir.toml", Text: text}}
	if n.applied == nil {
		n.applied = make(map[string]*config.Config)
	}
	loaded := *n.config
	loaded.Freeze() // as the loader does
	n.applied[text] = &loaded
	return &loaded, nil
}

// setFile sets the configuration that the next load returns, or its error.
func (n *testNode) setFile(c *config.Config, wrong error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.config, n.wrong = c, wrong
}

// loadTexts returns the configuration that was loaded from these texts before.
func (n *testNode) loadTexts(texts []config.Text, known config.HostValues) (*config.Config, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loadedFor = known
	if n.path != "" {
		return load.Texts(texts, load.Options{Node: n.config.Node, Known: known})
	}
	if c := n.applied[texts[0].Text]; c != nil {
		return c, nil
	}
	return nil, errors.New("the texts are those of another node")
}

// end stops all goroutines, which synctest requires.
func (n *testNode) end() {
	for _, f := range n.cleanups {
		f()
	}
	links := []supervisor.Link{
		n.toSpeaker, n.atSpeaker,
		n.toChecker, n.atChecker,
		n.toSupervisor, n.atSupervisor,
	}
	for _, l := range links {
		_ = l.Close()
	}
}

// silentNetwork sends nothing after the death of its process.
type silentNetwork struct {
	vrrp.Network
	dead <-chan struct{}
}

type silentPort struct {
	vrrp.Port
	dead <-chan struct{}
}

func (s *silentNetwork) Open(ifname string) (vrrp.Port, error) {
	port, err := s.Network.Open(ifname)
	if err != nil {
		return nil, err
	}
	return &silentPort{port, s.dead}, nil
}

func (s *silentPort) Send(source netip.Addr, messages [][]byte) (int, error) {
	select {
	case <-s.dead:
		return len(messages), nil
	default:
		return s.Port.Send(source, messages)
	}
}

// silentListener is a socket without clients.
type silentListener struct {
	closing sync.Once
	closed  chan struct{}
}

func listenToNobody(string) (net.Listener, error) {
	return &silentListener{closed: make(chan struct{})}, nil
}

func (l *silentListener) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

func (l *silentListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

func (l *silentListener) Addr() net.Addr { return &net.UnixAddr{} }

func discardLog() *slog.Logger { return slog.New(slog.DiscardHandler) }

// mentions reports whether one of the lines contains a text.
func mentions(lines []string, text string) bool {
	return slices.ContainsFunc(lines, func(line string) bool {
		return strings.Contains(line, text)
	})
}

// only returns the element of a list that must have exactly one. Otherwise it ends the test.
func only[T any](t testing.TB, what string, list []T) T {
	t.Helper()
	if len(list) != 1 {
		t.Fatalf("%s: %+v, want exactly one", what, list)
	}
	return list[0]
}

// wantCalls compares the changes to a host since the last call.
func wantCalls(t *testing.T, h *applytest.Host, when string, want ...string) {
	t.Helper()
	if got := h.Did(); !slices.Equal(got, want) {
		t.Errorf("%s:\n got %q\nwant %q", when, got, want)
	}
}

// setTable changes the IPVS table of a host, like haldir.
func setTable(h *applytest.Host, desired ipvsctl.Table) (ipvsctl.Result, error) {
	reconciler := ipvsctl.NewReconciler(h.IPVS())
	return reconciler.Reconcile(context.Background(), desired, nil)
}
