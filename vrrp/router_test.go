package vrrp

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// RFC 9568, 7.1: "MAY also verify that ... the list of IPvX address(es) match". The order
// does not matter: receivers compare sets.
func TestAddressListsAreComparedAsSets(t *testing.T) {
	other := netip.MustParseAddr("192.0.2.101")
	cfg := config(100)
	cfg.Addresses = []netip.Addr{vip, other}
	r := &router{cfg: &cfg, machine: NewMachine(cfg, beta, time.Time{})}
	tests := []struct {
		list []netip.Addr
		same bool
	}{
		{[]netip.Addr{vip, other}, true},
		{[]netip.Addr{other, vip}, true},
		{[]netip.Addr{vip, other, vip}, true},
		{[]netip.Addr{vip}, false},
		{[]netip.Addr{vip, other, alpha}, false},
	}
	for _, test := range tests {
		r.mismatch = ""
		r.recordMismatch(alpha, &Packet{Interval: time.Second, Addresses: test.list})
		same := r.mismatch == ""
		if same != test.same {
			t.Errorf("%v is the same as %v: %v, want %v", test.list, cfg.Addresses, same, test.same)
		}
	}
}

// A matching advert clears the mismatch of another router only if it comes from the master.
func TestMismatchIsOfOneRouter(t *testing.T) {
	cfg := config(100)
	r := &router{cfg: &cfg, machine: NewMachine(cfg, beta, time.Time{})}
	good := &Packet{Interval: time.Second, Addresses: []netip.Addr{vip}}
	slower := &Packet{Interval: 2 * time.Second, Addresses: []netip.Addr{vip}}
	if reported := r.recordMismatch(alpha, slower); !reported {
		t.Error("a different interval is not reported")
	}
	r.recordMismatch(gamma, good)
	if r.mismatch == "" {
		t.Error("an advert of a router that is not the master cleared the mismatch")
	}
	r.recordMismatch(alpha, good)
	if r.mismatch != "" {
		t.Errorf("mismatch = %q, want none: its sender agrees now", r.mismatch)
	}
	r.recordMismatch(alpha, slower)
	r.machine.master = gamma
	r.recordMismatch(gamma, good)
	if r.mismatch != "" {
		t.Errorf("mismatch = %q, want none: the master agrees", r.mismatch)
	}
}

// idleLoop returns a loop that does not run, and has neither a network nor a sink.
func idleLoop(t *testing.T) *loop {
	speaker := NewSpeaker(nil, nil, slog.New(slog.DiscardHandler))
	return newLoop(t.Context(), speaker)
}

// A router and its machine share one copy of the configuration, which later changes of the
// desired configuration do not affect.
func TestRouterOwnsItsConfiguration(t *testing.T) {
	desired := config(100)
	l := idleLoop(t)
	refused := config(100)
	refused.VRID = 0
	l.add(time.Time{}, &refused)
	if l.routers[refused.Name].cfg == &refused {
		t.Error("a router without a machine shares its configuration with the caller")
	}
	r := &router{cfg: &desired, source: alpha, link: &link{}}
	l.makeMachine(time.Time{}, r)
	if r.cfg != r.machine.cfg || r.cfg == &desired {
		t.Error("the router does not use the configuration of its machine")
	}
	desired.Priority = 90
	l.reconfigure(time.Time{}, r, &desired)
	if r.cfg != r.machine.cfg || r.cfg == &desired {
		t.Error("after a change the router does not use the configuration of its machine")
	}
	if r.cfg.Priority != 90 {
		t.Errorf("after a change the router has priority %d, want 90", r.cfg.Priority)
	}
}

// Problems of a configuration, or of sending as master, end with their cause.
func TestProblemsAreCleared(t *testing.T) {
	desired := config(100)
	l := idleLoop(t)
	r := &router{cfg: &desired, source: alpha, link: &link{carrier: true}, usable: true}
	l.makeMachine(time.Time{}, r)
	added := netip.MustParseAddr("192.0.2.101")
	r.recordMismatch(beta, &Packet{Interval: time.Second, Addresses: []netip.Addr{vip, added}})
	if r.problem(time.Time{}) == "" {
		t.Error("a peer with different addresses is not reported as a problem")
	}
	desired.Addresses = []netip.Addr{vip, added}
	l.reconfigure(time.Time{}, r, &desired)
	if got := r.problem(time.Time{}); got != "" {
		t.Errorf("with the addresses of the peer there is still the problem %q", got)
	}

	r.sendProblem = "operation not permitted"
	problems := map[State]string{
		Master:  r.sendProblem,
		Leaving: r.sendProblem,
		Backup:  "",
		Init:    "",
	}
	for state, want := range problems {
		r.machine.state = state
		if got := r.problem(time.Time{}); got != want {
			t.Errorf("%v: problem %q, want %q", state, got, want)
		}
	}
}

// A peer with a different form of checksums may drop our adverts. Then both are master.
func TestAnotherFormOfChecksumIsAProblem(t *testing.T) {
	tests := []struct {
		ours, theirs Checksum
		want         string
	}{
		{"", ChecksumRFC5798, ""},
		{"", ChecksumRFC9568, `checksum = "rfc9568"`},
		{ChecksumRFC9568, ChecksumRFC9568, ""},
		{ChecksumRFC9568, ChecksumRFC5798, `checksum = "rfc5798"`},
		{"", ChecksumGroup, "keepalived up to 1.3.6"},
		{"", "", ""}, // of another version or family
	}
	for _, test := range tests {
		cfg := config(100)
		cfg.Checksum = test.ours
		r := &router{cfg: &cfg, machine: NewMachine(cfg, beta, time.Time{})}
		r.recordMismatch(alpha, &Packet{Interval: time.Second, Addresses: []netip.Addr{vip}, Checksum: test.theirs})
		unexpected := test.want == "" && r.mismatch != ""
		if unexpected || !strings.Contains(r.mismatch, test.want) {
			t.Errorf("ours %q, theirs %q: %q, want %q", test.ours, test.theirs, r.mismatch, test.want)
		}
	}
}

