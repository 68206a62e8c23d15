package facts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/vrrp"
)

// LookAround observes the network for want.For. It probes for the hosts that answer for the addresses in want, listens
// for VRRP adverts and measures scheduling delays, all at the same time. If want asks for it, it also tests the
// firewall and connects to services. The probes don't change which MAC address other hosts use for an address.
//
// It always returns a Segment, and lists whatever it couldn't observe in Unknown. It needs CAP_NET_RAW.
func LookAround(ctx context.Context, want Look) *Segment {
	s := &Segment{Owners: map[Question][]arp.Answer{}, Listened: want.For}
	var mu sync.Mutex // guards s while the observations run
	recordError := func(what string, err error) {
		if err != nil {
			s.Unknown = append(s.Unknown, Unknown{what, err.Error()})
		}
	}

	// The trace stays on while we listen, so it also catches real adverts and messages between the nodes.
	finish := s.observeFirewall(ctx, want.Packets)
	var wait sync.WaitGroup
	for _, q := range slices.Concat(want.Ask, want.Own) {
		wait.Go(func() {
			answers, err := arp.Probe(ctx, q.Interface, q.Address, want.For)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				s.Owners[q] = answers
			}
			recordError("which host has "+q.Address.String(), err)
		})
	}
	for _, name := range want.Listen {
		for _, family := range []vrrp.Family{vrrp.IPv4, vrrp.IPv6} {
			wait.Go(func() {
				heard, err := listenVRRP(ctx, name, family, want)
				mu.Lock()
				defer mu.Unlock()
				s.Adverts = append(s.Adverts, heard...)
				recordError("the VRRP adverts on "+name, err)
			})
		}
	}
	wait.Go(func() { s.Late = lateness(ctx, want.For) })
	for _, service := range want.Connect {
		if s.Answers == nil {
			s.Answers = make(map[netip.AddrPort]bool)
		}
		s.Answers[service] = snat.Answers(ctx, service)
	}
	wait.Wait()
	finish()

	slices.SortFunc(s.Adverts, func(a, b Advert) int { return a.Source.Compare(b.Source) })
	var err error
	s.Clock, err = readClock()
	recordError("the state of the clock", err)
	return s
}

// maxAdvertSize is how many bytes of an advert are captured.
const maxAdvertSize = 2048

// maxAdverts caps the adverts kept per interface and IP family, so that a hostile host can't exhaust our memory. It
// leaves room for two masters on every VRID.
const maxAdverts = 512

// listenVRRP listens on the named interface for want.For, and returns the distinct VRRP adverts it heard in one IP
// family.
func listenVRRP(ctx context.Context, name string, family vrrp.Family, want Look) ([]Advert, error) {
	listening, cancel := context.WithTimeout(ctx, want.For)
	defer cancel()
	var heard []Advert
	err := hearAdverts(listening, name, family, want.OwnAdverts, func(a Advert, _ vrrp.Datagram) {
		known := slices.ContainsFunc(heard, func(h Advert) bool { return h.VRID == a.VRID && reflect.DeepEqual(h, a) })
		if !known && len(heard) < maxAdverts {
			heard = append(heard, a)
		}
	})
	return heard, cmp.Or(err, ctx.Err())
}

// HearAdverts calls sink for each VRRP advert of one IP family that arrives on the named interface, until ctx is done.
// It only returns an error if it can't start listening.
func HearAdverts(ctx context.Context, name string, family vrrp.Family, sink AdvertSink) error {
	return hearAdverts(ctx, name, family, false /* alsoSent */, sink)
}

