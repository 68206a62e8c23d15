package evidence

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

var (
	epoch   = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	vip     = netip.MustParseAddrPort("192.0.2.100:80")
	servers = []ipvsctl.DestKey{{Address: netip.MustParseAddr("192.0.2.11"), Port: 80}, {Address: netip.MustParseAddr("192.0.2.12"), Port: 80}}
	alice   = netip.MustParseAddr("198.51.100.7")
	bob     = netip.MustParseAddr("198.51.100.8")
	self    = netip.MustParseAddr("192.0.2.2")
	remote  = netip.MustParseAddr("198.51.100.9") // a client of another director, which synchronises its connections
)

// kernel imitates IPVS with one service. TestVerdictAgreesWithClients in package lab uses the real one.
type kernel struct {
	Traffic
	now      time.Time
	listener Listener
	dests    []ipvsctl.LiveDest
	entries  map[netip.AddrPort]entry // by client
	port     uint16
	large    bool // the sample has no entry of the service
	samples  int
	last     Service
}

type entry struct {
	server int
	state  string
	until  time.Time
}

func newKernel(protocol ipvsctl.Protocol, forward ipvsctl.Forward) *kernel {
	k := &kernel{now: epoch, entries: map[netip.AddrPort]entry{}}
	k.listener = Listener{Key: ipvsctl.ServiceKey{Protocol: protocol, Address: vip.Addr(), Port: vip.Port()}, Protocol: protocol}
	for _, key := range servers {
		k.dests = append(k.dests, ipvsctl.LiveDest{Dest: ipvsctl.Dest{Key: key, Weight: 1, Forward: forward}})
	}
	return k
}

// connect adds a connection, whose client has sent packets of these lengths.
func (k *kernel) connect(client netip.Addr, server int, state string, lengths ...uint64) {
	k.port++
	k.entries[netip.AddrPortFrom(client, k.port)] = entry{server, state, k.now.Add(time.Minute)}
	stats := &k.dests[server].Stats
	stats.Conns++
	for _, length := range lengths {
		stats.InPackets, stats.InBytes = stats.InPackets+1, stats.InBytes+length
	}
}

func (k *kernel) succeed(client netip.Addr, at ...int) {
	for _, server := range at {
		k.connect(client, server, "FIN_WAIT", 60, 52, 131, 52)
	}
}

func (k *kernel) fail(client netip.Addr, at ...int) {
	for _, server := range at {
		k.connect(client, server, "SYN_RECV", 60, 60)
	}
}

// run lets clients act once a second, and reads the kernel as a Watcher does. It returns whether a reading had an alarm.
func (k *kernel) run(seconds int, clients func()) (alarm bool) {
	for range seconds {
		if k.now.Sub(epoch)%readEvery == 0 {
			k.read()
			alarm = alarm || k.failing() != [3]bool{}
		}
		clients()
		k.now = k.now.Add(time.Second)
	}
	return alarm
}

func (k *kernel) read() {
	maps.DeleteFunc(k.entries, func(_ netip.AddrPort, e entry) bool { return !k.now.Before(e.until) })
	sample := &Sample{Whole: !k.large, Own: []netip.Addr{self}}
	for i := range k.dests {
		k.dests[i].ActiveConns, k.dests[i].InactiveConns = 0, 0
	}
	for _, client := range slices.SortedFunc(maps.Keys(k.entries), netip.AddrPort.Compare) {
		e := k.entries[client]
		if e.state == "FIN_WAIT" {
			k.dests[e.server].InactiveConns++
		} else {
			k.dests[e.server].ActiveConns++
		}
		if !k.large {
			sample.Entries = append(sample.Entries, ipvsctl.Connection{
				Protocol: k.listener.Protocol, Client: client, Virtual: vip, Dest: netip.AddrPortFrom(servers[e.server].Address, 80), State: e.state, Expires: e.until.Sub(k.now),
				Learned: client.Addr() == remote,
			})
		}
	}
	listeners, table := []Listener{k.listener}, ipvsctl.LiveTable{{Service: ipvsctl.Service{Key: k.listener.Key}, Dests: k.dests}}
	if k.samples++; !k.NeedsSample(listeners, table) {
		k.samples, sample = k.samples-1, nil
	}
	k.last = k.Record(k.now, listeners, table, sample)[k.listener.Key]
}

// failing returns whether the service and each of its servers fail.
func (k *kernel) failing() [3]bool {
	return [3]bool{k.last.Failed > 0, k.last.Servers[k.dests[0].Key].Failed > 0, k.last.Servers[k.dests[1].Key].Failed > 0}
}

func idle() {}

