package forwardguard

import (
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
)

// Without conntrack, the rules recognize TCP replies by their flags. For other protocols, they keep a set of the hosts
// that real servers have recently sent to.
const (
	contactsSet    = "contacts"
	maxContacts    = 1 << 18
	contactTimeout = 3 * time.Minute
)

// afterIPVS is the priority of our chain. IPVS translates replies at 100, so they reach it with a VIP as their source.
const afterIPVS = 110

// family holds the parts of rules that depend on the IP family.
type family struct {
	ipv6    bool
	id      nftables.TableFamily
	address nftables.SetDatatype
	// sourceAt and destinationAt are the offsets of the addresses in the IP header.
	sourceAt, destinationAt uint32
	icmp                    byte   // the protocol number
	icmpErrors              []byte // the types of messages
}

var families = []family{
	{
		id: nftables.TableFamilyIPv4, address: nftables.TypeIPAddr, sourceAt: 12, destinationAt: 16,
		icmp: unix.IPPROTO_ICMP, icmpErrors: []byte{3, 11, 12},
	},
	{
		ipv6: true, id: nftables.TableFamilyIPv6, address: nftables.TypeIP6Addr, sourceAt: 8, destinationAt: 24,
		icmp: unix.IPPROTO_ICMPV6, icmpErrors: []byte{1, 2, 3, 4},
	},
}

// table returns the table that carries out a plan. It has no chain if the plan restricts nothing.
func (f family) table(p plan) nft.Table {
	table := nft.Table{Family: f.id, Name: TableName}
	if !p.restricts() {
		return table
	}
	if !p.tracked {
		key := nftables.MustConcatSetType(f.address, f.address, nftables.TypeInetProto)
		table.Sets = []nft.Set{{Name: contactsSet, Key: key, Capacity: maxContacts, Timeout: contactTimeout}}
	}
	table.Chains = []nft.Chain{{
		Name:     "guard",
		Type:     nftables.ChainTypeFilter,
		Hook:     *nftables.ChainHookForward,
		Priority: afterIPVS,
		Rules:    slices.Concat(f.replyRules(p), f.openingRules(p)),
	}}
	return table
}

// replyRules accept the packets of existing connections. The first rule decides nearly all packets. It needs no state,
// so a real server's TCP connections survive a takeover.
func (f family) replyRules(p plan) []nft.Rule {
	const (
		flagsAt  = 13 // in the TCP header
		ackOrRST = 0x14
		dnat     = 0x20 // IPS_DST_NAT
	)
	flags := &expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flagsAt, Len: 1}
	fromThisHost := []expr.Any{
		&expr.Fib{Register: 1, FlagSADDR: true, ResultADDRTYPE: true},
		nft.Equals(binaryutil.NativeEndian.PutUint32(unix.RTN_LOCAL)),
	}
	rules := []nft.Rule{
		accept(protocol(expr.CmpOpEq, unix.IPPROTO_TCP), nft.HasAnyBit(flags, []byte{ackOrRST})),
		accept(fromThisHost), // a service's reply, wherever its real server is
	}
	if p.tracked {
		known := binaryutil.NativeEndian.PutUint32(expr.CtStateBitESTABLISHED | expr.CtStateBitRELATED)
		forwardedPort := binaryutil.NativeEndian.PutUint32(dnat)
		return append(rules,
			accept(nft.HasAnyBit(&expr.Ct{Key: expr.CtKeySTATE, Register: 1}, known)),
			accept(nft.HasAnyBit(&expr.Ct{Key: expr.CtKeySTATUS, Register: 1}, forwardedPort)))
	}
	for _, kind := range f.icmpErrors {
		ofKind := nft.MatchBytes(expr.PayloadBaseTransportHeader, 0, []byte{kind})
		rules = append(rules, accept(protocol(expr.CmpOpEq, f.icmp), ofKind))
	}
	contacted := []expr.Any{&expr.Lookup{SourceRegister: 1, SetName: contactsSet}}
	return append(rules, accept(f.loadContact(f.destinationAt, f.sourceAt), contacted))
}