// Unrelated routers may share a link-local address, or 192.0.0.8 if they have none.
func TestStrangersShareNoAddressOfTheirOwn(t *testing.T) {
	list := func(texts ...string) (addresses []netip.Addr) {
		for _, text := range texts {
			addresses = append(addresses, netip.MustParseAddr(text))
		}
		return addresses
	}
	peer := netip.MustParseAddr("192.0.2.9")
	tests := map[string]struct {
		ours, theirs []netip.Addr
		from         netip.Addr
		stranger     bool
	}{
		"one in common": {
			list("192.0.2.100", "192.0.2.101"), list("192.0.2.101", "192.0.2.102"), alpha, false,
		},
		"none in common":            {list("192.0.2.100"), list("192.0.2.200"), alpha, true},
		"none in common, of a peer": {list("192.0.2.100"), list("192.0.2.200"), peer, false},
		"link-local in common":      {list("fe80::1", "2001:db8::100"), list("fe80::1", "2001:db8::200"), alpha, true},
		"only link-local":           {list("fe80::1"), list("fe80::1"), alpha, false},
		"only link-local there":     {list("fe80::1", "2001:db8::100"), list("fe80::1"), alpha, false},
		"placeholder in common":     {list("192.0.0.8", "192.0.2.1"), list("192.0.0.8", "192.0.2.2"), alpha, true},
		"without addresses":         {list("192.0.0.8"), list("192.0.0.8"), alpha, false},
	}
	for name, test := range tests {
		r := &router{cfg: &RouterConfig{Addresses: test.ours, Peers: []netip.Addr{peer}}}
		if got := r.isStranger(test.from, test.theirs); got != test.stranger {
			t.Errorf("%s: isStranger = %v, want %v", name, got, test.stranger)
		}
	}
}

// An operator has to know what to change, whatever check an advert has failed.
func TestDroppedAdvertNamesTheRemedy(t *testing.T) {
	const free = "ignored (remedy: a router_id that is free in this network)"
	cfg := config(100) // version 3, for 192.0.2.100
	other := slices.Clone(literal2)
	other[headerLen+3] = 200 // the address becomes 192.0.2.200
	carpHeader := []byte{0x21, 51, 0, 7, 0, 1, 0, 0}
	counterAndHMAC := make([]byte, 28)
	carp := slices.Concat(carpHeader, counterAndHMAC)
	tests := map[string]struct {
		payload []byte
		reason  DropReason
		want    string
	}{
		"version 2 for other addresses": {other, DropVersion,
			"router_id 51 is also used by 198.51.100.1 for 192.0.2.200: " + free},
		"version 2 for our address": {literal2, DropVersion,
			"the adverts of 198.51.100.1 are dropped: version 2 instead of 3 " +
				"(remedy: the same version on all nodes; keepalived calls it vrrp_version)"},
		"unsigned, for other addresses": {other, DropUnsigned,
			"router_id 51 is also used by 198.51.100.1 for 192.0.2.200: " + free},
		"CARP": {carp, DropVersion, "router_id 51 is also used by 198.51.100.1 for CARP: " + free},
		"signed, for other addresses": {slices.Concat(other, make([]byte, trailerLen)), DropKey,
			"router_id 51 is also used by 198.51.100.1 for 192.0.2.200: " + free},
		"as long as CARP": {slices.Concat(literal2, make([]byte, 16)), DropLength,
			"the adverts of 198.51.100.1 are dropped: length"},
		"only the header of CARP": {carpHeader, DropLength, "the adverts of 198.51.100.1 are dropped: length"},
		"no advert": {slices.Concat([]byte{0x22}, other[1:]), DropType,
			"the adverts of 198.51.100.1 are dropped: type"},
		"damaged":   {other, DropChecksum, "the adverts of 198.51.100.1 are dropped: checksum"},
		"too short": {other[:5], DropLength, "the adverts of 198.51.100.1 are dropped: length"},
	}
	for name, test := range tests {
		var rej rejected
		rej.reject(datagram(test.payload), test.reason, time.Time{})
		if got := rej.problem(&cfg); got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}

func TestPeerWithOtherAddressesIsIncompatibleAndNoStranger(t *testing.T) {
	cfg := unicast(100, alpha)
	cfg.Addresses = []netip.Addr{vip.Next()}
	var rej rejected
	rej.reject(datagram(literal2), DropVersion, time.Time{})
	if got := rej.problem(&cfg); !strings.Contains(got, "version 2 instead of 3") {
		t.Errorf("problem %q, want the version", got)
	}
}

// CARP advertises once a second. The problem must not disappear between two adverts, even if the
// router's own interval is shorter.
func TestProblemWithRejectedAdvertsIsSteady(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	r := &router{
		cfg:      &RouterConfig{Interval: 100 * time.Millisecond},
		link:     &link{carrier: true},
		rejected: rejected{from: alpha, reason: DropVersion, at: now},
	}
	soon := now.Add(2 * time.Second)
	if got := r.problem(soon); !strings.Contains(got, alpha.String()) {
		t.Errorf("problem %q two seconds after the last advert, want its sender named", got)
	}
	later := now.Add(5 * time.Second)
	if got := r.problem(later); got != "" {
		t.Errorf("problem %q after the adverts have ended, want none", got)
	}
}
