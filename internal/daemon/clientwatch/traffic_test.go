package clientwatch

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/ipvsctl"
)

const (
	second = time.Second
	often  = second / 2
	seeds  = 4
)

var (
	direct     = []ipvsctl.Forward{ipvsctl.DR}
	translated = []ipvsctl.Forward{ipvsctl.NAT}
	both       = []ipvsctl.Forward{ipvsctl.DR, ipvsctl.NAT}
)

// play runs a scene with TCP in some modes, and with several phases between clients, counters and readings.
func play(t *testing.T, name string, modes []ipvsctl.Forward, scene func(*testing.T, *kernel)) {
	for _, forward := range modes {
		t.Run(name+" with "+forward.String(), func(t *testing.T) {
			for seed := range uint64(seeds) {
				k := newKernel(ipvsctl.TCP, forward, seed)
				k.run(3)
				scene(t, k)
				if t.Failed() {
					return
				}
			}
		})
	}
}

// These functions start clients that open connections regularly, until kernel.stop is called.

func requests(k *kernel) { k.every(often, func() { k.open(alice).request() }) }
func givingUp(k *kernel) { k.every(often, func() { k.open(alice).giveUp() }) }
func ignoring(k *kernel) { k.every(often, func() { k.open(bob).ignore() }) }
func checks(k *kernel)   { k.every(2*second, func() { k.open(alice).check(0.05) }) }
func refusals(k *kernel) { k.every(often, func() { k.open(alice).refuse() }) }

// openConnections keeps one connection to each server in use.
func openConnections(k *kernel) {
	for server := range servers {
		conn := k.open(alice, server).connect()
		k.every(second/5, conn.talk)
	}
}

// waitingStrangers starts a new client each second, which waits for an answer in vain.
func waitingStrangers(k *kernel) {
	k.every(second, func() {
		client := k.stranger()
		k.open(client).wait()
	})
}

// scanningStrangers starts regular scans, each from a new address.
func scanningStrangers(k *kernel, period time.Duration) {
	k.every(period, func() {
		scanner := k.stranger()
		k.open(scanner).scan(synSize)
	})
}

// passTestAtVIP lets the servers pass the test at the virtual address. There is no such test with NAT.
func passTestAtVIP(k *kernel) {
	forward := k.dests[0].Forward
	k.listener.Tested = forward == ipvsctl.DR
}

// runAndStop lets clients act for half a minute.
func runAndStop(k *kernel, clients ...func(*kernel)) {
	for _, begin := range clients {
		begin(k)
	}
	k.run(30)
	k.stop()
}

func TestOutageIsFoundWithin20Seconds(t *testing.T) {
	tests := map[string]struct {
		modes []ipvsctl.Forward
		begin func(*kernel)
	}{
		"from the start": {both, givingUp},
		"after good connections": {both, func(k *kernel) {
			runAndStop(k, requests, openConnections)
			givingUp(k)
		}},
		"after checks of a proxy": {both, func(k *kernel) {
			runAndStop(k, checks)
			k.every(3*second, func() { k.open(alice).giveUp() })
			givingUp(k)
		}},
		"of the only server in use": {both, func(k *kernel) {
			k.every(often, func() { k.open(alice, 0).giveUp() })
		}},
		"of various clients": {both, waitingStrangers},
		"beside our checks": {direct, func(k *kernel) {
			k.every(often, func() { k.open(self).request() })
			k.every(second, func() { k.open(alice).wait() })
		}},
		"beside a deaf client": {direct, func(k *kernel) {
			runAndStop(k, requests, ignoring)
			ignoring(k)
			givingUp(k)
		}},
		"while an open connection repeats its data": {both, func(k *kernel) {
			e := k.open(alice).connect()
			talking := func(k *kernel) { k.every(second/5, e.talk) }
			runAndStop(k, talking)
			retransmit := func() { e.in(requestSize, "ESTABLISHED") }
			e.repeat(retransmit, 0.2, 0.6, 1.4, 3, 6.2, 12.6, 25.4, 51, 102)
			givingUp(k)
			k.run(8) // the first repetitions look like requests
		}},
		"with a mark": {both, func(k *kernel) {
			k.listener.Key = ipvsctl.ServiceKey{FWMark: 7, Family: ipvsctl.FamilyOf(vip.Addr())}
			k.listener.Marked = []config.Range{{From: vip.Addr(), To: vip.Addr(), FromPort: 80, ToPort: 90}}
			k.dests[0].Key.Port = 0
			k.dests[1].Key.Port = 0
			givingUp(k)
		}},
		"in a large table": {both, func(k *kernel) {
			k.large = true
			runAndStop(k, requests)
			givingUp(k)
		}},
		"by refusals": {translated, func(k *kernel) {
			runAndStop(k, requests)
			refusals(k)
		}},
	}
	for name, c := range tests {
		play(t, name, c.modes, func(t *testing.T, k *kernel) {
			c.begin(k)
			k.run(19)
			for seconds := 20; seconds < 130; seconds++ {
				k.run(1)
				if !k.last.Outage {
					t.Fatalf("no outage after %d s: %+v", seconds, k.last)
				}
			}
			k.stop()
			requests(k)
			k.run(8)
			if k.level() != calm {
				t.Errorf("after the repair: %+v", k.last)
			}
		})
	}
}

