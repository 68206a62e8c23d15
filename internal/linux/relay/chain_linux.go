package relay

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
)

// maxRecorded is how many connections of one family a relay can record. Each takes about 100 bytes.
const maxRecorded = 1<<20 - 1

// family is what the rules need to know of a version of IP.
type family struct {
	set                     string // the name of the set with the connections of this host
	table                   nftables.TableFamily
	etherType               uint16
	address                 nftables.SetDatatype
	sourceAt, destinationAt uint32 // the offsets of the addresses in the IP header
	ttlAt                   uint32 // the offset of the TTL or hop limit
	checksumAt              uint32 // the offset of the header checksum; zero if there is none
	icmp                    byte   // the protocol number of ICMP
	tooBig                  []byte // the type and code of the ICMP error
}

var (
	ipv4 = family{
		set:           "own4",
		table:         nftables.TableFamilyIPv4,
		etherType:     unix.ETH_P_IP,
		address:       nftables.TypeIPAddr,
		sourceAt:      12,
		destinationAt: 16,
		ttlAt:         8,
		checksumAt:    10,
		icmp:          unix.IPPROTO_ICMP,
		tooBig:        []byte{3, 4}, // destination unreachable, fragmentation needed
	}
	ipv6 = family{
		set:           "own6",
		table:         nftables.TableFamilyIPv6,
		etherType:     unix.ETH_P_IPV6,
		address:       nftables.TypeIP6Addr,
		sourceAt:      8,
		destinationAt: 24,
		ttlAt:         7,
		icmp:          unix.IPPROTO_ICMPV6,
		tooBig:        []byte{2, 0}, // packet too big
	}
)

func familyOf(address netip.Addr) family {
	if address.Is6() {
		return ipv6
	}
	return ipv4
}

// ownSet returns the set with the connections of this host.
func (f family) ownSet() nft.Set {
	port := nftables.TypeInetService
	key := nftables.MustConcatSetType(f.address, port, f.address, port)
	return nft.Set{Name: f.set, Key: key, Capacity: maxRecorded}
}

// fullSet has an element once a connection could not be recorded.
var fullSet = nft.Set{Name: "full", Key: nftables.TypeInetProto, Capacity: 1}

// The offsets in an Ethernet header.
const (
	destinationMACAt = 0
	sourceMACAt      = 6
)

// relayChain is the chain of one Relay. All chains of a table share its sets.
type relayChain struct {
	Relay
	family family
	index  uint32  // the index of the interface Relay.Out
	mac    [6]byte // the MAC address of the interface Relay.Out
}

func newRelayChain(r Relay) (relayChain, error) {
	out, err := netlink.LinkByName(r.Out)
	if err != nil {
		return relayChain{}, fmt.Errorf("reading the interface %s: %w", r.Out, err)
	}
	c := relayChain{Relay: r, family: familyOf(r.Address), index: uint32(out.Attrs().Index)}
	copy(c.mac[:], out.Attrs().HardwareAddr)
	return c, nil
}

// keyOf returns the key of a connection in family.ownSet. Each part is padded to a multiple of four bytes.
func keyOf(c tcpconn.Connection) []byte {
	padding := []byte{0, 0}
	return slices.Concat(
		c.Remote.Addr().AsSlice(), be16(c.Remote.Port()), padding,
		c.Local.Addr().AsSlice(), be16(c.Local.Port()), padding,
	)
}

// loadKey loads the addresses and ports of a segment into registers, in the form of keyOf.
func (c relayChain) loadKey() []expr.Any {
	size := c.family.address.Bytes
	words := size / 4 // the registers that an address fills; a port fills one
	return []expr.Any{
		load(register(0), expr.PayloadBaseNetworkHeader, c.family.sourceAt, size),
		load(register(words), expr.PayloadBaseTransportHeader, sourcePortAt, 2),
		load(register(words+1), expr.PayloadBaseNetworkHeader, c.family.destinationAt, size),
		load(register(2*words+1), expr.PayloadBaseTransportHeader, destinationPortAt, 2),
	}
}

// register returns the number by which the kernel lists the register at an offset, in words of four bytes.
func register(word uint32) uint32 {
	if word%4 == 0 {
		return unix.NFT_REG_1 + word/4
	}
	return unix.NFT_REG32_00 + word
}

func (c relayChain) allRules() []nft.Rule { return slices.Concat(c.recordRules(), c.forwardRules()) }

