// Package director keeps the host in its desired state, which depends on the configuration, the VRRP
// roles, the health of the real servers and the requests of operators. Package desired computes that
// state, package apply applies it, and package status reports it.
//
// The director process neither sends adverts nor runs checks: the speaker and the checker do. So nothing
// that the director waits for can delay an advert. One goroutine, loop, owns its state,
// which is grouped by subject: roles, health, links, tracking and so on.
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
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/notify"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/script"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Options configures a Director.
type Options struct {
	// Path is the configuration file, as the status shows it.
	Path string
	// Load reads and validates the configuration files. If files is not nil, it validates those instead, which come
	// from another node. The argument before is the running configuration, or nil at a start. A reload also refuses
	// faults that the running configuration does not have. LoadTexts validates texts that were read earlier, with the
	// values that the host had then.
	Load      func(before *config.Config, files []config.Text) (*config.Config, error)
	LoadTexts func([]config.Text, config.HostValues) (*config.Config, error)
	// Restarted is true if this director replaces one that died.
	Restarted bool
	// RunDir is the folder of the files that outlive the process, /run/haldir by default.
	RunDir string
	// StateDir is the folder of the files that outlive a reboot, statefile.DefaultDir by
	// default. Its disk may be slow, so the loop never accesses it.
	StateDir string
	// UnitDir is systemd's folder for settings until the next reboot; empty if systemd did not start haldir.
	UnitDir                      string
	Supervisor, Speaker, Checker supervisor.Link
	// Pulse gets the director's heartbeats; may be nil.
	Pulse *supervisor.Pulse
	// Memory holds the secrets of the running configuration for the next director. It is a file that exists only in
	// memory, or nil.
	Memory *os.File
	Host   apply.Host
	// Peers carries the messages between directors; nil if there are no others.
	Peers peer.Link
	// Streams connects directors that have the same pair keys; nil if there are no other directors. Keys reads these
	// keys.
	Streams peer.Streams
	Keys    func() ([]secret.Key, error)
	// AdvertKeys reads the keys that sign VRRP adverts. It is called only if a virtual router needs them, and fails if there
	// are none.
	AdvertKeys func() ([]secret.Key, error)
	// KeyIsCredential is true if systemd passes the keys. They are then never written to a disk.
	KeyIsCredential bool
	// Listen opens the API's socket; api.Listen outside tests.
	Listen func(path string) (net.Listener, error)
	// RunProgram runs a notify script; script.RunSafe outside tests.
	RunProgram func(context.Context, script.Command) (script.Result, error)
	// DropRefusals is nft.DropRefusals outside tests.
	DropRefusals func([]netip.Addr) error
	// Post delivers JSON to a URL; notify.Post outside tests.
	Post func(ctx context.Context, url string, body []byte) error
	// HowToOpen returns a command that opens the firewall; firewall.HowToOpen outside tests.
	HowToOpen func(context.Context, ...firewall.Path) (string, error)
	// Examine checks whether the installed program can replace the running one.
	Examine func(context.Context) error
	// Ready is called after the start and after each reload. Reloading is called before each reload.
	Ready, Reloading func()
	Release          string // the version of the binary, for the status
	Log              *slog.Logger
}

