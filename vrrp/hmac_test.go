package vrrp

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"
)

// vector is a packet that keepalived 2.4.3 sent.
type vector struct {
	N           int        `json:"n"`
	What        string     `json:"what"`
	Version     uint8      `json:"version"`
	Source      netip.Addr `json:"source"`
	Destination netip.Addr `json:"destination"`
	KeyID       uint8      `json:"key_id"`
	Key         string     `json:"key"`
	Seconds     uint64     `json:"seconds"`
	Fraction    uint64     `json:"fraction"`
	Counter     uint64     `json:"counter"`
	Over        string     `json:"checksum_over"`
	Packet      string     `json:"packet"`
}

func (v vector) number() uint64 { return v.Seconds<<32 | v.Fraction<<16 | v.Counter }

func decodeHex(t *testing.T, text string) []byte {
	t.Helper()
	b, err := hex.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func vectors(t *testing.T) (all []vector) {
	t.Helper()
	b, err := os.ReadFile("testdata/hmac-keepalived.json")
	if err != nil {
		t.Fatal(err)
	}
	err = json.Unmarshal(b, &all)
	if err != nil || len(all) == 0 {
		t.Fatalf("%d vectors, %v", len(all), err)
	}
	return all
}

// A router accepts the packets of keepalived, and sends the same octets.
func TestHMACMatchesKeepalived(t *testing.T) {
	for _, v := range vectors(t) {
		ipHeaderLen := 20
		if v.Source.Is6() {
			ipHeaderLen = 40
		}
		packet := decodeHex(t, v.Packet)
		advert := packet[ipHeaderLen:]
		key := HMACKey{ID: v.KeyID, Secret: decodeHex(t, v.Key)}
		cfg := RouterConfig{
			Version:  v.Version,
			Interval: time.Second,
			HMAC:     &HMAC{Mode: HMACEnforce, Keys: []HMACKey{key}},
		}
		if !v.Destination.IsMulticast() {
			cfg.Peers = []netip.Addr{v.Source}
		}
		d := &Datagram{Source: v.Source, Destination: v.Destination, TTL: 255, Payload: advert}
		var p Packet
		want := Accepted
		switch {
		case v.KeyID == 0:
			want = DropUnsigned
		case advert[countStart] == 0:
			want = DropCount
		}
		reason := p.ParseFor(&cfg, d)
		if reason != want || p.number != v.number() {
			t.Errorf("%d, %s: %v with number %x, want %v with %x", v.N, v.What, reason, p.number, want, v.number())
		}
		if want == DropUnsigned {
			continue
		}
		plain := advert[:len(advert)-trailerLen]
		if want == Accepted { // Append refuses an advert without addresses
			var err error
			if plain, err = p.Append(nil, v.Source, v.Destination); err != nil {
				t.Fatal(err)
			}
		}
		got := cfg.HMAC.sign(plain, v.Source, v.Destination, v.number())
		if !bytes.Equal(got, advert) {
			t.Errorf("%d, %s: we send\n%x, want\n%x", v.N, v.What, got, advert)
		}
	}
}

func TestHMACIsEnforced(t *testing.T) {
	key := HMACKey{ID: 1, Secret: bytes.Repeat([]byte{7}, 32)}
	sender := &HMAC{Mode: HMACEnforce, Keys: []HMACKey{key}}
	advert := Packet{VRID: 51, Priority: 100, Interval: time.Second, Addresses: []netip.Addr{vip}}
	plain, err := advert.Append(nil, alpha, Group)
	if err != nil {
		t.Fatal(err)
	}
	signed := sender.sign(plain, alpha, Group, 1)
	end := len(plain)
	changed := func(at int, to byte) []byte {
		b := bytes.Clone(signed)
		b[at] = to
		writeChecksum(b[:end], pseudoHeader(alpha, Group, end))
		return b
	}
	trailer := signed[end:]
	last := end + trailerLen - 1
	tests := []struct {
		what    string
		give    []byte
		from    netip.Addr
		want    DropReason
		lenient DropReason // in the other modes
	}{
		{"a signed advert", signed, alpha, Accepted, Accepted},
		{"an unsigned one", plain, alpha, DropUnsigned, Accepted},
		{"half a trailer", signed[:end+trailerLen/2], alpha, DropLength, DropLength},
		{"two trailers", slices.Concat(signed, trailer), alpha, DropLength, DropLength},
		{"a different scheme", changed(end+trailerScheme, 2), alpha, DropTrailer, Accepted},
		{"a reserved bit", changed(end+trailerReserved+1, 1), alpha, DropTrailer, Accepted},
		{"a different key", changed(end+trailerKeyID, 2), alpha, DropKey, Accepted},
		{"a changed priority", changed(priorityStart, 200), alpha, DropHMAC, Accepted},
		{"a changed number", changed(end+trailerNumber+1, 1), alpha, DropHMAC, Accepted},
		{"a changed HMAC", changed(last, signed[last]+1), alpha, DropHMAC, Accepted},
	}
	for _, test := range tests {
		for _, mode := range []HMACMode{HMACReceive, HMACPermissive, HMACEnforce} {
			cfg := RouterConfig{HMAC: &HMAC{Mode: mode, Keys: []HMACKey{key}}}
			want := test.lenient
			if mode == HMACEnforce {
				want = test.want
			}
			var p Packet
			d := &Datagram{Source: test.from, Destination: Group, TTL: 255, Payload: test.give}
			if got := p.ParseFor(&cfg, d); got != want {
				t.Errorf("%s with %s: %v, want %v", test.what, mode, got, want)
			}
		}
	}
	var p Packet
	got := p.Parse(&Datagram{Source: alpha, Destination: Group, TTL: 255, Payload: signed})
	if got != DropLength {
		t.Errorf("a signed advert without a key: %v, want %v", got, DropLength)
	}
}

func TestSequenceNumbersAreTimes(t *testing.T) {
	at := time.Unix(1797724389, 500_000_000)
	const halfSecond = 0x8000
	want := uint64(1797724389)<<32 | halfSecond<<16
	if got := numberAt(at); got != want {
		t.Errorf("number %x, want %x", got, want)
	}
	for _, d := range []time.Duration{0, time.Second, -1500 * time.Millisecond, 24 * time.Hour} {
		later := numberAt(at.Add(d))
		if got := timeAhead(later, numberAt(at)); got != d {
			t.Errorf("%v later is %v ahead", d, got)
		}
	}
}

func TestNumbersGrowWhateverTheClockDoes(t *testing.T) {
	l := &loop{lastNumber: unsavedNumber("")}
	at := time.Date(2040, 1, 1, 0, 0, 0, 0, time.UTC) // the first bit of the seconds is 1
	last := l.nextNumber(at)
	if want := numberAt(at); last != want {
		t.Errorf("the first number is %x, want the time %x", last, want)
	}
	for _, step := range []time.Duration{0, -24 * time.Hour, time.Second, time.Second + time.Microsecond} {
		now := at.Add(step)
		next := l.nextNumber(now)
		aheadOfClock := timeAhead(next, numberAt(now))
		needlesslyAhead := step > 0 && aheadOfClock > time.Millisecond
		if !isNewer(next, last) || needlesslyAhead {
			t.Errorf("%v after the first number, %x follows %x", step, next, last)
		}
		last = next
	}
}

// One advert of a router with one address. A node with 500 routers at 100 ms sends or receives 5000 in a second.
func BenchmarkHMAC(b *testing.B) {
	key := HMACKey{ID: 1, Secret: bytes.Repeat([]byte{7}, 32)}
	cfg := RouterConfig{Interval: time.Second, HMAC: &HMAC{Mode: HMACEnforce, Keys: []HMACKey{key}}}
	advert := Packet{VRID: 51, Priority: 100, Interval: time.Second, Addresses: []netip.Addr{vip}}
	plain, err := advert.Append(nil, alpha, Group)
	if err != nil {
		b.Fatal(err)
	}
	signed := cfg.HMAC.sign(plain, alpha, Group, 1)
	b.Run("send", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			cfg.HMAC.sign(plain, alpha, Group, 1)
		}
	})
	b.Run("receive", func(b *testing.B) {
		b.ReportAllocs()
		d := &Datagram{Source: alpha, Destination: Group, TTL: 255, Payload: signed}
		p := Packet{}
		for b.Loop() {
			if p.ParseFor(&cfg, d) != Accepted {
				b.Fatal("refused")
			}
		}
	})
}
