package director

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/linger"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/problems"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	// lingerCountInterval is the shortest pause between two counts of the connections that linger.
	lingerCountInterval = 200 * time.Millisecond
	// lingerCountShare lengthens the pause on a host with many connections: it lasts this many times the last count.
	lingerCountShare = 10
	// firstCountTimeout is how long the answer to a handover waits for the number of connections.
	firstCountTimeout = 2 * time.Second
)

var lingerCountFailed = problems.Kind{
	Log:   "cannot count the connections that linger",
	Level: slog.LevelWarn,
	After: ": a linger lasts its whole time",
}

// lingers connects the state machine of package linger to the host.
type lingers struct {
	linger.Step
	wakeCounter chan struct{} // wakes countLingering; safe for concurrent use
}

// inProgress reports whether this node still lets connections finish at addresses that it has handed over.
func (l *lingers) inProgress() bool { return len(l.Host.Hidden) > 0 }

// makeDue lets the state machine read a new fact, such as a message of another node.
func (l *lingers) makeDue(now time.Time) {
	if len(l.Addresses) > 0 {
		l.Next = now
	}
}

// deriveLingers advances the state machine. It reports whether the host has to follow.
func (d *Director) deriveLingers(now time.Time) (changed bool) {
	l := &d.lingers
	before := l.Host
	l.Step = l.Advance(d.view(now), linger.Inputs{
		MACs:      d.links.macs,
		Announced: func(router *config.VRRP) time.Time { return d.roles.announced(router, now) },
		Failed:    d.host.applier.Outcome().LingerErr,
	})
	for _, e := range l.Events {
		d.record(e)
		d.Log.Info("linger "+e.To, "of", e.Subject, "detail", phrase.Join(e.Reason, e.Detail))
	}
	if len(l.Host.Hidden) > len(before.Hidden) {
		syncx.Wake(l.wakeCounter)
	}
	return !l.Host.Equal(before)
}

// countLingering counts the connections at the hidden addresses while there are any, until ctx ends.
func (d *Director) countLingering(ctx context.Context) {
	for {
		var again <-chan time.Time // nil, and so never ready, while no address is hidden
		var hidden []relay.Hidden
		err := d.do(ctx, func() { hidden = d.lingers.Host.Hidden })
		if err != nil {
			return
		}
		if len(hidden) == 0 {
			d.env.Problems.Set(lingerCountFailed, nil)
		} else {
			began := time.Now()
			counts, err := countAt(d.Host, hidden)
			pause := lingerCountShare * time.Since(began)
			pause = max(pause, lingerCountInterval)
			again = time.After(pause)
			d.env.Problems.Set(lingerCountFailed, err)
			_ = d.do(ctx, func() {
				d.lingers.State = d.lingers.Counted(counts, began)
				d.lingers.Next = began
			})
		}
		select {
		case <-again:
		case <-d.lingers.wakeCounter:
		case <-ctx.Done():
			return
		}
	}
}

// countAt counts the connections at each address. Those of IPVS do not count, because they are not relayed.
func countAt(host apply.LingerHost, hidden []relay.Hidden) (map[netip.Addr]int, error) {
	addresses := slicesx.Map(hidden, func(h relay.Hidden) netip.Addr { return h.Address })
	open, err := host.OpenConnections(addresses)
	if err != nil {
		return nil, err
	}
	counts := make(map[netip.Addr]int)
	services := make(map[netip.Addr]relay.Ports)
	for _, h := range hidden {
		counts[h.Address] = 0
		services[h.Address] = h.Services
	}
	for _, c := range open {
		address := c.Local.Addr()
		ofIPVS := services[address].HasTCP(c.Local.Port())
		if !ofIPVS {
			counts[address]++
		}
	}
	return counts, nil
}

// Failover implements api.Backend.
func (b backend) Failover(ctx context.Context, request api.FailoverRequest) (api.FailoverResult, error) {
	failover := b.Procedures.Failover
	if request.Shutdown {
		failover = b.Procedures.ShutDown
	}
	result, err := failover(ctx, request)
	result.Lingers = b.countedLingers(ctx)
	return result, err
}

// Failback implements api.Backend.
func (b backend) Failback(ctx context.Context) (api.FailoverResult, error) {
	result, err := b.Procedures.Failback(ctx)
	result.Lingers = b.countedLingers(ctx)
	return result, err
}

// countedLingers returns the lingers of this node as soon as their connections have been counted.
func (b backend) countedLingers(ctx context.Context) (list []api.LingerStatus) {
	ctx, cancel := context.WithTimeout(ctx, firstCountTimeout)
	defer cancel()
	for {
		var uncounted bool
		var changed <-chan struct{}
		err := b.d.do(ctx, func() {
			list = b.d.lingers.Addresses.Lingers(time.Now())
			uncounted = b.d.lingers.Addresses.Uncounted()
			changed = b.d.changed
		})
		if err != nil {
			return list // the last list, whose counts may be missing
		}
		if !uncounted {
			return list
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return list
		}
	}
}

// longestRouterLinger returns how long the connections of virtual routers can delay a stop.
func longestRouterLinger(c *config.Config) (longest time.Duration) {
	for i := range c.VRRP {
		longest = max(longest, c.VRRP[i].Linger)
	}
	return longest
}
