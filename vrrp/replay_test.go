package vrrp

import (
	"log/slog"
	"net/netip"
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

func TestLateCopyFromBeforeTheFirewallIsNotCounted(t *testing.T) {
	now := time.Now()
	source := netip.MustParseAddr("192.0.2.1")
	cfg := &RouterConfig{
		VRID:      1,
		Interval:  time.Second,
		Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.100")},
		HMAC:      &HMAC{Mode: HMACEnforce, Keys: []HMACKey{{ID: 1, Secret: make([]byte, 32)}}},
	}
	group := cfg.Family().Group()
	unsigned, err := advert(cfg, source, group, 100)
	if err != nil {
		t.Fatal(err)
	}
	payload := cfg.HMAC.sign(unsigned, source, group, numberAt(now))
	l := loop{numberStorage: unsavedNumber, log: slog.New(slog.DiscardHandler)}
	r := &router{cfg: cfg}
	l.signerOf(r, source).newest.Store(numberAt(now)) // it has passed the firewall
	var lnk link
	lnk.routers[cfg.VRID] = r
	for _, early := range []bool{true, false} {
		l.handleDatagram(now, &lnk, &Datagram{Source: source, Destination: group, TTL: 255, Payload: payload, Early: early})
		if counted := r.dropped[DropReplay] > 0; counted == early {
			t.Errorf("before the firewall: %v; dropped: %v", early, r.dropped.byName())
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