// hearAdverts implements HearAdverts. If alsoSent is true, it includes the adverts that this host sends.
func hearAdverts(ctx context.Context, name string, family vrrp.Family, alsoSent bool, sink AdvertSink) error {
	ifi, err := net.InterfaceByName(name)
	if err != nil {
		return err
	}
	etherType := rawip.EtherIPv4
	protocolAt := uint32(9) // the offset of Protocol in the IPv4 header
	if family == vrrp.IPv6 {
		etherType = rawip.EtherIPv6
		protocolAt = 6 // the offset of Next Header
	}
	leave := joinGroup(ifi, family.Group())
	defer leave()
	onlyVRRP := []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtProto},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(etherType), SkipFalse: 3},
		bpf.LoadAbsolute{Off: protocolAt, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: vrrp.Protocol, SkipFalse: 1},
		bpf.RetConstant{Val: maxAdvertSize},
		bpf.RetConstant{Val: 0},
	}
	if alsoSent {
		etherType = unix.ETH_P_ALL // only ETH_P_ALL sockets see outgoing packets
	}
	conn, err := rawip.Listen(ifi, packet.Datagram, etherType, onlyVRRP)
	if err != nil {
		return err
	}

	listening, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(listening, func() { _ = conn.Close() })
	buffer := make([]byte, maxAdvertSize)
	for {
		n, _, err := conn.ReadFrom(buffer)
		if err != nil {
			return nil
		}
		if a, ok := parseAdvert(buffer[:n]); ok {
			a.Interface = name
			ip, _ := rawip.Parse(buffer[:n])
			sink(a, vrrp.Datagram{Source: ip.Source, Destination: ip.Destination, TTL: ip.TTL, Payload: ip.Payload})
		}
	}
}

// observeFirewall sends test packets through the firewall, then keeps tracing the real traffic between the nodes until
// the caller calls finish, which stores the traces in s. Each trace is numbered with its packet's index in packets, and
// a packet without a destination is skipped. It works in the calling thread's network namespace.
func (s *Segment) observeFirewall(ctx context.Context, packets []nftrace.Packet) (finish func()) {
	if len(packets) == 0 {
		return func() {}
	}
	session, err := nftrace.Start()
	if err != nil {
		s.Untraced = err.Error()
		s.Busy = errors.Is(err, nftrace.ErrBusy)
		return func() {}
	}
	before, _ := nft.Generation() // after an error, the session reports the cause
	var firstSendErr error
	for i, p := range packets {
		if p.Destination == (netip.AddrPort{}) {
			continue // a placeholder for a test that has no second packet
		}
		leave := func() {}
		ifi, err := net.InterfaceByName(p.In)
		if err == nil && p.Destination.Addr().IsMulticast() {
			leave = joinGroup(ifi, p.Destination.Addr())
		}
		sendErr := session.Send(i, p)
		firstSendErr = cmp.Or(firstSendErr, sendErr)
		leave()
	}
	after, _ := nft.Generation()
	s.Disturbed = after != before
	return func() {
		traces, stopErr := session.Stop()
		// Calculate the generation instead of reading it again, which would hide changes that others made meanwhile.
		s.Generation = after + session.Removals()
		rules, readErr := firewall.ReadRules(ctx)
		s.Redirects = rules.Redirects()
		s.StrictFilters = rules.StrictFilters()
		for _, t := range traces {
			s.PacketTraces = append(s.PacketTraces, rules.PacketTrace(t))
		}
		if err := errors.Join(firstSendErr, stopErr, readErr); err != nil {
			s.Untraced = err.Error()
		}
	}
}

// joinGroup joins a multicast group on an interface until leave is called. It ignores errors, since adverts sent to
// unicast peers arrive anyway.
func joinGroup(ifi *net.Interface, group netip.Addr) (leave func()) {
	conn, err := net.ListenMulticastUDP("udp", ifi, &net.UDPAddr{IP: group.AsSlice()})
	if err != nil {
		return func() {}
	}
	return func() { _ = conn.Close() }
}

// shortSleep is how long each sleep lasts when we measure scheduling delays.
const shortSleep = time.Millisecond

// lateness measures scheduling delay. It takes short sleeps for the duration of span, and returns the most that any of
// them overran.
func lateness(ctx context.Context, span time.Duration) time.Duration {
	largest := time.Duration(0)
	begin := time.Now()
	for time.Since(begin) < span && ctx.Err() == nil {
		slept := time.Now()
		time.Sleep(shortSleep)
		delay := time.Since(slept) - shortSleep
		largest = max(largest, delay)
	}
	return largest
}

func readClock() (*Clock, error) {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	if err != nil {
		return nil, fmt.Errorf("adjtimex: %w", err)
	}
	unsynchronised := state == unix.TIME_ERROR || t.Status&unix.STA_UNSYNC != 0
	return &Clock{Synchronised: !unsynchronised}, nil
}
