package vrrp

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"time"
)

// Parsing never panics. An accepted advert has the same meaning after it is encoded and
// parsed again.
func FuzzParse(f *testing.F) {
	f.Add(uint8(255), literal)
	f.Add(uint8(255), literal9568)
	f.Add(uint8(255), []byte{0x31, 51, 0, 1, 0xf0, 100, 0, 0, 192, 0, 2, 100})
	f.Add(uint8(64), []byte{})
	f.Fuzz(func(t *testing.T, ttl uint8, payload []byte) {
		var p Packet
		reason := p.Parse(&Datagram{Source: alpha, Destination: Group, TTL: ttl, Payload: payload})
		if reason == DropChecksum { // random input hardly ever has a valid checksum
			payload = slices.Clone(payload)
			pseudo := pseudoHeader(alpha, Group, len(payload))
			writeChecksum(payload, pseudo)
			reason = p.Parse(datagram(payload))
			if reason == DropChecksum {
				t.Fatalf("%x has the right checksum and is dropped for it", payload)
			}
		}
		if reason != Accepted {
			return
		}
		written, err := p.Append(nil, alpha, Group)
		if err != nil {
			t.Fatalf("%x is accepted, but the parsed packet cannot be encoded: %v", payload, err)
		}
		var again Packet
		reason = again.Parse(datagram(written))
		if reason != Accepted || !sameMeaning(&again, &p) {
			t.Errorf("%x is parsed as %+v, and after encoding as %+v (%v)", payload, p, again, reason)
		}
		// Only the reserved bits and the form of the checksum may differ.
		same := slices.Clone(payload)
		same[intervalStart] &= 0x0f
		copy(same[checksumStart:headerLen], written[checksumStart:headerLen])
		if !bytes.Equal(same, written) {
			t.Errorf("%x is encoded as %x", payload, written)
		}
	})
}

// sameMeaning reports whether two adverts agree in the fields that matter to an election.
func sameMeaning(a, b *Packet) bool {
	return a.VRID == b.VRID &&
		a.Priority == b.Priority &&
		a.Interval == b.Interval &&
		slices.Equal(a.Addresses, b.Addresses)
}

// The operations in a script of FuzzMachine. Each is followed by two bytes, which are its arguments.
const (
	opStart = iota
	opAdvance
	opPacket
	opStop
	opFault
	opSetAdvert
	opSetPreempt
	opSource
	opResume
	opAdvanceOnTime
	opWake
	opCount
)

// These invariants hold after each event, for any order of events.
func FuzzMachine(f *testing.F) {
	f.Add(uint8(100), []byte{0, 0, 0, 1, 40, 0, 2, 200, 1, 1, 255, 0, 4, 0, 0, 1, 100, 0})
	f.Add(uint8(255), []byte{0, 0, 0, 2, 255, 2, 1, 20, 0, 3, 0, 0, 2, 90, 0, 1, 200, 0})
	f.Add(uint8(128), []byte{8, 2, 9, 1, 10, 0, 5, 7, 0, 6, 3, 0, 7, 0, 0, 0, 0, 0, 1, 250, 9})
	f.Fuzz(func(t *testing.T, priority uint8, script []byte) {
		cfg := config(max(priority, 1))
		now := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
		m := NewMachine(cfg, beta, now)
		for len(script) >= 3 {
			op := script[0] % opCount
			a := script[1]
			b := script[2]
			script = script[3:]
			elapsed := time.Duration(a)*100*time.Millisecond + time.Duration(b)
			before := m.state
			var actions []Action
			switch op {
			case opStart:
				actions = m.Step(now, Event{Kind: EventStart, Reason: ReasonStart})
			case opAdvance: // on time or late, by up to 25 s
				now = now.Add(elapsed)
				actions = m.Advance(now)
			case opPacket:
				from := alpha
				if b%2 == 1 {
					from = gamma
				}
				centiseconds := 1 + int(b)*16 // spreads a byte over the legal intervals
				interval := MinInterval * time.Duration(centiseconds)
				heard := &Packet{VRID: 51, Priority: a, Interval: interval}
				actions = m.Step(now, Event{Kind: EventPacket, From: from, Packet: heard})
			case opStop:
				actions = m.Step(now, Event{Kind: EventStop, Reason: ReasonShutdown})
			case opFault:
				actions = m.Step(now, Event{Kind: EventFault, Reason: ReasonLinkDown})
			case opSetAdvert:
				cfg.Priority = max(a, 1)
				centiseconds := 1 + int(b)
				cfg.Interval = MinInterval * time.Duration(centiseconds)
				actions = m.Step(now, Event{Kind: EventConfigure, Config: &cfg})
			case opSetPreempt:
				cfg.Preempt = a%2 == 0
				cfg.PreemptDelay = time.Duration(b) * time.Second
				actions = m.Step(now, Event{Kind: EventConfigure, Config: &cfg})
			case opSource:
				source := netip.AddrFrom4([4]byte{198, 51, 100, a})
				actions = m.Step(now, Event{Kind: EventSource, From: source})
			case opResume:
				actions = m.Step(now, Event{
					Kind: EventResume,
					Resume: &Resume{
						State:          State(a % 5),
						Since:          now,
						Master:         alpha,
						MasterInterval: MinInterval * time.Duration(b),
						Silent:         time.Duration(a) * 50 * time.Millisecond,
					},
				})
			case opWake:
				actions = m.Step(now, Event{Kind: EventWake, Slept: elapsed})
			case opAdvanceOnTime:
				if deadline, ok := m.Deadline(); ok && deadline.After(now) {
					now = deadline
				}
				actions = m.Advance(now)
			}
			checkInvariants(t, m, now, before, actions)
		}
	})
}

