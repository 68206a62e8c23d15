package vrrp

import (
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
