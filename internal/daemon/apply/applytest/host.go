// Package applytest provides an in-memory apply.Host, so that tests can run an Applier or a whole director without
// privileges. A test sets the exported fields of a [Host] to inject failures and delays, and calls [Host.Did] to check
// which changes were made and in what order. Hosts that share a [Segment] hear each other's announcements.
package applytest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

// Host is an in-memory apply.Host. Like a real kernel, it keeps its state when the node's processes stop, so a test can
// start a new director on it.
type Host struct {
	release   <-chan struct{} // ChangeAddresses blocks until this is closed; nil unless Hang was called
	FakeTable *ipvstest.Fake
	Kernel    Kernel // if not nil, used instead of FakeTable
	FakeSync  *ipvstest.FakeSync
	Segment   *Segment

	ConnTable []ipvsctl.Connection // the entries that Connections reports
	CopyTakes time.Duration        // how long CopyConnections takes; set it before the Host is used
	// ClientsClose makes a watch report every entry as revived. Set it before the Host is used.
	ClientsClose bool
	WatchError   error // makes WatchCloses fail; set it before the Host is used

	Mu sync.Mutex // guards the state of the host
	Lingering
	calls        []string // a description of each change, in order; see Did
	Present      []netif.PresentAddress
	VirtualLinks []netif.VirtualLink
	routing      netif.Routing
	Announcing   map[arp.Target]arp.Schedule
	Sysctls      []netif.Sysctl
	Marks        []fwmark.Rule
	SNAT         []snat.Rule
	NoTrack      []notrack.Rule
	Guarded      []forwardguard.Interface
	Flushed      chan struct{} // send on this after changing Marks or SNAT to simulate another program
	ConnTimeouts ipvsctl.Timeouts
	Refuse       error // the error that SetSysctls returns
	// RefuseSome simulates a partial failure. If it returns an error, SetSysctls sets only the first parameter and
	// returns that error.
	RefuseSome func([]netif.Sysctl) error
	NoMarks    error           // the error that SetMarks returns if it is given any rules
	NoSNAT     error           // the error that SetSNAT and TrySNAT return if they are given any rules
	NoRoutes   error           // the error with which adding any route fails
	NoModules  map[string]bool // the kernel modules that Module reports as absent
	// NoAddress, if not nil, is called for each desired VIP. If it returns an error, adding that VIP fails.
	NoAddress func(netif.Address) error
	// Route, if set, answers the lookups of RouteTo.
	Route func(to netip.Addr) (netif.Route, error)
	// Tables is the result of SourceTables.
	Tables []netif.SourceTable
	// AddTakes is how long it takes to add VIPs while the host has no addresses at all.
	AddTakes time.Duration
	// EarlyPaused is the value that was last passed to PauseEarly.
	EarlyPaused bool
	// FirewallStarted is a channel that a test closes to simulate starting a firewall. If it's nil, the host never has
	// one.
	FirewallStarted chan struct{}
	// HeardOn and AskedOn record the interfaces for which Claims and Claimants were called.
	HeardOn, AskedOn map[string]bool
}

// Kernel is a real kernel's IPVS table, for tests that use one instead of Host.FakeTable.
type Kernel interface {
	ipvsctl.Handle
	Fingerprint() (uint64, error)
}

// NewHost returns a Host with no addresses, IPVS services or interfaces, on a Segment of its own.
func NewHost() *Host {
	return &Host{
		FakeTable: ipvstest.NewFake(),
		FakeSync:  &ipvstest.FakeSync{Interfaces: []string{"eth1"}},
		Segment:   &Segment{},
		HeardOn:   map[string]bool{},
		AskedOn:   map[string]bool{},
		Flushed:   make(chan struct{}),
	}
}

func (h *Host) ipvs() ipvsctl.Handle {
	if h.Kernel != nil {
		return h.Kernel
	}
	return h.FakeTable
}

// IPVS returns a handle that records changes to the IPVS table and the sync daemons for Did.
func (h *Host) IPVS() IPVS { return &ipvs{Handle: h.ipvs(), FakeSync: h.FakeSync, Host: h} }

// RouteTo implements apply.Host. Unless Route is set, no address appears to be behind a router.
func (h *Host) RouteTo(_ context.Context, to netip.Addr) (netif.Route, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	if h.Route == nil {
		return netif.Route{}, nil
	}
	return h.Route(to)
}