func checkInvariants(t *testing.T, m *Machine, now time.Time, state State, actions []Action) {
	t.Helper()
	before := state
	sent := []uint8{}
	for _, a := range actions {
		switch a.Kind {
		case ActionSend:
			var p Packet
			d := &Datagram{Source: m.source, Destination: Group, TTL: 255, Payload: a.Message}
			if reason := p.Parse(d); reason != Accepted || p.VRID != m.cfg.VRID {
				t.Fatalf("sent %x, which is dropped: %v", a.Message, reason)
			}
			sent = append(sent, p.Priority)
		case ActionTransition:
			continues := a.Transition.From == state && a.Transition.At.Equal(now)
			if !continues || a.Transition.Reason == "" {
				t.Fatalf("transition %+v in state %v at %v", a.Transition, state, now)
			}
			if a.Transition.From == a.Transition.To && a.Transition.Reason != ReasonRival {
				t.Fatalf("transition to the same state: %+v", a.Transition)
			}
			state = a.Transition.To
		}
	}
	if state != m.state {
		t.Fatalf("state is %v, but transitions end in %v", m.state, state)
	}
	deadline, running := m.Deadline()
	needsTimer := m.state != Init
	if running != needsTimer {
		t.Fatalf("state %v, timer running: %v", m.state, running)
	}
	switch m.state {
	case Init:
		if len(sent) > 0 {
			t.Fatalf("sent %v on the way to %v", sent, m.state)
		}
	case Backup:
		reasonsToYield := []Reason{ReasonHigherPriority, ReasonHigherAddress, ReasonSeniority}
		yielded := before == Master && slices.Contains(reasonsToYield, m.reason)
		sentLastAdvert := len(sent) == 1
		if yielded != sentLastAdvert {
			t.Fatalf("sent %v on the way from %v to %v: %v", sent, before, m.state, m.reason)
		}
	case Master:
		resigned := slices.Contains(sent, 0)
		late := deadline.After(now.Add(m.cfg.Interval))
		if resigned || late || m.master != m.source {
			t.Fatalf("master sent %v, next in %v, master %v", sent, deadline.Sub(now), m.master)
		}
	case Leaving:
		onlyResigned := len(sent) == 0 || slices.Equal(sent, []uint8{0})
		bound := now.Add(HandoverBound(MaxInterval))
		if !onlyResigned || deadline.After(bound) {
			t.Fatalf("leaving, sent %v, until in %v", sent, deadline.Sub(now))
		}
	}
	if len(sent) > 1 {
		t.Fatalf("%d adverts at once: %v", len(sent), sent)
	}
}
