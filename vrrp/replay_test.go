package vrrp

import (
	"log/slog"
	"net/netip"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A packet is seen before the firewall, and once more behind it. Every further copy is a recording.
func TestRecordedAdvertIsDroppedBeforeTheFirewall(t *testing.T) {
	now := time.Now()
	source := netip.MustParseAddr("192.0.2.1")
	s := &signer{newest: new(atomic.Uint64), wrong: new(atomic.Uint64), early: true}
	s.newest.Store(numberAt(now))
	r := &router{
		cfg:     &RouterConfig{Interval: time.Second},
		signers: map[netip.Addr]*signer{source: s},
	}
	var l loop
	recording := &Datagram{Source: source, Early: true}
	got := l.checkNumber(now, r, recording, numberAt(now))
	if got != DropReplay {
		t.Errorf("%q, want %q", got, DropReplay)
	}
}

func TestWhichNumbersAreRecordings(t *testing.T) {
	const day = 24 * time.Hour
	type step struct {
		ahead time.Duration // of the clock
		early bool
		want  DropReason
	}
	tests := map[string][]step{
		"before and behind the firewall, and once more": {{early: true}, {}, {want: DropReplay}},
		"an older one behind the firewall":              {{early: true}, {ahead: -time.Second, want: DropReplay}},
		"a clock that is ahead again, and further":      {{ahead: day}, {}, {ahead: 2 * day}},
		"from the second time that the clock was ahead": {
			{ahead: day}, {}, {ahead: 2 * day}, {ahead: time.Second}, {ahead: 2 * day, want: DropReplay},
		},
	}
	for name, steps := range tests {
		now := time.Now()
		l := idleLoop(t)
		r := &router{cfg: new(config(100))}
		for i, s := range steps {
			number := numberAt(now.Add(s.ahead))
			if got := l.checkNumber(now, r, &Datagram{Source: alpha, Early: s.early}, number); got != s.want {
				t.Errorf("%s: advert %d is %v, want %v", name, i+1, got, s.want)
			}
		}
	}
}

func TestOwnNumbersDoNotFallToAClockThatIsALittleBehind(t *testing.T) {
	now := time.Now()
	l := idleLoop(t)
	sent := l.nextNumber(now.Add(time.Second))
	l.checkNumber(now, &router{cfg: new(config(100))}, &Datagram{Source: alpha}, numberAt(now))
	if next := l.nextNumber(now); !isNewer(next, sent) {
		t.Errorf("%x follows %x", next, sent)
	}
}

func TestClockWindowIsThatOfKeepalived(t *testing.T) {
	windows := map[time.Duration]time.Duration{
		100 * time.Millisecond: 5 * time.Second,
		10 * time.Second:       30 * time.Second,
		MaxInterval2:           5 * time.Minute,
	}
	for interval, want := range windows {
		if got := ClockWindow(interval); got != want {
			t.Errorf("at an interval of %v: %v, want %v", interval, got, want)
		}
	}
}

// signedSender sends signed adverts to a router that enforces signatures.
type signedSender struct {
	source netip.Addr
	loop   loop
	link   link
	router router
	log    strings.Builder
}

func newSignedSender() *signedSender {
	s := &signedSender{source: netip.MustParseAddr("192.0.2.1")}
	s.router.cfg = &RouterConfig{
		VRID:      1,
		Interval:  time.Second,
		Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.100")},
		HMAC:      &HMAC{Mode: HMACEnforce, Keys: []HMACKey{{ID: 1, Secret: make([]byte, 32)}}},
	}
	s.link.routers[1] = &s.router
	s.loop.numberStorage = unsavedNumber
	s.loop.log = slog.New(slog.NewTextHandler(&s.log, nil))
	return s
}

// advertAt returns the advert that the sender signs at a time.
func (s *signedSender) advertAt(t *testing.T, at time.Time) *Datagram {
	cfg := s.router.cfg
	group := cfg.Family().Group()
	unsigned, err := advert(cfg, s.source, group, 100)
	if err != nil {
		t.Fatal(err)
	}
	payload := cfg.HMAC.sign(unsigned, s.source, group, numberAt(at))
	return &Datagram{Source: s.source, Destination: group, TTL: 255, Payload: payload}
}

// wasAccepted records that the router has accepted the advert of a time.
func (s *signedSender) wasAccepted(at time.Time) {
	s.loop.signerOf(&s.router, s.source).newest.Store(numberAt(at))
	s.router.recordHeard(at, s.source, &Packet{})
}

func TestLateCopyFromBeforeTheFirewallIsNotCounted(t *testing.T) {
	now := time.Now()
	s := newSignedSender()
	s.wasAccepted(now) // it has passed the firewall
	for _, early := range []bool{true, false} {
		d := s.advertAt(t, now)
		d.Early = early
		s.loop.handleDatagram(now, &s.link, d)
		if counted := s.router.dropped[DropReplay] > 0; counted == early {
			t.Errorf("before the firewall: %v; dropped: %v", early, s.router.dropped.byName())
		}
	}
}

func TestDuplicateIsOnlyCounted(t *testing.T) {
	tests := []struct {
		name           string
		signed, arrive time.Duration // after the last accepted advert
		warns          bool
	}{
		{name: "doubled", arrive: time.Millisecond},
		{name: "reordered", signed: -100 * time.Millisecond, arrive: time.Millisecond},
		{name: "recording beside a living master", signed: -time.Minute, arrive: time.Millisecond, warns: true},
		{name: "last advert of a dead master", arrive: 2 * time.Second, warns: true},
	}
	for _, test := range tests {
		accepted := time.Now()
		s := newSignedSender()
		s.wasAccepted(accepted)
		s.loop.handleDatagram(accepted.Add(test.arrive), &s.link, s.advertAt(t, accepted.Add(test.signed)))
		if s.router.dropped[DropReplay] != 1 || s.router.received != 1 {
			t.Errorf("%s: dropped %v, want one repetition", test.name, s.router.dropped.byName())
		}
		inLog := strings.Contains(s.log.String(), "WARN")
		inStatus := !reflect.ValueOf(s.router.rejected).IsZero()
		if inLog != test.warns || inStatus != test.warns {
			t.Errorf("%s: warns in the log: %v, in the status: %v; want %v", test.name, inLog, inStatus, test.warns)
		}
	}
}

func TestLengthOfAnHMACKey(t *testing.T) {
	validByLength := map[int]bool{31: false, 32: true, 64: true, 65: false}
	for octets, want := range validByLength {
		key := HMACKey{ID: 1, Secret: make([]byte, octets)}
		h := &HMAC{Mode: HMACEnforce, Keys: []HMACKey{key}}
		err := h.validate()
		valid := err == nil
		if valid != want {
			t.Errorf("%d octets: %v", octets, err)
		}
	}
}

func TestOnlyModesThatSignNeedAKey(t *testing.T) {
	for mode, needsKey := range map[HMACMode]bool{HMACReceive: false, HMACPermissive: true, HMACEnforce: true} {
		h := &HMAC{Mode: mode}
		if err := h.validate(); (err != nil) != needsKey {
			t.Errorf("%s without a key: %v", mode, err)
		}
	}
}