// SourceTables implements apply.Host.
func (h *Host) SourceTables(context.Context, []netip.Addr) ([]netif.SourceTable, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	return h.Tables, nil
}

// Counters implements apply.Host.
func (h *Host) Counters(ctx context.Context, keys []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error) {
	return h.IPVS().ReadServices(ctx, keys)
}

// IPVS is the same as apply.IPVS. This package cannot import apply, because the tests of apply import this package.
type IPVS = interface {
	ipvsctl.Handle
	ipvsctl.SyncHandle
	ipvsctl.TimeoutHandle
	Zero(ctx context.Context, key ipvsctl.ServiceKey) error
}

type ipvs struct {
	ipvsctl.Handle
	*ipvstest.FakeSync
	*Host
}

func (i *ipvs) Apply(ctx context.Context, ops []ipvsctl.Op) []error {
	errs := i.Handle.Apply(ctx, ops)
	for _, op := range ops {
		i.record("ipvs %s", op)
	}
	return errs
}

func (i *ipvs) record(format string, args ...any) {
	i.Mu.Lock()
	defer i.Mu.Unlock()
	i.recordLocked(format, args...)
}

func (i *ipvs) StartSync(ctx context.Context, d ipvsctl.SyncDaemon) error {
	err := i.FakeSync.StartSync(ctx, d)
	if err == nil {
		i.record("starting %v", d)
	}
	return err
}

func (i *ipvs) StopSync(ctx context.Context, d ipvsctl.SyncDaemon) error {
	err := i.FakeSync.StopSync(ctx, d)
	if err == nil {
		i.record("stopping %v", d)
	}
	return err
}

func (i *ipvs) Zero(_ context.Context, key ipvsctl.ServiceKey) error { return i.FakeTable.Zero(key) }

func (h *Host) recordLocked(format string, args ...any) {
	h.calls = append(h.calls, fmt.Sprintf(format, args...))
}

// Did returns a line of text for each change made to the host since the last call to Did, in order.
func (h *Host) Did() []string {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	calls := h.calls
	h.calls = nil
	return calls
}

// Hang simulates a hung kernel. It makes ChangeAddresses block until release is closed, even if the call's context is
// done.
func (h *Host) Hang(release <-chan struct{}) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.release = release
}

func (h *Host) ChangeAddresses(
	_ context.Context, desired []netif.Address, _ map[netif.Address]netif.Attributes, _ []string,
) (netif.AddressChange, error) {
	h.Mu.Lock()
	release := h.release
	h.Mu.Unlock()
	if release != nil {
		<-release
	}
	return &addressChange{host: h, desired: desired}, nil
}

type addressChange struct {
	host    *Host
	desired []netif.Address
	result  netif.AddressResult
}

func (c *addressChange) Remove(context.Context) error {
	h := c.host
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.Present = slices.DeleteFunc(h.Present, func(p netif.PresentAddress) bool {
		gone := p.Ours && !slices.Contains(c.desired, p.Address)
		if gone {
			h.recordLocked("remove %s", p.Prefix)
			c.result.Removed = append(c.result.Removed, p.Address)
		}
		return gone
	})
	return nil
}

// delay returns how long Add should sleep: Host.AddTakes if the host is about to get its first address, or else zero.
func (c *addressChange) delay() time.Duration {
	h := c.host
	h.Mu.Lock()
	defer h.Mu.Unlock()
	if len(h.Present) > 0 || len(c.desired) == 0 {
		return 0
	}
	return h.AddTakes
}

func (c *addressChange) Add(ctx context.Context) ([]netif.Address, error) {
	if delay := c.delay(); delay > 0 {
		if err := syncx.Sleep(ctx, delay); err != nil {
			return nil, err
		}
	}
	h := c.host
	h.Mu.Lock()
	defer h.Mu.Unlock()
	before := len(c.result.Added)
	c.result.Failed = nil
	for _, a := range c.desired {
		if h.NoAddress != nil {
			if err := h.NoAddress(a); err != nil {
				c.result.Failed = append(c.result.Failed, netif.NewAddressError(a, netif.Adding, err))
				continue
			}
		}
		same := func(p netif.PresentAddress) bool { return p.Address == a }
		if !slices.ContainsFunc(h.Present, same) {
			h.recordLocked("add %s", a.Prefix)
			h.Present = append(h.Present, netif.PresentAddress{Address: a, Ours: true, Proto: netif.Protocol})
			c.result.Added = append(c.result.Added, a)
		}
	}
	slices.SortFunc(h.Present, func(a, b netif.PresentAddress) int {
		return a.Compare(b.Address)
	})
	return c.result.Added[before:], nil
}

