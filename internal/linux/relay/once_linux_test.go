package relay

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/google/nftables/expr"
	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// network has the addresses of a ring in one IP family.
type network struct {
	family       family
	host         string     // the format of the address of a host with a number
	vip, outside netip.Addr // outside is behind the switch's own address
}

var networks = map[string]network{
	"IPv4": {ipv4, "192.0.2.%d", vip, netip.MustParseAddr("198.51.100.7")},
	"IPv6": {ipv6, "2001:db8::%d", netip.MustParseAddr("2001:db8::100"), netip.MustParseAddr("2001:db8:c::7")},
}

func (n network) address(number byte) netip.Addr {
	return netip.MustParseAddr(fmt.Sprintf(n.host, number))
}

// straySender is the number of the host whose packets the switch counts. It stands for a client or a real server.
const straySender = 11

// ring is a segment whose servers all accept the VIP and have no connection. No daemon takes part, so nothing but the
// rules can end a loop.
type ring struct {
	*segment
	network
}

// newRing builds the switch. It counts the stray packets that servers send to servers, and ends a storm.
func newRing(t *testing.T, n network) ring {
	r := ring{&segment{T: t, client: testenv.NewNetns(t), servers: map[byte]*testenv.Netns{}}, n}
	var trial error
	r.client.Do(t, func() { trial = Try() })
	testenv.Needs(t, "relay", trial)
	r.run(r.client, "ip", "link add lan up address 02:00:00:00:00:09 type bridge")
	r.run(r.client, "nft", `table netdev switch {
		counter relayed {}; counter lowered {}; counter teamed {}; quota storm { over 100 kbytes; };
		chain stray {
			ether daddr != 02:00:00:00:00:01-02:00:00:00:00:03 return; counter name relayed;
			ip ttl 31-32 counter name lowered; ip6 hoplimit 31-32 counter name lowered;
			ether saddr != 02:00:00:00:00:01-02:00:00:00:00:03 counter name teamed;
			quota name storm drop; };
		chain watch { ip saddr 192.0.2.11 jump stray; ip6 saddr 2001:db8::11 jump stray; }; }`)
	return r
}

// plug connects a port of a server to the switch. The switch applies a further rule to its frames.
func (r ring) plug(number byte, port, rule string) {
	r.client.Connect(r.T, port, r.servers[number])
	r.run(r.client, "ip", "link set "+port+" master lan up")
	r.run(r.client, "nft", fmt.Sprintf(`table netdev switch { chain %s {
		type filter hook ingress device %[1]s priority 0; %s; jump watch; }; }`, port, rule))
}

// addTeamed adds servers whose frames arrive with the MAC address of a second port, as from a team of adapters.
func (r ring) addTeamed(numbers ...byte) {
	for _, number := range numbers {
		r.servers[number] = testenv.NewNetns(r.T)
		port := fmt.Sprint("port", number)
		r.plug(number, port, fmt.Sprintf("ether saddr set 02:00:00:00:01:0%d", number))
		r.run(r.servers[number], "ip", fmt.Sprintf("link set %s name eth0 address 02:00:00:00:00:0%d", port, number))
		r.configure(number)
	}
}

// configure makes a server a router that accepts the VIP. It knows its neighbors, so it sends each packet immediately.
func (r ring) configure(number byte) {
	own := r.address(number)
	script := fmt.Sprintf("link set eth0 up\naddress add %s dev eth0 nodad\n", netip.PrefixFrom(own, own.BitLen()-8))
	for _, other := range []byte{1, 2, 3, 9} {
		script += fmt.Sprintf("neighbour add %s lladdr 02:00:00:00:00:0%d dev eth0\n", r.address(other), other)
	}
	script += fmt.Sprintf("route add default via %s\nroute add local %s dev lo", r.address(9), r.vip)
	r.run(r.servers[number], "ip", script)
	for _, path := range []string{"ipv4/ip_forward", "ipv6/conf/all/forwarding"} {
		r.mustIn(r.servers[number], func() error { return os.WriteFile("/proc/sys/net/"+path, []byte("1"), 0) })
	}
}

// relayTo returns a relay with every kind of rule. Port 81 belongs to IPVS, with a NAT real server.
func (r ring) relayTo(to byte) Relay {
	service := PortRange{Protocol: tcp, From: 81, To: 81}
	relay := relayTo(to)
	relay.Address = r.vip
	relay.Services = Ports{service}
	relay.IPVS = Unknown{
		Via:     r.address(to),
		Ports:   relay.Services,
		Servers: []Server{{Address: r.address(straySender), Ports: service}},
	}
	return relay
}

func (r ring) relay(from, to byte) {
	r.mustIn(r.servers[from], func() error {
		_, err := Set(r.Context(), []Relay{r.relayTo(to)})
		return err
	})
}

// stray returns a TCP segment of a connection that nobody knows.
func (r ring) stray(from uint16, to netip.AddrPort) rawip.Packet {
	const fiveWords, ack = 5 << 4, 0x10
	header := make([]byte, 20)
	binary.BigEndian.PutUint16(header[sourcePortAt:], from)
	binary.BigEndian.PutUint16(header[destinationPortAt:], to.Port())
	header[flagsAt-1], header[flagsAt] = fiveWords, ack
	return rawip.Packet{Source: r.address(straySender), Destination: to.Addr(), Protocol: tcp, TTL: 64, Payload: header}
}