// recordRules returns the rules that accept all packets except those that may have to be relayed:
//
//	meta pkttype != host accept
//	meta protocol != ip accept
//	ip daddr != ADDRESS accept
//	tcp dport SERVICES accept
//	tcp flags & syn != 0 add @own4 { ip saddr . tcp sport . ip daddr . tcp dport } accept
//	tcp flags & syn != 0 add @full { meta l4proto } accept
//	ether saddr TO accept
//
// These rules must stay the same from one release to the next. If an upgrade finds different ones, record starts over,
// and the other host's connections are reset until it's done.
func (c relayChain) recordRules() []nft.Rule {
	const syn = 0x02
	accept := verdict(expr.VerdictAccept)
	notForThisHost := meta(expr.MetaKeyPKTTYPE, expr.CmpOpNeq, unix.PACKET_HOST)
	otherFamily := meta(expr.MetaKeyPROTOCOL, expr.CmpOpNeq, be16(c.family.etherType)...)
	otherAddress := []expr.Any{
		load(1, expr.PayloadBaseNetworkHeader, c.family.destinationAt, c.family.address.Bytes),
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: c.Address.AsSlice()},
	}
	rules := []nft.Rule{
		slices.Concat(notForThisHost, accept),
		slices.Concat(otherFamily, accept),
		slices.Concat(c.isFamily(), otherAddress, accept),
	}
	for _, r := range c.Services {
		if r.Protocol == tcp {
			rules = append(rules, slices.Concat(c.isProtocol(tcp), toPorts(r), accept))
		}
	}

	flags := load(1, expr.PayloadBaseTransportHeader, flagsAt, 1)
	isSYN := slices.Concat(c.isProtocol(tcp), nft.HasAnyBit(flags, []byte{syn}))
	return append(rules,
		slices.Concat(isSYN, c.loadKey(), addTo(c.family.set), accept),
		slices.Concat(isSYN, loadProtocol(), addTo(fullSet.Name), accept),
		slices.Concat(c.fromOtherHost(), accept))
}

// forwardRules returns the rules that relay. Both hosts get an ICMP error about the size of packets, because either may have
// caused it.
//
//	ip ttl <= 32 accept
//	icmp type destination-unreachable icmp code frag-needed COPY
//	ip saddr . tcp sport . ip daddr . tcp dport != @own4 meta l4proto != @full counter COPY drop
//
// COPY is: ip ttl set 32 ether daddr set TO ether saddr set OWN dup to OUT. With the client's MAC address as the source,
// switches would learn that the client is here.
func (c relayChain) forwardRules() []nft.Rule {
	sendCopy := slices.Concat(
		c.family.markRelayed(),
		store(expr.PayloadBaseLLHeader, destinationMACAt, c.To[:]),
		store(expr.PayloadBaseLLHeader, sourceMACAt, c.mac[:]),
		[]expr.Any{
			&expr.Immediate{Register: 1, Data: binary.NativeEndian.AppendUint32(nil, c.index)},
			&expr.Dup{RegDev: 1, IsRegDevSet: true},
		})
	tooBig := nft.MatchBytes(expr.PayloadBaseTransportHeader, 0, c.family.tooBig)
	notRecorded := slices.Concat(c.loadKey(), notIn(c.family.set))
	recordComplete := slices.Concat(loadProtocol(), notIn(fullSet.Name))
	drop := verdict(expr.VerdictDrop)
	return []nft.Rule{
		slices.Concat(c.isFamily(), c.family.wasRelayed(), verdict(expr.VerdictAccept)),
		slices.Concat(isEthernet(), c.isProtocol(c.family.icmp), tooBig, sendCopy),
		slices.Concat(isEthernet(), c.isProtocol(tcp), notRecorded, recordComplete, counter(), sendCopy, drop),
	}
}

// isFamily matches the version of IP. Each rule repeats that, so that the program nft can name the fields.
func (c relayChain) isFamily() []expr.Any {
	return meta(expr.MetaKeyPROTOCOL, expr.CmpOpEq, be16(c.family.etherType)...)
}

// isProtocol matches the version of IP and a transport protocol.
func (c relayChain) isProtocol(protocol byte) []expr.Any {
	return slices.Concat(c.isFamily(), meta(expr.MetaKeyL4PROTO, expr.CmpOpEq, protocol))
}

// ingressChainName returns a name that differs for each interface, as nft.Chain.Device demands.
func ingressChainName(r Relay) string { return chainName([]any{r.Address, r.In}) }

func isEthernet() []expr.Any {
	ethernet := binary.NativeEndian.AppendUint16(nil, unix.ARPHRD_ETHER)
	return meta(expr.MetaKeyIIFTYPE, expr.CmpOpEq, ethernet...)
}

func loadProtocol() []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register(0)}}
}

// addTo adds the loaded element to a set. If that fails, the rule does not match.
func addTo(set string) []expr.Any {
	return []expr.Any{&expr.Dynset{
		SrcRegKey: register(0),
		SetName:   set,
		Operation: unix.NFT_DYNSET_OP_ADD,
	}}
}

func notIn(set string) []expr.Any {
	return []expr.Any{&expr.Lookup{SourceRegister: register(0), SetName: set, Invert: true}}
}
