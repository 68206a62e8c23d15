package stories

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/vrrp"
)

// stranger is another machine on the link of the directors. It knows everything but their key.
type stranger struct {
	*keyed
	ns   *lab.Namespace
	own  netip.Addr
	conn *packet.Conn

	mu    sync.Mutex
	heard []rawip.Packet // the adverts of the directors
}

// connectStranger adds the machine, which records all adverts from now on.
func (k *keyed) connectStranger() *stranger {
	k.t.Helper()
	const number = 66
	s := &stranger{keyed: k, own: lab.Host(lab.IPv4.Segment, number)}
	var err error
	s.ns, err = lab.NewNamespace(filepath.Base(namespacePath(k.Cluster, "stranger")))
	k.must(err)
	k.t.Cleanup(s.ns.Close)
	switchNS := k.Node(lab.Switch).NS
	k.must(lab.Connect(s.ns, switchNS, "stranger", lab.MAC(number)))
	k.must(lab.Enslave(switchNS, "stranger"))
	address := lab.HostPrefix(lab.IPv4.Segment, number)
	k.must(lab.AddAddress(s.ns, lab.Interface, address))
	err = s.ns.Do(func() error {
		ifi, err := net.InterfaceByName(lab.Interface)
		if err != nil {
			return err
		}
		s.conn, err = packet.Listen(ifi, packet.Datagram, unix.ETH_P_IP, nil)
		return err
	})
	k.must(err)
	k.t.Cleanup(func() { _ = s.conn.Close() })
	go s.record()
	return s
}

func (s *stranger) record() {
	buffer := make([]byte, 2048)
	for {
		n, _, err := s.conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		if p, ok := rawip.Parse(buffer[:n]); ok && p.Protocol == vrrp.Protocol {
			p.Payload = slices.Clone(p.Payload)
			s.mu.Lock()
			s.heard = append(s.heard, p)
			s.mu.Unlock()
		}
	}
}

// send sends a packet to the directors that seems to come from another address.
func (s *stranger) send(from netip.Addr, protocol uint8, payload []byte) {
	s.t.Helper()
	p := rawip.Packet{
		Source:      from,
		Destination: vrrp.Group,
		Protocol:    protocol,
		TTL:         255,
		Payload:     payload,
	}
	groupMAC := net.HardwareAddr{1, 0, 0x5e, 0, 0, 0x12}
	_, err := s.conn.WriteTo(p.Encode(), &packet.Addr{HardwareAddr: groupMAC})
	s.must(err)
}

// awaitKey waits until the master signs with a key.
func (s *stranger) awaitKey(key string) {
	s.t.Helper()
	s.await("adverts that are signed with another key", func(context.Context) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		last := s.heard[len(s.heard)-1].Payload
		const keyIDFromEnd = 27 // the signature at the end of the advert contains the number of its key
		idOffset := len(last) - keyIDFromEnd
		id := fmt.Sprint(last[idOffset])
		if id != keyID(key) {
			return fmt.Errorf("key %s signs, want %s", id, keyID(key))
		}
		return nil
	})
}

// disturb replays and forges adverts for some intervals, and then forges the messages and requests of a director.
func (s *stranger) disturb() {
	s.t.Helper()
	s.mu.Lock()
	heard := slices.Clone(s.heard)
	s.mu.Unlock()
	senders := []netip.Addr{s.own, s.d1.Address, s.d2.Address}
	for range 5 {
		for _, r := range heard {
			s.send(r.Source, vrrp.Protocol, r.Payload)
		}
		for _, from := range senders {
			for _, priority := range []uint8{0, 254} {
				advert := vrrp.Packet{
					VRID:      lab.RouterID,
					Priority:  priority,
					Interval:  s.Spec.Lab.Interval,
					Addresses: s.Spec.VIPs(),
				}
				payload, err := advert.Append(nil, from, vrrp.Group)
				s.must(err)
				s.send(from, vrrp.Protocol, payload)
				// Send it again, with the signature of another advert.
				last := heard[len(heard)-1].Payload
				signature := last[len(payload):]
				s.send(from, vrrp.Protocol, append(payload, signature...))
			}
		}
		s.must(syncx.Sleep(s.t.Context(), s.Spec.Lab.Interval))
	}
	for _, from := range senders {
		s.forgeMessages(from)
	}
	s.forgeRequests()
	var sent time.Time
	s.await("both nodes to name the machine, and to find the pair well", func(ctx context.Context) error {
		if time.Since(sent) >= peermsg.Every {
			sent = time.Now()
			s.forgeMessages(s.own)
		}
		for _, n := range []*lab.Node{s.d1, s.d2} {
			status, err := n.Status(ctx)
			if err != nil {
				return err
			}
			problems := strings.Join(status.Problems, "\n")
			named := strings.Contains(problems, s.own.String())
			if !status.Pair.Well() || !named {
				return fmt.Errorf("%s: %s %q", n.Name, status.Pair.Text, status.Problems)
			}
		}
		return nil
	})
}

