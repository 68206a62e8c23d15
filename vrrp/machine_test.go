package vrrp

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// Skew_Time and Active_Down_Interval (RFC 9568, 6.1) at an interval of one second, for the priority in the name.
const (
	skew150 = 414_062_500 * time.Nanosecond
	skew200 = 218_750 * time.Microsecond

	masterDown100 = 3_609_375 * time.Microsecond
	masterDown150 = 3*time.Second + skew150
	masterDown200 = 3*time.Second + skew200
	masterDown254 = 3_007_812_500 * time.Nanosecond
	masterDown255 = 3_003_906_250 * time.Nanosecond
)

// bench drives one Machine by hand. Time passes only when a method says so.
type bench struct {
	*testing.T
	m     *Machine
	start time.Time
	now   time.Time
}

// config returns the configuration of beta, 198.51.100.2.
func config(priority uint8) RouterConfig {
	return RouterConfig{
		Name:      "edge",
		Interface: "eth0",
		VRID:      51,
		Priority:  priority,
		Interval:  time.Second,
		Preempt:   true,
		Addresses: []netip.Addr{vip},
	}
}

func newBench(t *testing.T, cfg RouterConfig) *bench {
	t.Helper()
	now := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	return &bench{T: t, m: NewMachine(cfg, beta, now), start: now, now: now}
}

// startedBench returns a bench after Startup.
func startedBench(t *testing.T, cfg RouterConfig) *bench {
	t.Helper()
	b := newBench(t, cfg)
	b.m.Step(b.now, Event{Kind: EventStart, Reason: ReasonStart})
	return b
}

// masterBench returns a bench that has just become master without a previous one.
func masterBench(t *testing.T, cfg RouterConfig) *bench {
	t.Helper()
	b := startedBench(t, cfg)
	if cfg.Priority != OwnerPriority {
		b.sleep(MasterDownInterval(cfg.Priority, cfg.Interval))
	}
	b.wantState(Master)
	b.sleep(10 * time.Millisecond) // the shortest time between two adverts of a master, which may now answer at once
	return b
}

// trace describes the actions of a Machine: "send PRIORITY", with the interval unless it is one second, and
// "FROM to TO: REASON".
type trace []string

func (b *bench) describe(actions []Action) trace {
	b.Helper()
	var lines trace
	for _, a := range actions {
		switch a.Kind {
		case ActionSend:
			var p Packet
			sent := &Datagram{Source: b.m.source, Destination: Group, TTL: 255, Payload: a.Message}
			if reason := p.Parse(sent); reason != Accepted {
				b.Fatalf("sent a packet that is dropped: %v", reason)
			}
			line := fmt.Sprintf("send %d", p.Priority)
			if p.Interval != time.Second {
				line += " " + p.Interval.String()
			}
			lines = append(lines, line)
		case ActionTransition:
			t := a.Transition
			lines = append(lines, fmt.Sprintf("%s to %s: %s", t.From, t.To, t.Reason))
		}
	}
	return lines
}

// sleep advances the time and lets the timer fire when it is due.
func (b *bench) sleep(d time.Duration) trace {
	b.Helper()
	var lines trace
	until := b.now.Add(d)
	for {
		deadline, ok := b.m.Deadline()
		if !ok || deadline.After(until) {
			b.now = until
			return lines
		}
		b.now = deadline
		actions := b.m.Advance(b.now)
		lines = append(lines, b.describe(actions)...)
	}
}

// stall advances the time without a call of Advance, and then lets the timer fire.
func (b *bench) stall(d time.Duration) trace {
	b.Helper()
	b.now = b.now.Add(d)
	return b.describe(b.m.Advance(b.now))
}

func (b *bench) step(ev Event) trace {
	b.Helper()
	return b.describe(b.m.Step(b.now, ev))
}

func (b *bench) startUp(reason Reason) trace {
	b.Helper()
	return b.step(Event{Kind: EventStart, Reason: reason})
}

func (b *bench) stop(reason Reason) trace {
	b.Helper()
	return b.step(Event{Kind: EventStop, Reason: reason})
}

func (b *bench) fault(reason Reason) trace {
	b.Helper()
	return b.step(Event{Kind: EventFault, Reason: reason})
}

func (b *bench) configure(cfg *RouterConfig) trace {
	b.Helper()
	return b.step(Event{Kind: EventConfigure, Config: cfg})
}

func (b *bench) setSource(source netip.Addr) trace {
	b.Helper()
	return b.step(Event{Kind: EventSource, From: source})
}

// hear delivers an advert of interval one second.
func (b *bench) hear(from netip.Addr, priority uint8) trace {
	b.Helper()
	return b.hearWithInterval(from, priority, time.Second)
}

func (b *bench) hearWithInterval(from netip.Addr, priority uint8, interval time.Duration) trace {
	b.Helper()
	p := &Packet{VRID: 51, Priority: priority, Interval: interval, Addresses: []netip.Addr{vip}}
	return b.step(Event{Kind: EventPacket, From: from, Packet: p})
}

func (b *bench) wantState(want State) {
	b.Helper()
	if got, _, _ := b.m.State(); got != want {
		b.Fatalf("state = %v, want %v", got, want)
	}
}

// wantDeadline asserts how long from now the timer fires.
func (b *bench) wantDeadline(want time.Duration) {
	b.Helper()
	deadline, ok := b.m.Deadline()
	if got := deadline.Sub(b.now); !ok || got != want {
		b.Errorf("timer fires in %v (running: %v), want %v", got, ok, want)
	}
}

func (b *bench) wantNoAction(got trace) {
	b.Helper()
	b.want(got)
}

// want asserts that the Machine returned exactly these actions.
func (b *bench) want(got trace, want ...string) {
	b.Helper()
	if d := cmp.Diff(trace(want), got, cmpopts.EquateEmpty()); d != "" {
		b.Errorf("unexpected actions (-want +got):\n%s", d)
	}
}