func (c *addressChange) Finish(context.Context) (netif.AddressResult, error) {
	h := c.host
	h.Mu.Lock()
	defer h.Mu.Unlock()
	if len(c.result.Added) > 0 {
		h.recordLocked("read back")
	}
	c.result.Present = slices.Clone(h.Present)
	return c.result, nil
}

func (h *Host) PrepareLinks(_ context.Context, desired []netif.VirtualLink) (netif.VirtualLinkResult, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	var next []netif.VirtualLink
	for _, l := range h.VirtualLinks {
		i := slices.IndexFunc(desired, func(d netif.VirtualLink) bool { return d.Name == l.Name })
		if i < 0 {
			h.recordLocked("unlink %s", l.Name)
			h.Present = slices.DeleteFunc(h.Present, func(p netif.PresentAddress) bool {
				return p.Interface == l.Name
			})
			continue
		}
		want := desired[i]
		if l.Up && !want.Up {
			h.recordLocked("lower %s", l.Name)
			l.Up = false
		}
		if l.Up && l.Muted != want.Muted {
			h.recordLocked("%s muted: %v", l.Name, want.Muted)
		}
		l.Muted = l.Up && want.Muted
		next = append(next, l)
	}
	for _, d := range desired {
		sameName := func(l netif.VirtualLink) bool { return l.Name == d.Name }
		if !slices.ContainsFunc(next, sameName) {
			h.recordLocked("link %s", d.Name)
			d.Up = false
			next = append(next, d)
		}
	}
	h.VirtualLinks = next
	return netif.VirtualLinkResult{}, nil
}

func (h *Host) RaiseLinks(_ context.Context, desired []netif.VirtualLink) (netif.VirtualLinkResult, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	for i, l := range h.VirtualLinks {
		wantsUp := func(d netif.VirtualLink) bool { return d.Name == l.Name && d.Up }
		if !l.Up && slices.ContainsFunc(desired, wantsUp) {
			h.recordLocked("raise %s", l.Name)
			h.VirtualLinks[i].Up = true
		}
	}
	return netif.VirtualLinkResult{}, nil
}

func (h *Host) Links(context.Context) ([]netif.Link, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	var links []netif.Link
	for i, l := range h.VirtualLinks {
		links = append(links, netif.Link{Name: l.Name, Index: 100 + i, MAC: l.MAC[:], Up: l.Up, Virtual: true})
	}
	return links, nil
}

// AddRouting implements apply.Host. It adds nothing, which leaves all routes to SetRouting.
func (h *Host) AddRouting(context.Context, netif.Routing) (added []string, all bool) {
	return nil, false
}

func (h *Host) SetRouting(_ context.Context, desired netif.Routing) (netif.RoutingResult, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	var result netif.RoutingResult
	routesChanged := len(h.routing.Routes) != len(desired.Routes)
	rulesChanged := len(h.routing.Rules) != len(desired.Rules)
	if routesChanged || rulesChanged {
		h.recordLocked("%d routes, %d rules", len(desired.Routes), len(desired.Rules))
	}
	h.routing = desired
	if h.NoRoutes != nil {
		h.routing.Routes = nil
		for _, r := range desired.Routes {
			result.Failed = append(result.Failed, &netif.ChangeError{
				What: "route " + r.String(),
				Op:   netif.Adding,
				Err:  h.NoRoutes,
			})
		}
	}
	return result, nil
}

func (h *Host) Addresses(context.Context) ([]netif.PresentAddress, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	return slices.Clone(h.Present), nil
}

func (h *Host) TableFingerprint(ctx context.Context) (uint64, error) {
	if h.Kernel != nil {
		return h.Kernel.Fingerprint()
	}
	live, err := h.FakeTable.Read(ctx)
	if err != nil {
		return 0, err
	}
	table := live.Table()
	for _, s := range table {
		for i := range s.Dests {
			// The kernel's fingerprint doesn't cover the connection limits.
			s.Dests[i].Upper = 0
			s.Dests[i].Lower = 0
		}
	}
	sum := fnv.New64a()
	_, _ = fmt.Fprintf(sum, "%+v", table)
	return sum.Sum64(), nil
}

func (h *Host) Table(ctx context.Context) (ipvsctl.LiveTable, error) {
	return h.ipvs().Read(ctx)
}