// openingRules decide about the packets that would open a connection.
func (f family) openingRules(p plan) (rules []nft.Rule) {
	allowFrom := func(source ...[]expr.Any) {
		if !p.tracked {
			rules = append(rules, slices.Concat(slices.Concat(source...), f.rememberContact()))
		}
		rules = append(rules, accept(source...))
	}
	for _, i := range p.outer {
		for _, name := range i.names() {
			from := onInterface(expr.MetaKeyIIFNAME, name)
			for _, network := range i.ServerNetworks {
				allowFrom(from, inNetwork(f.sourceAt, network))
			}
			for _, network := range i.ServerNetworks {
				rules = append(rules, drop(from, inNetwork(f.destinationAt, network)))
			}
			// Sending a packet back to the network it came from opens nothing. Real servers on the clients' network
			// depend on it, and so do clients whose packets still reach a former master.
			rules = append(rules, accept(from, onInterface(expr.MetaKeyOIFNAME, i.Name)), drop(from))
		}
	}
	for _, i := range p.inner {
		for _, name := range i.names() {
			allowFrom(onInterface(expr.MetaKeyIIFNAME, name))
		}
	}
	for _, i := range p.inner {
		rules = append(rules, drop(onInterface(expr.MetaKeyOIFNAME, i.Name)))
	}
	allowFrom() // haldir didn't turn on forwarding for what's left, or it comes from a real server
	return rules
}

// rememberContact adds the addresses and protocol of a packet other than TCP to contactsSet.
func (f family) rememberContact() []expr.Any {
	update := &expr.Dynset{SrcRegKey: 1, SetName: contactsSet, Operation: unix.NFT_DYNSET_OP_UPDATE}
	notTCP := protocol(expr.CmpOpNeq, unix.IPPROTO_TCP)
	return slices.Concat(notTCP, f.loadContact(f.sourceAt, f.destinationAt), []expr.Any{update})
}

// loadContact loads a key of contactsSet, starting at register 1. The arguments are offsets in the IP header.
func (f family) loadContact(serverAt, otherAt uint32) []expr.Any {
	size := f.address.Bytes
	// The kernel reports a register by its 128-bit number if it has one, and nft.Same compares those numbers.
	register := func(offset uint32) uint32 {
		if offset%16 == 0 {
			return unix.NFT_REG_1 + offset/16
		}
		return unix.NFT_REG32_00 + offset/4
	}
	return []expr.Any{
		&expr.Payload{DestRegister: register(0), Base: expr.PayloadBaseNetworkHeader, Offset: serverAt, Len: size},
		&expr.Payload{DestRegister: register(size), Base: expr.PayloadBaseNetworkHeader, Offset: otherAt, Len: size},
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: register(2 * size)},
	}
}

func protocol(op expr.CmpOp, number byte) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: op, Register: 1, Data: []byte{number}},
	}
}

func onInterface(key expr.MetaKey, name string) []expr.Any {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, nft.Equals(padded)}
}

// inNetwork matches the address at an offset in the IP header.
func inNetwork(offset uint32, network netip.Prefix) []expr.Any {
	mask := net.CIDRMask(network.Bits(), network.Addr().BitLen())
	size := uint32(len(mask))
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: size},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: size, Mask: mask, Xor: make([]byte, size)},
		nft.Equals(network.Masked().Addr().AsSlice()),
	}
}

func accept(matches ...[]expr.Any) nft.Rule {
	return append(slices.Concat(matches...), &expr.Verdict{Kind: expr.VerdictAccept})
}

func drop(matches ...[]expr.Any) nft.Rule {
	return append(slices.Concat(matches...), &expr.Counter{}, &expr.Verdict{Kind: expr.VerdictDrop})
}