func TestOrdinaryTrafficRaisesNoAlarm(t *testing.T) {
	flood := func(k *kernel) {
		scanningStrangers(k, second/5)
	}
	tests := map[string]func(*kernel){
		"checks of a proxy": checks,
		"checks and kept connections": func(k *kernel) {
			checks(k)
			openConnections(k)
		},
		"checks from far away": func(k *kernel) {
			k.every(often, func() { k.open(alice).check(0.4) })
		},
		"rare checks from far away": func(k *kernel) {
			k.every(7*second, func() { k.open(alice).check(0.4) })
		},
		"checks on a busy machine": func(k *kernel) {
			k.stall = 3 * second
			checks(k)
		},
		"a slow scan": func(k *kernel) {
			scanningStrangers(k, 4*second)
		},
		"a slow scan and kept connections": func(k *kernel) {
			openConnections(k)
			k.every(5*second, func() { k.open(bob).scan(synSize) })
		},
		"scans from one address": func(k *kernel) {
			k.every(second, func() { k.open(bob).scan(scannerSYNSize) })
		},
		"a monitor that ignores answers": func(k *kernel) {
			passTestAtVIP(k)
			k.every(2*second, func() { k.open(bob).scan(synSize) })
		},
		"a flood": flood,
		"a flood and a client that sticks to one server": func(k *kernel) {
			flood(k)
			k.every(5*second, func() { k.open(alice, 0).request() })
		},
		"a single attempt": func(k *kernel) {
			k.every(100*second, func() { k.open(alice).wait() })
		},
		"a deaf client": func(k *kernel) {
			ignoring(k)
			requests(k)
		},
		"a deaf client and a rare good one": func(k *kernel) {
			ignoring(k)
			k.run(4)
			k.every(40*second, func() { k.open(alice).request() })
		},
		"clients that reset": func(k *kernel) {
			ignoring(k)
			k.every(often, func() {
				conn := k.open(alice).connect()
				conn.in(resetSize, "CLOSE")
			})
		},
		"a restart of the servers": func(k *kernel) {
			for range 5 {
				k.open(k.stranger()).refuse()
			}
		},
		"clients of another director": func(k *kernel) {
			k.every(second, func() { k.open(remote).wait() })
		},
		"a flood in a large table": func(k *kernel) {
			k.large = true
			flood(k)
		},
		"checks in a large table": func(k *kernel) {
			k.large = true
			checks(k)
		},
		"a deaf client in a large table": func(k *kernel) {
			k.large = true
			ignoring(k)
			requests(k)
		},
	}
	for name, begin := range tests {
		play(t, name, both, func(t *testing.T, k *kernel) {
			begin(k)
			if got := k.run(130); got != calm {
				t.Errorf("there was %v", got)
			}
		})
	}
}

func TestTwoReadingsAreAWarning(t *testing.T) {
	tests := map[string]struct {
		modes []ipvsctl.Forward
		begin func(*kernel)
		want  Symptom
	}{
		"a connection in use": {
			modes: both,
			begin: func(k *kernel) {
				openConnections(k)
				k.run(4)
				givingUp(k)
			},
			want: OnlyNew,
		},
		"a connection in rare use": {
			modes: both,
			begin: func(k *kernel) {
				conn := k.open(alice).connect()
				k.every(20*second, conn.talk)
				k.run(50)
				givingUp(k)
			},
			want: OnlyNew,
		},
		"a connection to a drained server": {
			modes: both,
			begin: func(k *kernel) {
				k.dests[0].Weight = 0
				conn := k.open(alice, 0).connect()
				k.every(second, conn.talk)
				k.every(often, func() { k.open(alice, 1).giveUp() })
			},
			want: OnlyNew,
		},
		"refusals beside a connection in use": {
			modes: translated,
			begin: func(k *kernel) {
				k.dests[0].Weight = 0
				conn := k.open(alice, 0).connect()
				k.every(second, conn.talk)
				k.every(often, func() { k.open(alice, 1).refuse() })
			},
			want: Refused,
		},
		"a deaf client with a server of its own": {
			modes: direct,
			begin: func(k *kernel) {
				k.large = true
				k.every(often, func() {
					k.open(alice, 0).request()
					k.open(bob, 1).ignore()
				})
			},
			want: Unanswered,
		},
		"answers that pass": {
			modes: translated,
			begin: ignoring,
			want:  Undelivered,
		},
		"refusals that bypass us": {
			modes: direct,
			begin: refusals,
			want:  Abandoned,
		},
	}
	for name, c := range tests {
		play(t, name, c.modes, func(t *testing.T, k *kernel) {
			c.begin(k)
			got := k.run(130)
			secondServer := k.last.Servers[servers[1]]
			if got != warning || secondServer.Symptom != c.want {
				t.Errorf("there was %v: %+v, want a warning with symptom %v", got, k.last, c.want)
			}
		})
	}
}

