package clientwatch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// queueShare limits the load on a busy proxy, whose queue is rarely empty: unless a connection has had a long wait, we
// wait this many times as long as it took to list the connections before we do so again.
const queueShare = 10

// longWait is how long a client has to wait to be accepted before its server counts as overloaded.
const longWait = time.Second

// queueWatch notices a server on this host that has stopped accepting its clients' connections. A port check can't,
// because the kernel completes the handshake. The zero value is ready to use.
//
// A server that's slow still moves its accept queue. One that doesn't is an outage for new clients, whether it hangs or
// has reached its connection limit.
type queueWatch struct {
	queues   map[tcpconn.Listener]queue // those that weren't empty in the last inspection
	nextRead time.Time                  // the earliest time to list the connections again
	// overloaded lists the ports whose servers keep clients waiting, unless that counts as an outage.
	overloaded []uint16
	hung       map[string][]string // see doctor.Ports.Hung; by block name
}

// queue is what an inspection found out about a listener's accept queue.
type queue struct {
	oldest tcpconn.Connection
	length int
	slow   bool // its head has had a long wait
	// blocks names the blocks whose clients have been seen waiting, and hangs is true if the queue hasn't moved since the
	// inspection before. Both last until it does, because the clients that prove them may give up.
	blocks []string
	hangs  bool
}

// examine returns an entry for each block and port whose clients had to wait to be accepted in this inspection and the
// last. It's Closed for an outage, and otherwise Doubtful. It ignores errors, because
// without tcp_diag the trackers are all the evidence there is.
func (w *queueWatch) examine(ctx context.Context, now time.Time, c *config.Config) []doctor.ClientPort {
	w.overloaded, w.hung = nil, nil
	if now.Before(w.nextRead) {
		return nil
	}
	queues, _ := tcpconn.ReadQueues(ctx)
	if !slices.ContainsFunc(slices.Collect(maps.Values(queues)), func(length int) bool { return length > 0 }) {
		w.queues = nil
		return nil
	}
	began := time.Now()
	loads, _ := queues.ReadLoads(ctx)
	if !slices.ContainsFunc(slices.Collect(maps.Values(loads)), hasLongWait) {
		w.nextRead = now.Add(queueShare * time.Since(began))
	}
	serves := sync.OnceValue(func() bool { return tcpconn.Serves(ctx, c.VIPs()) })
	return w.judge(c, queueReading{queues: queues, loads: loads, serves: serves})
}

// overload returns an error with a remedy if the last call of examine found a server that can't keep up.
func (w *queueWatch) overload() error {
	if len(w.overloaded) == 0 {
		return nil
	}
	ports := slicesx.Map(w.overloaded, func(port uint16) string { return doctor.PortName(port, "tcp") })
	return fmt.Errorf("new clients have to wait for the server on %s%s", phrase.Few(ports),
		phrase.Remedy("check whether it has reached a connection limit, such as HAProxy's maxconn"))
}

func hasLongWait(l *tcpconn.Load) bool { return l.Waited >= longWait }

// queueReading is one reading of this host's listeners and their connections.
type queueReading struct {
	queues tcpconn.Queues
	loads  map[tcpconn.Listener]*tcpconn.Load
	serves func() bool // see tcpconn.Serves; only called if a queue is stuck
}

// judge compares a reading with the queues of the last inspection, remembers it, and returns what examine does.
func (w *queueWatch) judge(c *config.Config, r queueReading) (all []doctor.ClientPort) {
	before := w.queues
	w.queues = make(map[tcpconn.Listener]queue)
	w.hung = make(map[string][]string)
	var waiting []tcpconn.Listener
	for l, load := range r.loads {
		if len(load.Waiting) == 0 {
			continue
		}
		q := queue{oldest: load.Oldest, length: r.queues[l], slow: hasLongWait(load)}
		q.blocks = waitingBlocks(c, l.Port, load)
		old := before[l]
		q.hangs = (load.Queued[old.oldest] || old.hangs) && old.length <= q.length
		if q.hangs {
			q.blocks = slicesx.Include(q.blocks, old.blocks...)
		}
		if len(q.blocks) > 0 && (q.hangs || (old.slow && q.slow)) {
			waiting = append(waiting, l)
		}
		w.queues[l] = q
	}

	// Clients that were reset aren't listed anymore, but stay in the queue until the server accepts them.
	for l, old := range before {
		if _, listed := w.queues[l]; !listed && old.hangs && r.queues[l] >= old.length {
			w.queues[l] = old
			waiting = append(waiting, l)
		}
	}
	slices.SortFunc(waiting, func(a, b tcpconn.Listener) int {
		return cmp.Or(cmp.Compare(a.Port, b.Port), a.Addr.Compare(b.Addr))
	})
	for _, l := range waiting {
		q := w.queues[l]
		// A move would cut the connections of a server that's only full. If that's declared as a proxy, its tracker decides.
		serves := q.hangs && r.serves()
		for _, block := range q.blocks {
			v, _ := slicesx.Find(c.Blocks(), func(v config.VRRP) bool { return v.Name == block })
			tracked := doctor.TrackedPorts(c, v)
			isTracked := slices.Contains(tracked, l.Port)
			isOutage := q.hangs && (isTracked || !serves)
			all = append(all, describeQueue(block, l.Port, isOutage))
			if !isOutage {
				w.overloaded = slicesx.Include(w.overloaded, l.Port)
			} else if !serves && (isTracked || len(tracked) == 0) { // otherwise it may be another program's port
				w.hung[block] = slicesx.Include(w.hung[block], doctor.PortName(l.Port, "tcp"))
			}
		}
	}
	return all
}

// waitingBlocks returns the names of the blocks that have clients in the accept queue of a port. It leaves out blocks
// with services, whose clients are meant to reach the real servers. On a tracked port, any connection counts, even
// the tracker's own, so that a backup's hang shows too.
func waitingBlocks(c *config.Config, port uint16, load *tcpconn.Load) (names []string) {
	for _, v := range c.Blocks() {
		isClient := slices.ContainsFunc(v.VIPs(), func(vip netip.Addr) bool { return load.Waiting[vip] })
		hasClients := isClient && !doctor.HasServices(c, v) && !doctor.IsAdministrative(c, port)
		if hasClients || slices.Contains(doctor.TrackedPorts(c, v), port) {
			names = append(names, v.Name)
		}
	}
	return names
}

// describeQueue returns the entry for a port whose clients have to wait.
func describeQueue(block string, port uint16, hangs bool) doctor.ClientPort {
	if !hangs {
		const doubt = "whether new clients get answers: the server on port %d keeps them waiting, " +
			"perhaps because it's at its connection limit"
		return doctor.ClientPort{Router: block, State: doctor.Doubtful, What: fmt.Sprintf(doubt, port)}
	}
	return doctor.ClientPort{
		Router: block,
		State:  doctor.Closed,
		What:   fmt.Sprintf("the server on port %d has stopped accepting connections", port),
		Remedy: fmt.Sprintf("check whether the server on port %d has reached a connection limit, and restart it if it hangs", port),
	}
}