// forgeMessages sends messages between directors.
func (s *stranger) forgeMessages(from netip.Addr) {
	s.t.Helper()
	rs2 := lab.Host(lab.IPv4.Segment, lab.HostReal+1)
	for _, n := range []*lab.Node{s.d1, s.d2} {
		datagrams, err := peermsg.Encode(peermsg.Message{
			Node:         n.Name,
			RunID:        "made up by " + from.String() + " for " + n.Name,
			Seq:          1 << 40,
			ConfigDigest: "another",
			Addresses:    s.Spec.VIPs(), // without them, it could be a node of another pair with the same names
			Maintenance:  true,
			Reason:       "made up",
			Routers:      []peermsg.Router{{Name: lab.RouterName, State: "master", Priority: 254}},
			Overrides:    []peermsg.Override{{Service: "udp", Real: rs2.String(), What: "disable"}},
		})
		s.must(err)
		for _, d := range datagrams {
			const headerLength = 8
			length := headerLength + len(d)
			header := binary.BigEndian.AppendUint16(nil, peermsg.Port)   // source
			header = binary.BigEndian.AppendUint16(header, peermsg.Port) // destination
			header = binary.BigEndian.AppendUint16(header, uint16(length))
			header = binary.BigEndian.AppendUint16(header, 0) // no checksum
			s.send(from, rawip.UDP, append(header, d...))
		}
	}
}

// dial connects to the port at which a director answers the other one.
func (s *stranger) dial(ctx context.Context, n *lab.Node) (conn net.Conn, err error) {
	director := netip.AddrPortFrom(n.Address, peermsg.Port)
	err = s.ns.Do(func() error {
		var dialer net.Dialer
		conn, err = dialer.DialContext(ctx, "tcp4", director.String())
		return err
	})
	return conn, err
}

// forgeRequests sends the requests of a director, without the key.
func (s *stranger) forgeRequests() {
	s.t.Helper()
	key := secret.Key{ID: 1, Secret: secret.Text(strings.Repeat("a", 32))}
	guessed, err := peermsg.TLS([]secret.Key{key})
	s.must(err)
	guessed.VerifyConnection = nil
	rs2 := lab.Host(lab.IPv4.Segment, lab.HostReal+1)
	for _, n := range []*lab.Node{s.d1, s.d2} {
		tests := map[string]func(net.Conn) net.Conn{
			"without TLS":      func(c net.Conn) net.Conn { return c },
			"with another key": func(c net.Conn) net.Conn { return tls.Client(c, guessed) },
		}
		for how, secure := range tests {
			client := api.NewPartner(n.Name, "mallory", func(ctx context.Context) (net.Conn, error) {
				conn, err := s.dial(ctx, n)
				if err != nil {
					s.t.Errorf("%s cannot be reached: %v", n.Name, err)
					return nil, err
				}
				return secure(conn), nil
			})
			ctx := timeoutContext(s.t, patience)
			order := api.OverrideRecord{
				Service:  "udp",
				Real:     rs2.String(),
				Override: api.Override{What: "disable"},
				Stamp:    1 << 60,
			}
			exchange := api.Exchange{Node: "d1", At: time.Now(), Overrides: []api.OverrideRecord{order}}
			_, exchangeErr := client.Exchange(ctx, exchange)
			change := &api.Change{From: "d1", Files: []config.Text{{Text: "x"}}}
			_, applyErr := client.Apply(ctx, api.ReconfigureRequest{Change: change})
			_, keepErr := client.Keep(ctx)
			if exchangeErr == nil || applyErr == nil || keepErr == nil {
				s.t.Errorf("%s answers a machine %s: %v, %v, %v", n.Name, how, exchangeErr, applyErr, keepErr)
			}
		}
	}
}