func TestOneFailingServerIsAWarning(t *testing.T) {
	play(t, "no route", both, func(t *testing.T, k *kernel) {
		k.every(second, func() {
			k.open(alice, 0).request()
			k.open(alice, 1).giveUp()
		})
		got := k.run(20)
		if got != warning {
			t.Errorf("there was %v: %+v", got, k.last)
		}
		if k.fails(0) || !k.fails(1) {
			t.Errorf("%+v, want only the second server to fail", k.last)
		}
		if k.last.Failed > 0 {
			t.Errorf("the whole listener fails: %+v", k.last)
		}
	})
}

func TestResetsQuestionEarlierEvidence(t *testing.T) {
	scene := func(clients func(*kernel)) func(*testing.T, *kernel) {
		return func(t *testing.T, k *kernel) {
			passTestAtVIP(k)
			runAndStop(k, requests)
			clients(k)
			got := k.run(20)
			if got != calm || k.last.Completed.After(k.last.Questioned) {
				t.Errorf("there was %v: %+v", got, k.last)
			}
			requests(k)
			k.run(6)
			if !k.last.Completed.After(k.last.Questioned) {
				t.Errorf("after good connections: %+v", k.last)
			}
		}
	}
	lateResets := func(k *kernel) {
		k.every(second, func() {
			conn := k.open(alice).connect()
			conn.out(resetSize, "CLOSE")
		})
	}
	play(t, "refusals", direct, scene(refusals))
	play(t, "resets after the handshake", translated, scene(lateResets))
}

func TestFullServers(t *testing.T) {
	k := newKernel(ipvsctl.TCP, ipvsctl.NAT, 0 /* seed */)
	expect := func(when string, seconds int, want level) {
		t.Helper()
		k.run(seconds)
		if k.level() != want {
			t.Fatalf("%s: got %v, want %v: %+v", when, k.level(), want, k.last)
		}
	}
	k.dests[0].Upper = 8
	k.dests[1].Upper = 1
	for range 8 {
		k.open(alice, 0).request()
		expect("while one server has room", 10, calm)
	}
	open := k.open(alice, 1).connect()
	expect("with an open connection", 12, warning)
	open.in(ackSize, "FIN_WAIT")
	expect("with only closed connections", 12, outage)
	expect("between the limits", 31, outage)
	expect("below the lower limit", 10, calm)
}

// The numbers of connections show the last clients up to two seconds before the counters of packets do.
func TestFullServersAreNoOutageWhileClientsGetAnswers(t *testing.T) {
	for pause := 10; pause < 20; pause++ {
		k := newKernel(ipvsctl.TCP, ipvsctl.NAT, 0 /* seed */)
		k.dests[0].Upper = 1
		k.dests[1].Upper = 1
		k.run(pause)
		k.open(alice, 0).request()
		k.open(alice, 1).request()
		if got := k.run(4); got != warning {
			t.Errorf("after a pause of %d s: got %v, want %v", pause, got, warning)
		}
	}
}

func TestOnlyNewCompleteConnectionsAreEvidence(t *testing.T) {
	k := newKernel(ipvsctl.TCP, ipvsctl.DR, 0 /* seed */)
	k.open(alice, 0).connect()
	for range 4 {
		k.open(alice).wait()
	}
	k.every(second, func() { k.open(remote).request() })
	got := k.run(20)
	if got != calm || !k.last.Completed.IsZero() {
		t.Errorf("connections of unknown age, or of another director: %v, %+v", got, k.last)
	}
	k.stop()
	k.open(alice, 1).request()
	at := k.now
	k.run(100)
	if first := k.last.Servers[servers[0]]; !first.Completed.IsZero() {
		t.Errorf("%+v, want no connection to the first server", k.last)
	}
	deviation := k.last.Completed.Sub(at).Abs()
	if deviation > 2*readEvery {
		t.Errorf("%+v, want a connection to the second server at %v", k.last, at)
	}
	before := k.samples
	k.run(100)
	if k.samples != before {
		t.Errorf("%d samples without traffic", k.samples-before)
	}
}

