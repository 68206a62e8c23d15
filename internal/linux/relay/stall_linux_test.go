package relay

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// watchedRelays are relays to the first server for port 80, once as a local server's port and once as a service's.
func watchedRelays() map[string]Relay {
	proxy := relayTo(1)
	proxy.Watch = true
	service := proxy
	service.Services = Ports{{Protocol: tcp, From: 80, To: 80}}
	service.IPVS = Unknown{Via: netip.MustParseAddr("192.0.2.1"), Ports: service.Services}
	return map[string]Relay{"proxy": proxy, "service": service}
}

// handOver sets a relay on the second server, and makes the client send there.
func (s *segment) handOver(r Relay) {
	s.Helper()
	s.mustIn(s.servers[2], func() error {
		_, err := Set(s.Context(), []Relay{r})
		return err
	})
	s.sendTo(2)
}

func (s *segment) tally(r Relay) (tally Tally) {
	s.Helper()
	s.mustIn(s.servers[2], func() (err error) {
		tally, err = Relayed(r)
		return err
	})
	return tally
}

// dropReplies makes the switch drop what the first server sends on one connection.
func (s *segment) dropReplies(conn net.Conn) {
	s.run(s.client, "nft", fmt.Sprintf(`table netdev lossy { chain c { type filter hook ingress device port1 priority 0;
		tcp dport %d drop; }; }`, conn.LocalAddr().(*net.TCPAddr).Port))
}

func TestOnlyAStalledConnectionIsGivenUp(t *testing.T) {
	for name, r := range watchedRelays() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSegment(t)
			s.sendTo(1)
			stalled := s.connect()
			healthy := s.connect()
			s.handOver(r)
			s.dropReplies(stalled)
			if err := roundTrip(stalled); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("error %v, want a reset", err)
			}
			testenv.Must(t, roundTrip(healthy))

			saved := s.run(s.servers[2], "nft", "list ruleset")
			if !strings.Contains(saved, "expires") {
				t.Errorf("the saved ruleset has no segments:\n%s", saved)
			}
			s.run(testenv.NewNetns(t), "nft", strings.ReplaceAll(saved, `"eth0"`, `"lo"`))

			r.Watch = false
			s.handOver(r)
			if got := s.tally(r).Stalled; got != 1 {
				t.Errorf("%d connections count as stalled, want 1", got)
			}
		})
	}
}

func TestConnectionThatHasWorkedSurvivesADropout(t *testing.T) {
	for name, r := range watchedRelays() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSegment(t)
			s.sendTo(1)
			conn := s.connect()
			s.handOver(r)
			testenv.Must(t, roundTrip(conn))
			before := s.tally(r).Segments
			s.dropReplies(conn)
			answered := make(chan error, 1)
			go func() { answered <- roundTrip(conn) }()
			testenv.Await(t, "the copy at which a stalled connection is reset", func() bool {
				tally := s.tally(r)
				return tally.Segments+tally.Stalled >= before+6
			})
			s.run(s.client, "nft", "flush ruleset")
			testenv.Must(t, <-answered)
		})
	}
}

// Such a connection may be a NAT gateway's own.
func TestConnectionWithoutAServerHereIsGivenUpAlthoughItHasWorked(t *testing.T) {
	t.Parallel()
	s := newSegment(t)
	testenv.Must(t, s.listeners[2].Close())
	s.sendTo(1)
	conn := s.connect()
	s.handOver(watchedRelays()["proxy"])
	testenv.Must(t, roundTrip(conn))
	s.dropReplies(conn)
	if err := roundTrip(conn); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("error %v, want a reset", err)
	}
}

func TestTurningWatchOffForgetsRetransmissions(t *testing.T) {
	t.Parallel()
	r := watchedRelays()["proxy"]
	s := newSegment(t)
	s.sendTo(1)
	conn := s.connect()
	s.handOver(r)
	s.dropReplies(conn)
	answered := make(chan error, 1)
	go func() { answered <- roundTrip(conn) }()
	holds := func(set string) bool {
		return strings.Contains(s.run(s.servers[2], "nft", "list set netdev "+RelayTable+" "+set), "elements")
	}
	testenv.Await(t, "a retransmission", func() bool { return holds("repeated4") })

	r.Watch = false
	s.handOver(r)
	testenv.Await(t, "the fifth copy", func() bool { return s.tally(r).Segments >= 4 })
	r.Watch = true
	s.handOver(r)
	if holds("repeated4") {
		t.Error("the retransmission is remembered")
	}
	s.run(s.client, "nft", "flush ruleset")
	testenv.Must(t, <-answered)
}

// Keepalives, window probes and the ACKs of a client with a zero window repeat too, but have at most a byte of data.
func TestOnlyRepeatedDataCountsAsARetransmission(t *testing.T) {
	forEachNetwork(t, func(r ring) {
		r.addTeamed(1)
		watched := r.relayTo(2)
		watched.Watch = true
		r.mustIn(r.servers[1], func() error {
			_, err := Set(r.Context(), []Relay{watched})
			return err
		})
		frames := 0
		for what, p := range r.strays() {
			if p.Protocol != tcp {
				continue
			}
			p.Payload = append(p.Payload, 0)
			r.send(p, p)
			frames += 2
			r.wantRelayed("keepalives: "+what, frames)
			p.Payload = append(p.Payload, make([]byte, longestTCPHeader)...)
			r.send(p, p)
			frames += 1 + 3
			r.wantRelayed("data: "+what, frames)
		}
		saved := r.run(r.servers[1], "nft", "list ruleset")
		r.run(r.servers[1], "nft", "flush ruleset\n"+saved)
	})
}
