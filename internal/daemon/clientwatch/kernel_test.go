package clientwatch

import (
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/ipvsctl"
)

var (
	epoch   = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	vip     = netip.MustParseAddrPort("192.0.2.100:80")
	servers = []ipvsctl.DestKey{
		{Address: netip.MustParseAddr("192.0.2.11"), Port: 80},
		{Address: netip.MustParseAddr("192.0.2.12"), Port: 80},
	}
	alice  = netip.MustParseAddr("198.51.100.7")
	bob    = netip.MustParseAddr("198.51.100.8")
	self   = netip.MustParseAddr("192.0.2.2")
	remote = netip.MustParseAddr("198.51.100.9") // a client of another director, which synchronises its connections
)

// timeouts are those of the kernel.
var timeouts = map[string]time.Duration{
	"SYN_RECV":    time.Minute,
	"ESTABLISHED": 15 * time.Minute,
	"FIN_WAIT":    2 * time.Minute,
	"CLOSE":       10 * time.Second,
	"UDP":         5 * time.Minute,
}

// The sizes of packets, with their IPv4 header.
const (
	synSize        = 60 // of Linux, and of its SYN-ACK
	windowsSYNSize = 52
	appleSYNSize   = 64
	scannerSYNSize = 44
	ackSize        = 52 // also of other segments that have timestamps and no data
	resetSize      = 40
	requestSize    = 131
	responseSize   = 200
	datagramSize   = 70
	keepaliveSize  = 29
	icmpErrorSize  = 98
)

// tick is the resolution of the clock of a kernel.
const tick = 50 * time.Millisecond

// kernel imitates IPVS with one service, packet by packet. The tests TestVerdict… in package lab use the real one.
type kernel struct {
	Traffic
	now      time.Time
	random   *rand.Rand
	due      map[int64][]func() // by the time in Unix nanoseconds
	listener Listener
	dests    []ipvsctl.LiveDest
	stats    [2]ipvsctl.Stats // the counters of dests follow them every two seconds
	entries  map[netip.AddrPort]*entry
	port     uint16
	large    bool          // the sample has no entry of the service
	stall    time.Duration // after each second sample
	scene    int           // regular clients stop when it changes
	samples  int
	last     Service
	worst    level
}

// entry is a connection.
type entry struct {
	*kernel
	server int
	state  string
	until  time.Time
}

func newKernel(protocol ipvsctl.Protocol, forward ipvsctl.Forward, seed uint64) *kernel {
	k := &kernel{
		now:     epoch,
		random:  rand.New(rand.NewPCG(seed, 0)),
		due:     map[int64][]func(){},
		entries: map[netip.AddrPort]*entry{},
	}
	key := ipvsctl.ServiceKey{Protocol: protocol, Address: vip.Addr(), Port: vip.Port()}
	k.listener = Listener{Key: key, Protocol: protocol}
	for _, key := range servers {
		dest := ipvsctl.Dest{Key: key, Weight: 1, Forward: forward}
		k.dests = append(k.dests, ipvsctl.LiveDest{Dest: dest})
	}
	k.after(k.upTo(2*time.Second), k.estimate)
	k.after(0, k.watch)
	return k
}

// upTo returns a random duration below d.
func (k *kernel) upTo(d time.Duration) time.Duration {
	nanoseconds := k.random.Int64N(d.Nanoseconds())
	return time.Duration(nanoseconds)
}

// after calls a function at the first tick that is more than d away.
func (k *kernel) after(d time.Duration, do func()) {
	delay := d.Truncate(tick) + tick
	at := k.now.Add(delay).UnixNano()
	k.due[at] = append(k.due[at], do)
}

// afterExactly calls a function after d, which is a whole number of ticks.
func (k *kernel) afterExactly(d time.Duration, do func()) { k.after(d-tick, do) }

// every calls a function regularly until stop is called.
func (k *kernel) every(period time.Duration, do func()) {
	scene := k.scene
	var again func()
	again = func() {
		if k.scene == scene {
			do()
			k.afterExactly(period, again)
		}
	}
	phase := k.upTo(min(period, 2*time.Second))
	k.after(phase, again)
}

func (k *kernel) stop() { k.scene++ }

// run lets time pass, and returns the worst verdict in that time.
func (k *kernel) run(seconds int) level {
	k.worst = k.level()
	ticks := time.Duration(seconds) * time.Second / tick
	for range ticks {
		k.now = k.now.Add(tick)
		for _, do := range k.due[k.now.UnixNano()] {
			do()
		}
	}
	return k.worst
}

// level is the effect of the traffic on the verdict.
type level int

const (
	calm level = iota
	warning
	outage
)

var levelNames = map[level]string{calm: "no alarm", warning: "a warning", outage: "an outage"}

func (l level) String() string { return levelNames[l] }

func (k *kernel) level() level {
	switch {
	case k.last.Outage:
		return outage
	case k.last.Full || k.fails(0) || k.fails(1):
		return warning
	}
	return calm
}

// fails reports whether attempts fail at a server.
func (k *kernel) fails(server int) bool {
	key := k.dests[server].Key
	return k.last.Servers[key].Failed > 0
}

// estimate updates the visible counters every two seconds.
func (k *kernel) estimate() {
	for i := range k.dests {
		k.dests[i].Stats = k.stats[i]
	}
	k.afterExactly(2*time.Second, k.estimate)
}