func TestAlarmEnds(t *testing.T) {
	tests := map[string]struct {
		after   func(*kernel)
		seconds int
	}{
		"the clients give up": {
			after:   func(*kernel) {},
			seconds: 64,
		},
		"the scheduler avoids one server": {
			after: func(k *kernel) {
				k.every(second, func() { k.open(alice, 0).request() })
			},
			seconds: 18,
		},
		"the servers leave the pool": {
			after: func(k *kernel) {
				k.dests[0].Weight = 0
				k.dests[1].Weight = 0
			},
			seconds: 4,
		},
	}
	for name, c := range tests {
		play(t, name, direct, func(t *testing.T, k *kernel) {
			runAndStop(k, givingUp)
			if !slices.Equal(k.last.Suspects, []netip.Addr{servers[0].Address, servers[1].Address}) {
				t.Fatalf("no alarm for both servers: %+v", k.last)
			}
			c.after(k)
			k.run(c.seconds)
			if k.level() != calm {
				t.Errorf("the alarm stays: %+v", k.last)
			}
		})
	}
}

func TestSampleThatEndsEarlyKeepsTheAlarm(t *testing.T) {
	k := newKernel(ipvsctl.TCP, ipvsctl.DR, 0 /* seed */)
	runAndStop(k, waitingStrangers)
	k.large = true
	k.run(4)
	if !k.last.Outage {
		t.Error("the alarm has ended")
	}
	k.run(80)
	if k.level() != calm {
		t.Error("the alarm does not end")
	}
}

func TestDatagramsWarnOnlyIfAnswersAreDue(t *testing.T) {
	answered := func(k *kernel) {
		k.every(second, func() {
			k.open(alice).in(datagramSize, "UDP").out(datagramSize, "UDP")
		})
	}
	lost := func(k *kernel) {
		k.every(often, func() { k.open(alice).in(datagramSize, "UDP") })
	}
	fromOnePort := func(period time.Duration) func(*kernel) {
		return func(k *kernel) {
			k.listener.Replies = true
			e := k.open(alice).in(datagramSize, "UDP").out(datagramSize, "UDP")
			k.every(period, func() { e.in(keepaliveSize, "UDP") })
		}
	}
	tests := map[string]struct {
		forward ipvsctl.Forward
		begin   func(*kernel)
		want    level
	}{
		"syslog": {
			forward: ipvsctl.NAT,
			begin:   lost,
			want:    calm,
		},
		"syslog after an ICMP error": {
			forward: ipvsctl.NAT,
			begin: func(k *kernel) {
				k.open(alice).in(datagramSize, "UDP").out(icmpErrorSize, "UDP")
				lost(k)
			},
			want: calm,
		},
		"keepalives": {
			forward: ipvsctl.NAT,
			begin:   fromOnePort(3 * second),
			want:    calm,
		},
		"stray datagrams": {
			forward: ipvsctl.NAT,
			begin: func(k *kernel) {
				runAndStop(k, answered)
				k.every(40*second, func() {
					k.open(bob).in(datagramSize, "UDP")
					k.open(bob).in(datagramSize, "UDP")
					k.open(bob).in(datagramSize, "UDP")
				})
			},
			want: calm,
		},
		"answers that bypass us": {
			forward: ipvsctl.DR,
			begin: func(k *kernel) {
				k.listener.Replies = true
				lost(k)
			},
			want: calm,
		},
		"answers to checks": {
			forward: ipvsctl.NAT,
			begin: func(k *kernel) {
				k.listener.Replies = true
				lost(k)
			},
			want: warning,
		},
		"answers before": {
			forward: ipvsctl.NAT,
			begin: func(k *kernel) {
				runAndStop(k, answered)
				lost(k)
			},
			want: warning,
		},
		"requests from one port": {
			forward: ipvsctl.NAT,
			begin:   fromOnePort(often),
			want:    warning,
		},
		"after a reset of the counters": {
			forward: ipvsctl.NAT,
			begin: func(k *kernel) {
				runAndStop(k, answered)
				k.stats = [2]ipvsctl.Stats{}
				lost(k)
			},
			want: warning,
		},
	}
	for name, c := range tests {
		k := newKernel(ipvsctl.UDP, c.forward, 0 /* seed */)
		c.begin(k)
		soon := k.run(20)
		later := k.run(300)
		if soon != c.want || later != c.want {
			t.Errorf("%s: there was %v and later %v, want %v: %+v", name, soon, later, c.want, k.last)
		}
	}
}
