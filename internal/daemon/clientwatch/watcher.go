package clientwatch

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/linux/alarm"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	// readEvery is the delay between two readings of the IPVS traffic. The kernel updates its counters every two
	// seconds, and shows connection timers in whole seconds. The extra fraction of a second lets us detect a packet
	// that arrives one round trip after a reading.
	readEvery = 2*time.Second + roundTrip
	// readShare limits the load from a huge IPVS table: the delay between readings is at least this many times as long
	// as it takes to read the counters.
	readShare = 10
	// inspectEvery is the delay between two inspections of this host's sockets and firewall.
	inspectEvery = 4 * time.Second
	// sampleLimit and sampleTimeout limit how many entries of the IPVS connection table we read, and for how long. The
	// time it takes to read the whole table grows with the square of its size.
	sampleLimit   = 4096
	sampleTimeout = 200 * time.Millisecond
	// routeLimit is how many routes to failing real servers we look up in one reading.
	routeLimit = 256
	// kernelTimeout limits one whole reading of the IPVS traffic, including the address and route lookups.
	kernelTimeout = 3 * time.Second
)

// Kernel holds the functions through which a Watcher reads the IPVS counters and connections, and this host's addresses
// and routes.
type Kernel struct {
	Services    func(context.Context, []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error)
	Connections func(context.Context, func(ipvsctl.Connection) bool) error
	Addresses   func(context.Context) ([]netif.PresentAddress, error)
	RouteTo     func(context.Context, netip.Addr) (netif.Route, error)
	// Inspect returns whether this host's sockets and firewall let clients in; see Inspector.Inspect.
	Inspect func(context.Context, time.Time, *config.Config) []doctor.ClientPort
}

// Watcher regularly reads the IPVS traffic and inspects this host, and reports whether clients can be served. It
// belongs to the goroutine that calls Run.
type Watcher struct {
	Kernel
	// Work returns the running config and the listeners to watch (see Inputs.Listeners). Return an error to stop
	// watching.
	Work func(context.Context) (*config.Config, []Listener, error)
	// Sink receives each new Report. Calls never overlap.
	Sink func(Report)
	// Timer returns a new timer, which the Watcher uses to sleep between readings.
	Timer func() alarm.Timer
}

// Run reads the IPVS traffic and inspects this host, each on its own goroutine and schedule, until ctx ends.
func (w Watcher) Run(ctx context.Context) {
	var mu sync.Mutex
	var report Report
	publish := func(change func()) {
		mu.Lock()
		defer mu.Unlock()
		change()
		w.Sink(report)
	}

	var traffic Traffic
	readTraffic := func(_ *config.Config, listeners []Listener) time.Duration {
		if len(listeners) > 0 || len(traffic.services) > 0 {
			services, err := w.Read(ctx, &traffic, listeners)
			publish(func() {
				report.Services = services
				report.Unread = err
			})
		}
		// Go by the faster of the last two readings, because a single slow one may just mean that the machine stalled.
		took := min(traffic.readTook[0], traffic.readTook[1])
		affordablePause := readShare * took
		return max(readEvery, affordablePause)
	}

	var clientPorts []ClientPort
	inspectHost := func(c *config.Config, _ []Listener) time.Duration {
		now := time.Now()
		before := clientPorts
		found := w.Inspect(ctx, now, c)
		clientPorts = withTimes(now, before, found)
		if len(before) > 0 || len(clientPorts) > 0 {
			publish(func() { report.ClientPorts = confirmed(clientPorts) })
		}
		return inspectEvery
	}

	var reader sync.WaitGroup
	defer reader.Wait()
	reader.Go(func() { w.repeat(ctx, readTraffic) })
	w.repeat(ctx, inspectHost)
}

// repeat keeps calling do with the current config and listeners, until ctx ends or w.Work fails. do returns how long to
// wait before the next call.
func (w Watcher) repeat(ctx context.Context, do func(*config.Config, []Listener) time.Duration) {
	timer := w.Timer()
	defer timer.Stop()
	for {
		c, listeners, err := w.Work(ctx)
		if err != nil {
			return
		}
		pause := do(c, listeners)
		if err := alarm.Sleep(ctx, timer, pause); err != nil {
			return
		}
	}
}

// Read takes one reading of the listeners' IPVS counters and, if t needs it, a sample of the connection table. It
// records both in t and returns how each listener's clients are faring. With no listeners, it resets t.
func (k Kernel) Read(ctx context.Context, t *Traffic, listeners []Listener) (map[ipvsctl.ServiceKey]Service, error) {
	if len(listeners) == 0 {
		*t = Traffic{}
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, kernelTimeout)
	defer cancel()
	began := time.Now()
	keys := slicesx.Map(listeners, func(l Listener) ipvsctl.ServiceKey { return l.Key })
	table, err := k.Services(ctx, keys)
	t.readTook[0] = t.readTook[1]
	t.readTook[1] = min(time.Since(began), kernelTimeout)
	if err != nil {
		return nil, err
	}

	var sample *Sample
	if t.NeedsSample(listeners, table) {
		sample, err = k.sample(ctx)
		if err != nil {
			return nil, err
		}
	}
	services := t.Record(time.Now(), listeners, table, sample)
	k.addRoutes(ctx, services)
	return services, nil
}

// addRoutes sets Outcome.Routed for the failing real servers that this node only reaches through a gateway, and for
// each service whose failing servers are all like that.
func (k Kernel) addRoutes(ctx context.Context, services map[ipvsctl.ServiceKey]Service) {
	routed := make(map[netip.Addr]bool)
	isDirect := func(server netip.Addr) bool {
		if _, known := routed[server]; !known && len(routed) < routeLimit {
			route, _ := k.RouteTo(ctx, server) // ignore errors, because the route only improves the advice
			routed[server] = route.Gateway.IsValid()
		}
		return !routed[server]
	}
	for key, s := range services {
		for dest, o := range s.Servers {
			if o.Failed > 0 && !isDirect(dest.Address) {
				o.Routed = true
				s.Servers[dest] = o
			}
		}
		if len(s.Suspects) > 0 && !slices.ContainsFunc(s.Suspects, isDirect) {
			s.Routed = true
			services[key] = s
		}
	}
}

// sample reads the IPVS connection table, stopping after sampleLimit entries or sampleTimeout, and adds this host's
// addresses and subnets.
func (k Kernel) sample(ctx context.Context) (*Sample, error) {
	present, err := k.Addresses(ctx)
	if err != nil {
		return nil, err
	}
	s := &Sample{Began: time.Now()}
	for _, a := range present {
		s.Own = append(s.Own, a.Prefix.Addr())
		if !a.Prefix.IsSingleIP() {
			s.Networks = slicesx.Include(s.Networks, a.Prefix.Masked())
		}
	}
	bounded, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	err = k.Connections(bounded, func(c ipvsctl.Connection) bool {
		s.Entries = append(s.Entries, c)
		return len(s.Entries) < sampleLimit
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return s, nil
	}
	s.Whole = len(s.Entries) < sampleLimit
	return s, err
}
