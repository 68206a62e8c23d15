package evidence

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

// tick is the resolution of the clock of a kernel.
const tick = 50 * time.Millisecond

// kernel imitates IPVS with one service, packet by packet. The tests TestVerdict… in package lab use the real one.
type kernel struct {
	Traffic
	now      time.Time
	random   *rand.Rand
	due      map[int64][]func()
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
		k.dests = append(k.dests, ipvsctl.LiveDest{Dest: ipvsctl.Dest{Key: key, Weight: 1, Forward: forward}})
	}
	k.after(k.upTo(2*time.Second), k.estimate)
	k.after(0, k.watch)
	return k
}

func (k *kernel) upTo(d time.Duration) time.Duration { return time.Duration(k.random.Int64N(int64(d))) }

func (k *kernel) after(d time.Duration, do func()) {
	at := k.now.Add(d.Truncate(tick) + tick).UnixNano()
	k.due[at] = append(k.due[at], do)
}

// every calls a function regularly until stop is called.
func (k *kernel) every(period time.Duration, do func()) {
	scene := k.scene
	var again func()
	again = func() {
		if k.scene == scene {
			do()
			k.after(period-tick, again)
		}
	}
	k.after(k.upTo(min(period, 2*time.Second)), again)
}

func (k *kernel) stop() { k.scene++ }

// run lets time pass, and returns the worst verdict in that time.
func (k *kernel) run(seconds int) level {
	k.worst = k.level()
	for range time.Duration(seconds) * time.Second / tick {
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

func (l level) String() string { return [...]string{"no alarm", "a warning", "an outage"}[l] }

func (k *kernel) level() level {
	switch {
	case k.last.Outage:
		return outage
	case k.last.Full || k.failing() != [2]bool{}:
		return warning
	}
	return calm
}

// failing returns whether each server fails.
func (k *kernel) failing() [2]bool {
	return [2]bool{k.last.Servers[k.dests[0].Key].Failed > 0, k.last.Servers[k.dests[1].Key].Failed > 0}
}

func (k *kernel) estimate() {
	for i := range k.dests {
		k.dests[i].Stats = k.stats[i]
	}
	k.after(2*time.Second-tick, k.estimate)
}

// watch reads the kernel as a Watcher does.
func (k *kernel) watch() {
	maps.DeleteFunc(k.entries, func(_ netip.AddrPort, e *entry) bool { return !k.now.Before(e.until) })
	sample := &Sample{Began: k.now, Whole: !k.large, Own: []netip.Addr{self}}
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
	table := ipvsctl.LiveTable{{Service: ipvsctl.Service{Key: k.listener.Key}, Dests: slices.Clone(k.dests)}}
	if k.NeedsSample(listeners, table) {
		k.samples++
	} else {
		sample = nil
	}
	k.after(k.stall*time.Duration(k.samples%2), func() {
		k.last = k.Record(k.now, listeners, table, sample)[k.listener.Key]
		k.worst = max(k.worst, k.level())
		k.after(readEvery, k.watch)
	})
}

// open adds an entry, at a random server unless one is given.
func (k *kernel) open(client netip.Addr, server ...int) *entry {
	k.port++
	e := &entry{kernel: k, server: append(server, k.random.IntN(2))[0]}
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
		e.after(time.Duration(s*float64(time.Second))-tick, do)
	}
	return e
}

func (e *entry) syn()    { e.in(60, "SYN_RECV") }
func (e *entry) synACK() { e.out(60, "SYN_RECV") }

func (e *entry) connect() *entry {
	return e.in(60, "SYN_RECV").out(60, "SYN_RECV").in(52, "ESTABLISHED")
}

func (e *entry) talk() { e.in(131, "ESTABLISHED").out(200, "ESTABLISHED").in(52, "ESTABLISHED") }
func (e *entry) request() {
	e.connect().in(131, "ESTABLISHED").out(200, "ESTABLISHED").in(52, "FIN_WAIT")
}

// giveUp is a client that gets no answer, and repeats its SYN only once.
func (e *entry) giveUp() { e.in(60, "SYN_RECV").repeat(e.syn, 1) }

// wait is a client of any system that gets no answer, and keeps repeating its SYN.
func (e *entry) wait() {
	length := []uint64{52, 60, 64}[e.random.IntN(3)]
	e.in(length, "SYN_RECV").repeat(func() { e.in(length, "SYN_RECV") }, 1, 3, 7, 15)
}

// scan sends a SYN and ignores the answer, which the server repeats.
func (e *entry) scan(length uint64) {
	e.in(length, "SYN_RECV").out(60, "SYN_RECV").repeat(e.synACK, 1, 3, 7, 15, 31)
}

// ignore is a client whose own firewall drops the answers.
func (e *entry) ignore() {
	e.scan(60)
	e.repeat(e.syn, 1)
}

// check answers the server with a reset after a round trip, as HAProxy does. IPVS ignores that reset.
func (e *entry) check(seconds float64) {
	e.in(60, "SYN_RECV").out(60, "SYN_RECV").repeat(func() { e.in(52, "SYN_RECV") }, seconds)
}

// refuse is a server without a listening socket.
func (e *entry) refuse() { e.in(60, "SYN_RECV").out(40, "CLOSE") }

// stranger returns a new address.
func (k *kernel) stranger() netip.Addr {
	return netip.AddrFrom4([4]byte{10, 0, byte(k.port >> 8), byte(k.port)})
}