func (h *Host) Module(name string) (netif.ModuleState, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	if h.NoModules[name] {
		return netif.ModuleAbsent, nil
	}
	return netif.ModuleLoaded, nil
}

// LoadModule fails for the modules in NoModules. All others count as loaded already.
func (h *Host) LoadModule(_ context.Context, name string) error {
	if state, _ := h.Module(name); state == netif.ModuleAbsent {
		return fmt.Errorf("there is no module %s", name)
	}
	return nil
}

func (h *Host) SyncBacklog(port uint16) (ipvsctl.SyncBacklog, error) {
	return ipvsctl.SyncBacklog{Sockets: 2, Unread: uint64(port), Lost: 3}, nil
}

func (h *Host) Connections(_ context.Context, fn func(ipvsctl.Connection) bool) error {
	h.Mu.Lock()
	all := slices.Clone(h.ConnTable)
	h.Mu.Unlock()
	for _, c := range all {
		if !fn(c) {
			break
		}
	}
	return nil
}

func (h *Host) SetMarks(_ context.Context, rules []fwmark.Rule) (bool, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	if h.NoMarks != nil && len(rules) > 0 {
		return false, h.NoMarks
	}
	changed := !reflect.DeepEqual(h.Marks, rules)
	if changed {
		h.recordLocked("%d marks", len(rules))
		h.Marks = rules
	}
	return changed, nil
}

func (h *Host) WatchRules(ctx context.Context, changed func()) error {
	changed()
	for {
		select {
		case <-h.Flushed:
			changed()
		case <-ctx.Done():
			return nil
		}
	}
}

func (h *Host) SetSysctls(desired []netif.Sysctl) error {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	if h.Refuse != nil {
		return h.Refuse
	}
	if h.RefuseSome != nil {
		if err := h.RefuseSome(desired); err != nil {
			h.Sysctls = desired[:1]
			return err
		}
	}
	h.Sysctls = desired
	return nil
}

func (h *Host) KeepsSysctl(path string) bool {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	return slices.ContainsFunc(h.Sysctls, func(s netif.Sysctl) bool { return s.Path == path })
}

func (h *Host) Timeouts(context.Context) (ipvsctl.Timeouts, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	return h.ConnTimeouts, nil
}

func (h *Host) SetTimeouts(_ context.Context, t ipvsctl.Timeouts) error {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.ConnTimeouts.TCP = cmp.Or(t.TCP, h.ConnTimeouts.TCP)
	h.ConnTimeouts.TCPFin = cmp.Or(t.TCPFin, h.ConnTimeouts.TCPFin)
	h.ConnTimeouts.UDP = cmp.Or(t.UDP, h.ConnTimeouts.UDP)
	return nil
}

func (h *Host) RestoreSysctls() error {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.recordLocked("restore sysctls")
	h.Sysctls = nil
	return nil
}

func (h *Host) Run(ctx context.Context, _ func(netif.Event)) error {
	<-ctx.Done()
	return nil
}

// ErrTest is a generic error for tests that inject a failure.
var ErrTest = errors.New("refused by the test")

// Meddle changes the host's fake IPVS table as another program would, without recording it for Did. It fails the test
// if an operation fails.
func Meddle(t *testing.T, h *Host, ops ...ipvsctl.Op) {
	t.Helper()
	errs := h.FakeTable.Apply(t.Context(), ops)
	for i, err := range errs {
		if err != nil {
			t.Fatalf("%v: %v", ops[i], err)
		}
	}
}

func (h *Host) SetSNAT(_ context.Context, rules []snat.Rule) (bool, error) {
	if err := h.TrySNAT(rules); err != nil {
		return false, err
	}
	h.Mu.Lock()
	defer h.Mu.Unlock()
	changed := !reflect.DeepEqual(h.SNAT, rules)
	if changed {
		h.recordLocked("%d rules for source NAT", len(rules))
		h.SNAT = rules
	}
	return changed, nil
}

func (h *Host) TrySNAT(rules []snat.Rule) error {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	if len(rules) == 0 {
		return nil
	}
	return h.NoSNAT
}

func (h *Host) WatchSysctl(ctx context.Context, _ string, _ func()) error {
	<-ctx.Done()
	return nil
}

// Buckets returns the usual size of the kernel's IPVS connection hash table.
func (h *Host) Buckets(context.Context) (uint32, error) { return 4096, nil }