func TestFailureIsFoundWithin15Seconds(t *testing.T) {
	all, second := [3]bool{true, true, true}, [3]bool{false, false, true}
	for name, c := range map[string]struct {
		prepare func(*kernel)
		clients func(*kernel)
		want    [3]bool
	}{
		"from the start": {nil, func(k *kernel) { k.fail(alice, 0, 1) }, all},
		"after good connections": {
			func(k *kernel) {
				k.run(30, func() { k.succeed(alice, 0, 1); k.connect(bob, 0, "ESTABLISHED", 60, 52) })
			},
			func(k *kernel) { k.fail(alice, 0, 1) }, all,
		},
		"of one server":        {nil, func(k *kernel) { k.succeed(alice, 0); k.fail(alice, 1) }, second},
		"of the only one used": {nil, func(k *kernel) { k.fail(alice, 0) }, [3]bool{true, true, false}},
		"beside our checks":    {nil, func(k *kernel) { k.succeed(self, 0, 1); k.fail(alice, 0, 1) }, all},
		"beside a deaf client": {
			func(k *kernel) { k.run(30, func() { k.succeed(alice, 0, 1); k.fail(bob, 0, 1) }) },
			func(k *kernel) { k.fail(alice, 0, 1); k.fail(bob, 0, 1) }, all,
		},
		"of clients that each repeat one SYN": {nil, func(k *kernel) {
			for client, e := range k.entries {
				k.entries[client] = entry{e.server, e.state, k.now.Add(time.Minute)}
			}
			k.fail(netip.AddrFrom4([4]byte{203, 0, 113, byte(k.port)}), int(k.port%2))
		}, all},
		"with a mark": {func(k *kernel) {
			k.listener.Key = ipvsctl.ServiceKey{FWMark: 7, Family: ipvsctl.FamilyOf(vip.Addr())}
			k.listener.Marked = []config.Range{{From: vip.Addr(), To: vip.Addr(), FromPort: 80, ToPort: 90}}
			k.dests[0].Key.Port, k.dests[1].Key.Port = 0, 0
		}, func(k *kernel) { k.fail(alice, 0, 1) }, all},
		"in a large table": {
			func(k *kernel) { k.large = true; k.run(30, func() { k.succeed(alice, 0, 1) }) },
			func(k *kernel) { k.fail(alice, 0, 1) }, all,
		},
	} {
		k := newKernel(ipvsctl.TCP, ipvsctl.DR)
		if c.prepare != nil {
			c.prepare(k)
		}
		if k.run(15, func() { c.clients(k) }); k.failing() != c.want {
			t.Errorf("%s: service and servers fail: %v, want %v", name, k.failing(), c.want)
		}
		if k.run(200, func() { c.clients(k) }); k.failing() != c.want {
			t.Errorf("%s: after some minutes: %v, want %v", name, k.failing(), c.want)
		}
		if k.run(4, func() { k.succeed(alice, 0, 1) }); k.failing() != [3]bool{} {
			t.Errorf("%s: after the repair: %v", name, k.failing())
		}
	}
}

func TestHalfOpenConnectionsRaiseNoFalseAlarm(t *testing.T) {
	forged := func(k *kernel) {
		for i := range 20 {
			k.connect(netip.AddrFrom4([4]byte{10, 0, byte(k.port >> 8), byte(k.port)}), i%2, "SYN_RECV", 60)
		}
	}
	for name, clients := range map[string]func(*kernel){
		"a flood and no client": forged,
		"a single attempt":      func(k *kernel) { k.every(100, func() { k.fail(alice, 0) }) },
		"a deaf client":         func(k *kernel) { k.fail(bob, 0, 1, 0, 1); k.succeed(alice, 0, 1) },
		"a deaf client and a rare good one": func(k *kernel) {
			k.fail(bob, 0, 1)
			k.every(40, func() { k.succeed(alice, 0) })
		},
		"clients that reset":                  func(k *kernel) { k.fail(bob, 0, 1); k.connect(alice, 0, "CLOSE", 60, 52, 40) },
		"a flood in a large table":            func(k *kernel) { k.large = true; forged(k) },
		"a deaf client in a large table":      func(k *kernel) { k.large = true; k.fail(bob, 0, 1, 0, 1); k.succeed(alice, 0, 1) },
		"silent connections in a large table": func(k *kernel) { k.large = true; k.connect(alice, 0, "ESTABLISHED", 60, 52, 52) },
	} {
		k := newKernel(ipvsctl.TCP, ipvsctl.DR)
		if k.run(200, func() { clients(k) }) {
			t.Errorf("%s: there was an alarm", name)
		}
	}
}

// every calls a function in the fourth second, and then after each period.
func (k *kernel) every(seconds int, do func()) {
	if int(k.now.Sub(epoch).Seconds())%seconds == 3 {
		do()
	}
}