// Director is the director process. Its fields belong to the loop unless their comment names
// another owner.
type Director struct {
	Options
	applier *apply.Applier

	config *config.Config
	loaded time.Time
	probes *desired.Probes // of config
	cached *index          // of config; use index()

	// The inputs of the desired state.
	roles    roles
	health   health
	links    links
	tracking tracking
	lacks    lacks
	orders   orders
	drains   drains
	served   served

	desired    desired.State // the latest one, as passed to the applier
	generation uint64        // of desired
	due        schedule

	reloads    chan struct{} // full during a reload
	operations chan struct{} // full during an operator's request
	lastReload *api.ReloadResult
	rollback   rollback
	reread     string          // the stamp of the files that rereadFiles has read last
	rereading  bool            // rereadFiles is reading the files now
	unsaved    retry.LastError // why the running configuration is not saved

	maintenance        *api.Maintenance // nil if this node may be master
	maintenanceProblem string           // why the maintenance mode is unknown
	cleanupProblem     retry.LastError  // why the cleanup plan is not saved
	lost               []string         // the consequences of damaged files
	stuck              bool             // the disk of the state directory did not respond

	peers      *peers
	sharing    sharing
	pair       pairWatch
	splitBrain splitBrain
	beacons    beacons
	movers     map[string]*mover   // by the name of the block
	units      map[string]*unitSet // by the name of the block
	taken      map[string]taken    // as saved, by the name of the block
	refusals   refusals
	counting   counting
	firewall   ownFirewall

	journal       *journal.Journal
	web           webServer
	socket        string // the path of the API's socket
	readers       string // the last group that was given access to the API socket, or empty
	notifications notifications

	children        supervisor.Children
	requests        requests
	advertKeys      advertKeys
	advertNumbers   advertNumbers
	lastConfigureID uint64 // the ID of the status request sent after the speaker was last configured
	speakerLost     error  // set once the link to the speaker is closed

	claims    chan arp.Claim                      // other stations' claims on our addresses
	listening map[string]bool                     // the interfaces on which claims are received
	vips      atomic.Pointer[map[netip.Addr]bool] // the addresses whose claims matter; read by the listeners

	commands   chan func()     // to run on the loop
	background context.Context // of all goroutines that Run starts
	parts      sync.WaitGroup  // of these goroutines

	stopping   bool
	handedOver bool // the speaker has handed over and stopped
	finished   bool // the connection synchronisation may stop as well
}

// New returns a director that does nothing until Run.
func New(o Options) *Director {
	d := &Director{
		Options: o,

		roles:      roles{of: make(map[string]desired.Role), claims: make(map[netip.Addr]status.Claim), changed: make(chan struct{})},
		health:     health{verdicts: make(map[string]healthcheck.Verdict), risen: make(map[string]time.Time)},
		links:      links{up: make(map[string]bool), exist: make(map[string]bool), events: make(chan netif.Event, batchLimit)},
		tracking:   tracking{numbers: make(map[string]int)},
		lacks:      make(lacks),
		served:     served{active: make(map[ipvsctl.ServiceKey]uint32), seen: make(map[ipvsctl.ServiceKey]bool)},
		splitBrain: splitBrain{others: make(map[string]*otherMaster)},
		peers:      newPeers(),
		beacons:    beacons{from: make(map[string]beaconSender)},
		firewall:   ownFirewall{},
		requests:   requests{speaker: make(map[uint64]chan speaker.State), checker: make(map[uint64]chan checker.History)},

		journal:       journal.New(journal.Path(o.StateDir)),
		web:           webServer{end: func() {}},
		notifications: notifications{latest: make(map[notify.Subject]notify.State)},

		reloads:    make(chan struct{}, 1),
		operations: make(chan struct{}, 1),
		commands:   make(chan func()),
		claims:     make(chan arp.Claim, 64),
		listening:  make(map[string]bool),
	}
	d.roles.index, d.roles.units = d.index, func(block string) bool { return d.units[block] != nil && !d.units[block].stopped() }
	d.drains.wake = make(chan struct{}, 1)
	d.sharing = sharing{
		wake: make(chan struct{}, 1), close: func() {}, different: make(map[string]otherConfig),
		exchanges: rounds[[]api.Partnership]{run: d.exchangeOnce, start: d.parts.Go},
	}
	d.orders.saves = rounds[error]{run: d.saveAll, start: d.parts.Go}
	d.refusals.changes = rounds[error]{run: d.applyRefusals, start: d.parts.Go}
	d.peers.book.Expects = func(node string, from netip.Addr) bool {
		return slices.Contains(d.index().nodes, node) || status.Proven(d.config, d.peers.masters, from)
	}
	d.peers.unproven.Expects = d.peers.book.Expects
	return d
}