// strays returns a packet for each rule that relays.
func (r ring) strays() map[string]rawip.Packet {
	tooBig := r.stray(0, netip.AddrPortFrom(r.vip, 0))
	tooBig.Protocol = r.family.icmp
	copy(tooBig.Payload, r.family.tooBig)
	return map[string]rawip.Packet{
		"segment for a proxy": r.stray(4444, netip.AddrPortFrom(r.vip, 80)),
		"segment for IPVS":    r.stray(4444, netip.AddrPortFrom(r.vip, 81)),
		"NAT reply":           r.stray(81, netip.AddrPortFrom(r.outside, 4444)),
		"ICMP error":          tooBig,
	}
}

// send sends packets to the first server.
func (r ring) send(packets ...rawip.Packet) {
	r.mustIn(r.client, func() error {
		lan, err := rawip.Interface("lan")
		if err != nil {
			return err
		}
		conn, err := packet.Listen(lan, packet.Datagram, int(r.family.etherType), nil)
		if err != nil {
			return err
		}
		defer conn.Close()
		for _, p := range packets {
			first := &packet.Addr{HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 1}}
			if _, err := conn.WriteTo(p.Encode(), first); err != nil {
				return err
			}
		}
		return nil
	})
}

var packetsInCounter = regexp.MustCompile(`packets (\d+)`)

func (r ring) counted(counter string) int {
	listing := r.run(r.client, "nft", "list counter netdev switch "+counter)
	n, err := strconv.Atoi(packetsInCounter.FindStringSubmatch(listing)[1])
	testenv.Must(r.T, err)
	return n
}

// wantRelayed checks how many frames the servers have sent to each other so far.
func (r ring) wantRelayed(what string, want int) {
	r.Helper()
	testenv.Await(r.T, "the relay of the "+what, func() bool { return r.counted("relayed") >= want })
	if got := r.counted("relayed"); got != want {
		r.Fatalf("after the %s, the servers have relayed %d frames, want %d", what, got, want)
	}
}

func forEachNetwork(t *testing.T, test func(r ring)) {
	for name, n := range networks {
		t.Run(name, func(t *testing.T) { test(newRing(t, n)) })
	}
}

func TestKernelRelaysEachPacketOnceInARingOfThree(t *testing.T) {
	forEachNetwork(t, func(r ring) {
		r.addTeamed(1, 2, 3)
		r.relay(1, 2)
		r.relay(2, 3)
		r.relay(3, 1)
		sent := 0
		for what, p := range r.strays() {
			r.send(p)
			sent++
			r.wantRelayed(what, sent)
		}
		// The kernel takes one more off a packet for IPVS. A NAT reply needs the rest to reach its client.
		if got := r.counted("lowered"); got != sent {
			r.Errorf("%d of %d frames have a TTL of 31 or 32", got, sent)
		}
	})
}

func TestKernelRelaysOnlyPacketsWithATTLAbove32(t *testing.T) {
	forEachNetwork(t, func(r ring) {
		r.addTeamed(1)
		r.relay(1, 2)
		low := r.strays()["segment for a proxy"]
		high := low
		low.TTL, high.TTL = 32, 33
		r.send(low, high, high)
		r.wantRelayed("three segments", 2)
	})
}

func TestKernelRelaysEachPacketOnceBetweenBonds(t *testing.T) {
	r := newRing(t, networks["IPv4"])
	for _, number := range []byte{1, 2} {
		r.servers[number] = testenv.NewNetns(t)
		bond := netlink.NewLinkBond(netlink.LinkAttrs{Name: "eth0", TxQLen: -1})
		bond.Mode = netlink.BOND_MODE_BALANCE_ALB
		bond.TlbDynamicLb = 0 // so the ports of a segment choose its link, and the load doesn't
		bond.XmitHashPolicy = netlink.BOND_XMIT_HASH_POLICY_LAYER3_4
		var err error
		r.servers[number].Do(t, func() { err = netlink.LinkAdd(bond) })
		testenv.Lacks(t, "bonding", err)
		testenv.Must(t, err)
		for link := range 2 {
			port := fmt.Sprintf("port%d%d", number, link)
			r.plug(number, port, "")
			r.run(r.servers[number], "ip", fmt.Sprintf("link set %s address 02:00:00:00:0%d:0%d", port, link, number))
			r.run(r.servers[number], "ip", "link set "+port+" master eth0")
		}
		r.configure(number)
	}
	r.relay(1, 2)
	r.relay(2, 1)

	// A bond takes a moment to start using its links.
	var segments []rawip.Packet
	for port := range uint16(32) {
		segments = append(segments, r.stray(4000+port, netip.AddrPortFrom(vip, 80)))
	}
	testenv.Await(t, "a frame from the second link of the bond", func() bool {
		r.send(segments...)
		return r.counted("teamed") > 0
	})
	before := r.counted("relayed")
	r.send(segments...)
	r.wantRelayed("segments", before+len(segments))
}

// Another release may have different rules after recordRules. If record started over because of them, the relay would
// stop for a moment, which resets connections.
func TestUpgradeReplacesTheRulesWithoutAGap(t *testing.T) {
	s := newSegment(t)
	s.mustIn(s.servers[2], func() error {
		chain, err := newRelayChain(relayTo(1))
		if err != nil {
			return err
		}
		lastRelease := relayTable([]relayChain{chain}, false /* complete */)
		fromOldMaster := nft.MatchBytes(expr.PayloadBaseLLHeader, sourceMACAt, chain.To[:])
		extra := slices.Concat(isEthernet(), fromOldMaster, verdict(expr.VerdictAccept))
		lastRelease.Chains[0].Rules = append(chain.recordRules(), extra)
		if _, err := nft.Sync(t.Context(), lastRelease); err != nil {
			return err
		}
		startsOver, err := record(t.Context(), []relayChain{chain})
		if startsOver {
			t.Error("the first stage has replaced the rules")
		}
		return err
	})
	if changed := s.relay(2, 1); !changed {
		t.Error("the extra rule has stayed")
	}
}