// watch reads the kernel as a Watcher does.
func (k *kernel) watch() {
	maps.DeleteFunc(k.entries, func(_ netip.AddrPort, e *entry) bool {
		return !k.now.Before(e.until)
	})
	sample := &Sample{Began: k.now, Whole: !k.large, Own: []netip.Addr{self}}
	sample.Networks = []netip.Prefix{netip.MustParsePrefix("192.0.2.0/24")}
	for i := range k.dests {
		k.dests[i].ActiveConns = 0
		k.dests[i].InactiveConns = 0
	}
	for client, e := range k.entries {
		if e.state == "SYN_RECV" || e.state == "ESTABLISHED" {
			k.dests[e.server].ActiveConns++
		} else {
			k.dests[e.server].InactiveConns++
		}
		if !k.large {
			sample.Entries = append(sample.Entries, ipvsctl.Connection{
				Protocol: k.listener.Protocol,
				Client:   client,
				Virtual:  vip,
				Dest:     netip.AddrPortFrom(servers[e.server].Address, 80),
				State:    e.state,
				Expires:  e.until.Sub(k.now).Truncate(time.Second),
				Learned:  client.Addr() == remote,
			})
		}
	}
	listeners := []Listener{k.listener}
	table := ipvsctl.LiveTable{{Key: k.listener.Key, Dests: slices.Clone(k.dests)}}
	if k.NeedsSample(listeners, table) {
		k.samples++
	} else {
		sample = nil
	}
	var stall time.Duration
	if k.samples%2 == 1 {
		stall = k.stall
	}
	k.after(stall, func() {
		outcomes := k.Record(k.now, listeners, table, sample)
		k.last = outcomes[k.listener.Key]
		k.worst = max(k.worst, k.level())
		k.after(readEvery, k.watch)
	})
}

// open adds an entry, at a random server unless one is given.
func (k *kernel) open(client netip.Addr, server ...int) *entry {
	k.port++
	e := &entry{kernel: k, server: k.random.IntN(2)}
	if len(server) > 0 {
		e.server = server[0]
	}
	k.entries[netip.AddrPortFrom(client, k.port)] = e
	k.stats[e.server].Conns++
	return e
}

// in passes a packet of the client, which leads to a state.
func (e *entry) in(length uint64, state string) *entry {
	e.stats[e.server].InPackets++
	e.stats[e.server].InBytes += length
	e.state = state
	e.until = e.now.Add(timeouts[state])
	return e
}

// out passes a packet of the server, which only NAT shows.
func (e *entry) out(length uint64, state string) *entry {
	if e.dests[e.server].Forward == ipvsctl.NAT {
		e.stats[e.server].OutPackets++
		e.stats[e.server].OutBytes += length
		e.state = state
		e.until = e.now.Add(timeouts[state])
	}
	return e
}

// repeat calls a function after each of some numbers of seconds.
func (e *entry) repeat(do func(), seconds ...float64) *entry {
	for _, s := range seconds {
		delay := time.Duration(s * float64(time.Second))
		e.afterExactly(delay, do)
	}
	return e
}

func (e *entry) syn()    { e.in(synSize, "SYN_RECV") }
func (e *entry) synACK() { e.out(synSize, "SYN_RECV") }

func (e *entry) connect() *entry {
	return e.in(synSize, "SYN_RECV").out(synSize, "SYN_RECV").in(ackSize, "ESTABLISHED")
}

// talk is a request with its response on a connection that stays open.
func (e *entry) talk() {
	e.in(requestSize, "ESTABLISHED").out(responseSize, "ESTABLISHED").in(ackSize, "ESTABLISHED")
}

// request is a whole connection with one request.
func (e *entry) request() {
	e.connect()
	e.in(requestSize, "ESTABLISHED").out(responseSize, "ESTABLISHED").in(ackSize, "FIN_WAIT")
}

// giveUp is a client that gets no answer, and repeats its SYN only once.
func (e *entry) giveUp() {
	e.syn()
	e.repeat(e.syn, 1)
}

// wait is a client of any system that gets no answer, and keeps repeating its SYN.
func (e *entry) wait() {
	lengths := []uint64{windowsSYNSize, synSize, appleSYNSize}
	length := lengths[e.random.IntN(len(lengths))]
	syn := func() { e.in(length, "SYN_RECV") }
	syn()
	e.repeat(syn, 1, 3, 7, 15)
}

// scan sends a SYN and ignores the answer, which the server repeats.
func (e *entry) scan(length uint64) {
	e.in(length, "SYN_RECV")
	e.synACK()
	e.repeat(e.synACK, 1, 3, 7, 15, 31)
}

// ignore is a client whose own firewall drops the answers.
func (e *entry) ignore() {
	e.scan(synSize)
	e.repeat(e.syn, 1)
}

// check answers the server with a reset after a round trip, as HAProxy does. IPVS ignores that reset.
func (e *entry) check(seconds float64) {
	reset := func() { e.in(ackSize, "SYN_RECV") }
	e.syn()
	e.synACK()
	e.repeat(reset, seconds)
}

// refuse is a server without a listening socket.
func (e *entry) refuse() { e.in(synSize, "SYN_RECV").out(resetSize, "CLOSE") }

// stranger returns a new address.
func (k *kernel) stranger() netip.Addr {
	high, low := byte(k.port>>8), byte(k.port) // each connection has a new port
	return netip.AddrFrom4([4]byte{10, 0, high, low})
}