// Run runs the director until ctx ends or orphaned is closed. Then the speaker hands over, and the director
// removes the addresses and restores the original settings of the host. Each signal on the channel reload reloads the
// configuration.
func (d *Director) Run(ctx context.Context, orphaned <-chan struct{}, reload <-chan os.Signal) error {
	if err := d.prepare(); err != nil {
		return err
	}
	d.clearSocketPath()
	listener, err := d.Listen(d.socketOf(d.config))
	if err != nil {
		return err
	}
	d.socket = listener.Addr().String()
	d.shareSocket("")
	d.journal.Start()
	defer d.journal.Close(flushBound)
	d.openNotifier()
	// The goroutines have to run until the handover has ended, which is after the end of ctx.
	background, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	d.background = background
	parts := []func() error{
		func() error { return d.Host.Run(background, d.event) },
		func() error { return api.Serve(background, listener, d, d.Log) },
		func() error { return d.applier.Run(background) },
	}
	if d.Peers != nil {
		parts = append(parts, func() error { return d.Peers.Run(background, d.peers.receive) })
	}
	ended := make(chan error, len(parts))
	for _, part := range parts {
		d.parts.Go(func() { ended <- part() })
	}

	d.serveWeb(d.config.API.Listen)
	saving, stopSaving := context.WithCancel(background)
	var saver sync.WaitGroup
	err = d.begin(ctx)
	if err == nil {
		d.parts.Go(func() { d.countDraining(background) })
		saver.Go(func() { d.saveHealth(saving) })
		d.parts.Go(func() { d.countConnections(background) })
		if d.Streams != nil {
			d.parts.Go(func() { d.share(background) })
		}
		d.Ready()
		d.receive(ctx, orphaned, reload)
		err = d.loop(ended)
	}
	d.closeNotifier()
	stopSaving()
	saver.Wait()
	if err == nil {
		d.saveHealthAtStop() // before the API closes, because haldir cleanup takes that for the end of this process
	}
	end()
	d.parts.Wait()
	close(ended)
	for late := range ended {
		err = errors.Join(err, late)
	}
	if err != nil {
		return err
	}
	return d.restoreHost()
}

// prepare loads the configuration and the orders of operators.
func (d *Director) prepare() error {
	if err := os.MkdirAll(d.RunDir, 0o755); err != nil {
		return fmt.Errorf("making the run directory: %w", err)
	}
	d.applier = apply.New(d.Host, d.RunDir, d.Log, d.happened, func(consequence string, err error) { d.setAsideDamaged(consequence, err) })
	var err error
	if d.config, err = d.loadFirst(); err != nil {
		return err
	}
	d.loaded = time.Now()
	d.loadMaintenance()
	d.setAsideDamaged("drains, weights and other orders for real servers are forgotten", loadState(d, d.overridesPath(), &d.orders.overrides))
	for i := range d.orders.overrides { // earlier releases saved the reasons as they were typed
		d.orders.overrides[i].Reason = safetext.Line(d.orders.overrides[i].Reason, api.MaxReason)
	}
	d.setAsideDamaged("a director that was away may bring back revoked orders", loadState(d, d.recordsPath(), &d.orders.records))
	d.orders.set(d.orders.overrides) // a crash may have left a revoked order in both files
	d.setAsideDamaged("a director that was away may keep its old configuration", loadState(d, d.confirmedPath(), &d.sharing.confirmed))
	d.setAsideDamaged("directors get no beacons until they were heard", loadState(d, directorsPath(d.StateDir), &d.beacons.known))
	return nil
}

// shareSocket gives the configured group access to the API socket, if that group differs from the previous one.
func (d *Director) shareSocket(before string) {
	group := d.config.API.Group
	if group == before {
		return
	}
	if err := api.Share(d.socketOf(d.config), group); err != nil {
		d.Log.Error("cannot share the API socket; only root can read the status", "group", group, "error", err)
	}
	d.readers = cmp.Or(group, d.readers)
}

// Readers implements api.Backend. It returns the last group even after the group was removed from the
// configuration, because its members may still be connected.
func (d *Director) Readers(ctx context.Context) (string, error) {
	return fetch(ctx, d, func() string { return d.readers })
}

// socketOf returns the path of the API's socket according to a configuration.
func (d *Director) socketOf(c *config.Config) string {
	return cmp.Or(c.API.Socket, filepath.Join(d.RunDir, api.SocketName))
}
