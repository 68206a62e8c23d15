package relay

import (
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// filterPath makes rp_filter drop the client's packets on the first server.
func filterPath(s *segment) {
	s.run(s.servers[1], "ip", "address flush dev eth0")
	s.mustIn(s.servers[1], func() error {
		return os.WriteFile("/proc/sys/net/ipv4/conf/all/rp_filter", []byte("1"), 0)
	})
}

func TestOldMasterCountsOnlyTheSegmentsThatItAccepts(t *testing.T) {
	nothing := func(*segment) {}
	translate := func(s *segment) {
		s.run(s.servers[1], "nft", `table ip docker { chain c { type nat hook prerouting priority dstnat;
			tcp dport 80 dnat to 192.0.2.1; }; }`)
	}
	filterPort := func(s *segment) {
		s.run(s.client, "nft", `table netdev lossy { chain c { type filter hook ingress device port2 priority 0;
			ip saddr 192.0.2.9 drop; }; }`)
	}
	firewall := func(rules string) func(*segment) {
		return func(s *segment) {
			s.run(s.servers[1], "nft", "table inet fw { chain c { type filter hook input priority 10; "+rules+"; }; }")
		}
	}
	closePort := firewall("tcp dport 80 drop")
	tests := map[string]struct {
		setUp, obstruct    func(*segment)
		firewalled, arrive bool
	}{
		"socket":                {nothing, nothing, false, true},
		"destination NAT":       {translate, nothing, false, true},
		"filtered port":         {nothing, filterPort, false, false},
		"rp_filter":             {nothing, filterPath, false, false},
		"stray segments":        {nothing, closePort, false, true},
		"closed port":           {nothing, closePort, true, false},
		"closed to new clients": {firewall("ct state established accept"), closePort, true, true},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			hidden := Hidden{Address: vip, In: "eth0", Firewalled: test.firewalled}
			s := newSegment(t)
			test.setUp(s)
			s.sendTo(1)
			conn := s.connect()
			s.relay(2, 1)
			s.sendTo(2)
			test.obstruct(s)
			s.mustIn(s.servers[1], func() error {
				if _, err := Received(hidden); !errors.Is(err, ErrNoCounter) {
					t.Errorf("before the rules: error %v, want %v", err, ErrNoCounter)
				}
				_, err := Hide(t.Context(), []Hidden{hidden})
				return err
			})

			var relayed, received uint64
			testenv.Await(t, "relayed segments", func() bool {
				_, err := conn.Write([]byte{1})
				testenv.Must(t, err)
				s.mustIn(s.servers[2], func() error {
					tally, err := Relayed(relayTo(1))
					relayed = tally.Segments
					return err
				})
				return relayed >= 3
			})
			s.mustIn(s.servers[1], func() (err error) {
				received, err = Received(hidden)
				return err
			})
			if arrived := received > 0; arrived != test.arrive {
				t.Errorf("%d of %d relayed segments were received", received, relayed)
			}
		})
	}
}

func TestSegmentThatIsDroppedDuringAReadingDoesNotCount(t *testing.T) {
	s := newSegment(t)
	filterPath(s)
	s.sendTo(1)
	hidden := Hidden{Address: vip, In: "eth0"}
	s.mustIn(s.servers[1], func() error {
		_, err := Hide(t.Context(), []Hidden{hidden})
		return err
	})
	s.keepSending()

	const segments = 200
	deadline := time.Now().Add(testenv.Patience)
	s.mustIn(s.servers[1], func() error {
		for time.Now().Before(deadline) {
			received, errReceived := Received(hidden)
			arrived, errArrived := hidden.counterAt(beforeDNAT).read()
			if err := errors.Join(errReceived, errArrived); err != nil {
				return err
			}
			if received > 0 {
				return fmt.Errorf("%d of %d dropped segments count as received", received, arrived)
			}
			if arrived >= segments {
				return nil
			}
		}
		return errors.New("too few segments have arrived")
	})
}

// keepSending makes the client send a TCP segment every millisecond, until the test ends.
func (s *segment) keepSending() {
	var raw net.Conn
	s.mustIn(s.client, func() (err error) {
		raw, err = net.Dial("ip4:tcp", vip.String())
		return err
	})
	var sending sync.WaitGroup
	sending.Go(func() {
		header := make([]byte, 20)
		for range time.Tick(time.Millisecond) {
			if _, err := raw.Write(header); err != nil {
				return
			}
		}
	})
	s.Cleanup(func() {
		_ = raw.Close()
		sending.Wait()
	})
}
