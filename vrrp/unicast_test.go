package vrrp

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

func unicast(priority uint8, peers ...netip.Addr) RouterConfig {
	cfg := config(priority)
	cfg.Peers = peers
	return cfg
}

// Rule 16 of docs/development/vrrp-conformance.md: the destination is the peer, the source is the
// address of this node, and the pseudo-header has both.
func TestUnicastAdvertsGoToEachOtherNode(t *testing.T) {
	now := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	m := NewMachine(unicast(255, alpha, beta, gamma), beta, now)
	actions := m.Step(now, Event{Kind: EventStart, Reason: ReasonStart})
	var to []netip.Addr
	for _, a := range actions[:2] {
		var p Packet
		d := &Datagram{Source: beta, Destination: a.To, TTL: 255, Payload: a.Message}
		receiver := unicast(100, beta)
		reason := p.ParseFor(&receiver, d)
		if a.Kind != ActionSend || reason != Accepted || p.Priority != 255 {
			t.Errorf("advert to %v is dropped by its receiver: %v", a.To, reason)
		}
		to = append(to, a.To)
	}
	endsAsMaster := len(actions) == 3 && actions[2].Transition.To == Master
	if !endsAsMaster || !slices.Equal(to, []netip.Addr{alpha, gamma}) {
		t.Errorf("adverts to %v, %d actions, want alpha and gamma, and then the transition", to, len(actions))
	}
	actions = m.Step(now, Event{Kind: EventSource, From: gamma})
	if len(actions) != 2 || actions[0].To != alpha || actions[1].To != beta {
		t.Errorf("after a change of the source: %+v, want adverts to alpha and beta", actions)
	}
	actions = m.Step(now, Event{Kind: EventStop, Reason: ReasonShutdown})
	if len(actions) != 3 {
		t.Fatalf("after a stop: %+v, want two adverts and a transition", actions)
	}
	toAlpha := actions[0].Message
	toBeta := actions[1].Message
	if toAlpha[priorityStart] != 0 || toBeta[priorityStart] != 0 {
		t.Errorf("after a stop: %+v, want priority 0 for both", actions)
	}
}