func TestOnlyNewCompleteConnectionsAreEvidence(t *testing.T) {
	k := newKernel(ipvsctl.TCP, ipvsctl.DR)
	k.connect(alice, 0, "ESTABLISHED", 60, 52)
	k.fail(alice, 0, 1, 0, 1)
	if alarm := k.run(20, idle); alarm || !k.last.Completed.IsZero() {
		t.Errorf("connections of unknown age: alarm %v, %+v", alarm, k.last)
	}
	k.succeed(alice, 1)
	at := k.now
	if k.run(100, idle); !k.last.Completed.Equal(at) || !k.last.Servers[servers[0]].Completed.IsZero() {
		t.Errorf("%+v, want a connection to the second server at %v", k.last, at)
	}
	before := k.samples
	if k.run(100, idle); k.samples != before {
		t.Errorf("%d samples without traffic", k.samples-before)
	}
}

func TestSynchronisedConnectionsAreNoEvidence(t *testing.T) {
	k := newKernel(ipvsctl.TCP, ipvsctl.DR)
	k.run(16, func() { k.succeed(remote, 0, 1) })
	if !k.last.Completed.IsZero() {
		t.Errorf("a connection of another director counts as completed: %+v", k.last)
	}
	alarm := k.run(16, func() { k.fail(remote, 0, 1) })
	if alarm {
		t.Errorf("the attempts at another director count as failed: %+v", k.last)
	}
}

func TestAlarmEnds(t *testing.T) {
	for name, c := range map[string]struct {
		after   func(*kernel)
		seconds int
	}{
		"the clients give up":             {func(*kernel) {}, 62},
		"the scheduler avoids one server": {func(k *kernel) { k.succeed(alice, 0) }, 16},
		"the servers leave the pool":      {func(k *kernel) { k.dests[0].Weight, k.dests[1].Weight = 0, 0 }, 4},
	} {
		k := newKernel(ipvsctl.TCP, ipvsctl.DR)
		if !k.run(16, func() { k.fail(alice, 0, 1) }) || !slices.Equal(k.last.Suspects, []netip.Addr{servers[0].Address, servers[1].Address}) {
			t.Fatalf("no alarm for both servers: %+v", k.last)
		}
		if k.run(c.seconds, func() { c.after(k) }); k.failing() != [3]bool{} {
			t.Errorf("%s: service and servers fail: %v", name, k.failing())
		}
	}
}

func TestDatagramsFailOnlyIfAnswersAreDue(t *testing.T) {
	for name, c := range map[string]struct {
		forward  ipvsctl.Forward
		checked  bool // a check gets answers
		answered int  // for so many seconds
		want     bool
	}{
		"syslog":                     {forward: ipvsctl.NAT},
		"syslog after an ICMP error": {forward: ipvsctl.NAT, answered: 2},
		"answers to checks":          {forward: ipvsctl.NAT, checked: true, want: true},
		"answers before":             {forward: ipvsctl.NAT, answered: 20, want: true},
		"answers that bypass us":     {forward: ipvsctl.DR, checked: true},
	} {
		k := newKernel(ipvsctl.UDP, c.forward)
		k.listener.Replies = c.checked
		alarm := k.run(c.answered, func() { k.connect(alice, 0, "UDP", 70); k.dests[0].Stats.OutPackets++ })
		if k.run(15, func() { k.connect(alice, 0, "UDP", 70) }); alarm || k.failing()[0] != c.want || k.last.Completed.IsZero() != (c.answered == 0) {
			t.Errorf("%s: %+v, want a failure: %v", name, k.last, c.want)
		}
	}
}

func TestResetOfTheCountersHidesNoFailure(t *testing.T) {
	k := newKernel(ipvsctl.UDP, ipvsctl.NAT)
	k.run(100, func() {
		k.connect(alice, 0, "UDP", 70)
		k.dests[0].Stats.OutPackets++
	})
	k.dests[0].Stats = ipvsctl.Stats{}
	k.run(15, func() { k.connect(alice, 0, "UDP", 70) })
	if !slices.Equal(k.last.Suspects, []netip.Addr{servers[0].Address}) {
		t.Errorf("%+v, want a failure of the first server", k.last)
	}
}

func TestSampleThatEndsEarlyKeepsTheAlarm(t *testing.T) {
	k := newKernel(ipvsctl.TCP, ipvsctl.DR)
	k.run(16, func() { k.fail(alice, 0, 1) })
	k.large = true
	if k.run(4, idle); k.last.Failed == 0 {
		t.Error("the alarm has ended")
	}
	if k.run(62, idle); k.last.Failed != 0 {
		t.Error("the alarm does not end")
	}
}