// Rule 62 of docs/development/vrrp-conformance.md: adverts from other hosts are dropped, multicast is
// ignored, and the TTL may be limited.
func TestUnicastReceiveChecks(t *testing.T) {
	advertTo := func(destination netip.Addr) []byte {
		sender := config(150)
		b, err := advert(&sender, alpha, destination, 150)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	limited := unicast(100, alpha)
	limited.MinTTL = 254
	tests := []struct {
		name        string
		cfg         RouterConfig
		source      netip.Addr
		destination netip.Addr
		ttl         uint8
		want        DropReason
	}{
		{"a peer", unicast(100, alpha), alpha, beta, 255, Accepted},
		{"a peer some hops away", unicast(100, alpha), alpha, beta, 3, Accepted},
		{"a peer as far as allowed", limited, alpha, beta, 254, Accepted},
		{"a peer farther than allowed", limited, alpha, beta, 253, DropHops},
		{"a stranger", unicast(100, gamma), alpha, beta, 255, DropPeer},
		{"a peer by multicast", unicast(100, alpha), alpha, Group, 255, DropDestination},
		{"unicast to a multicast router", config(100), alpha, beta, 255, DropDestination},
	}
	for _, test := range tests {
		var p Packet
		d := &Datagram{
			Source:      test.source,
			Destination: test.destination,
			TTL:         test.ttl,
			Payload:     advertTo(test.destination),
		}
		if got := p.ParseFor(&test.cfg, d); got != test.want {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
	var p Packet
	d := &Datagram{Source: alpha, Destination: beta, TTL: 255, Payload: advertTo(gamma)}
	receiver := unicast(100, alpha)
	if got := p.ParseFor(&receiver, d); got != DropChecksum {
		t.Errorf("checksum of another destination: %v, want %v", got, DropChecksum)
	}
}

func TestValidateOfPeers(t *testing.T) {
	good := unicast(100, alpha, beta)
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	limit := config(100)
	limit.MinTTL = 255
	global := netip.MustParseAddr("2001:db8::1")
	six := unicast(100, global, netip.MustParseAddr("fd00::2"))
	six.Addresses = []netip.Addr{local6}
	if err := six.Validate(); err != nil {
		t.Error(err)
	}
	six.Peers = []netip.Addr{alpha6, global}
	tests := map[string]RouterConfig{
		"peer fe80::1: must be an IPv4 address":                         unicast(100, alpha6),
		"peer 224.0.0.18: must be the address of a host":                unicast(100, Group),
		"peer 0.0.0.0: must be the address of a host":                   unicast(100, netip.IPv4Unspecified()),
		"peer 192.0.2.100: is a virtual address":                        unicast(100, vip),
		"peer 2001:db8::1: either all peers must be link-local or none": six,
		"minimum TTL 255: requires unicast peers":                       limit,
		"peer invalid IP: must be an IPv4 address":                      unicast(100, netip.Addr{}),
		"peer ::ffff:198.51.100.1: must be an IPv4 address":             unicast(100, netip.AddrFrom16(alpha.As16())),
	}
	for want, cfg := range tests {
		if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Validate = %v, lacks %q", err, want)
		}
	}
}

// recorder is a Port that records the sent messages.
type recorder struct {
	Port
	group [][]byte
	to    []Outgoing
}

func (r *recorder) Send(_ netip.Addr, messages [][]byte) (int, error) {
	r.group = append(r.group, messages...)
	return len(messages), nil
}

func (r *recorder) SendTo(_ netip.Addr, messages []Outgoing) (int, error) {
	r.to = append(r.to, messages[0]) // accepts one message at a time, like a queue that is almost full
	return 1, nil
}

// resignation returns the message that Resign sends to the group.
func resignation(t *testing.T, cfg RouterConfig, source netip.Addr) []byte {
	t.Helper()
	var r recorder
	err := Resign(&r, &cfg, source)
	if err != nil || len(r.group) != 1 {
		t.Fatalf("Resign = %v, sent %x", err, r.group)
	}
	return r.group[0]
}

func TestResignReachesGroupOrPeers(t *testing.T) {
	var r recorder
	multicast := config(100)
	if err := Resign(&r, &multicast, beta); err != nil {
		t.Fatal(err)
	}
	if len(r.group) != 1 || len(r.to) != 0 {
		t.Fatalf("sent %x and %+v, want one advert to the group", r.group, r.to)
	}
	if message := r.group[0]; message[priorityStart] != 0 {
		t.Errorf("sent %x, want priority 0", message)
	}

	r = recorder{}
	withPeers := unicast(100, alpha, beta, gamma)
	if err := Resign(&r, &withPeers, beta); err != nil {
		t.Fatal(err)
	}
	if len(r.group) != 0 || len(r.to) != 2 {
		t.Fatalf("sent %x and %+v, want two adverts to peers", r.group, r.to)
	}
	if last := r.to[1]; last.To != gamma || last.Message[priorityStart] != 0 {
		t.Errorf("the last advert is %+v, want priority 0 to %v", last, gamma)
	}
	if err := Resign(&r, &RouterConfig{}, beta); err == nil {
		t.Error("Resign of an impossible configuration succeeds")
	}
}

func TestUnicastMachineDoesNotAllocate(t *testing.T) {
	now := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	m := NewMachine(unicast(255, alpha, gamma), beta, now)
	m.Step(now, Event{Kind: EventStart, Reason: ReasonStart})
	n := testing.AllocsPerRun(1000, func() {
		now = now.Add(time.Second)
		if len(m.Advance(now)) != 2 {
			t.Fatal("want two adverts")
		}
	})
	if n != 0 {
		t.Errorf("%v allocations, want 0", n)
	}
}

// keepalived up to 1.3.6 has the multicast group in the pseudo-header, even for unicast
// peers.
func TestChecksumOfAnEarlyKeepalivedIsUnderstood(t *testing.T) {
	cfg := config(100)
	cfg.Peers = []netip.Addr{alpha, beta}
	advert := Packet{VRID: 51, Priority: 100, Interval: time.Second, Addresses: []netip.Addr{vip}}
	b, err := advert.Append(nil, alpha, Group)
	if err != nil {
		t.Fatal(err)
	}
	var p Packet
	reason := p.ParseFor(&cfg, &Datagram{Source: alpha, Destination: beta, TTL: 255, Payload: b})
	if reason != Accepted || p.Checksum != ChecksumGroup {
		t.Errorf("%v, checksum %q, want accepted, %q", reason, p.Checksum, ChecksumGroup)
	}
}
