package nftrace

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/notrack"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/rawip"
	"github.com/haldir-lb/haldir/vrrp"
)

// beforeIPVS is the last priority before the IPVS hooks for received and for forwarded packets.
const beforeIPVS = 97

// signs identify our test packets, and the replies of the firewall to them.
type signs struct {
	mac      [5]byte // the beginning of the source MAC address of received packets; see source
	priority uint32  // the priority of sent packets; untracked packets use this value plus one
	sequence uint32  // the TCP sequence number
}

// arrival is a kind of received packet.
type arrival byte

const (
	delivered arrival = iota
	deliveredUntracked
	passing
)

// source returns the source MAC address of received packets of a kind.
func (s signs) source(kind arrival) []byte { return append(s.mac[:], byte(kind)) }

// chain is one of our base chains. It accepts what no rule drops.
type chain struct {
	name     string
	hook     *nftables.ChainHook
	priority nftables.ChainPriority
	rules    [][]expr.Any
}

func matchMeta(key expr.MetaKey, value ...byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, nft.Equals(value)}
}

func setMeta(key expr.MetaKey, value ...byte) []expr.Any {
	return []expr.Any{&expr.Immediate{Register: 1, Data: value}, &expr.Meta{Key: key, SourceRegister: true, Register: 1}}
}

// chains returns the chains for each family.
func (s signs) chains() map[nftables.TableFamily][]chain {
	const (
		link      = expr.PayloadBaseLLHeader
		transport = expr.PayloadBaseTransportHeader
		first     = math.MinInt32
		last      = math.MaxInt32
	)
	trace := setMeta(expr.MetaKeyNFTRACE, 1)
	drop := []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	rules := func(then []expr.Any, matches ...[]expr.Any) (list [][]expr.Any) {
		for _, m := range matches {
			list = append(list, append(m, then...))
		}
		return list
	}
	received := nft.MatchBytes(link, 6, s.mac[:])
	local := nft.MatchBytes(link, 6, s.source(delivered))
	untracked := nft.MatchBytes(link, 6, s.source(deliveredUntracked))
	unexempted := setMeta(expr.MetaKeyPRIORITY, binary.NativeEndian.AppendUint32(nil, notrack.TestPriority)...)
	sent := matchMeta(expr.MetaKeyPRIORITY, binary.NativeEndian.AppendUint32(nil, s.priority)...)
	hidden := matchMeta(expr.MetaKeyPRIORITY, binary.NativeEndian.AppendUint32(nil, s.priority+1)...)
	toPeerPort := nft.MatchBytes(transport, 2, binary.BigEndian.AppendUint16(nil, peer.Port))
	directors := rules(trace,
		matchMeta(expr.MetaKeyL4PROTO, vrrp.Protocol),
		append(matchMeta(expr.MetaKeyL4PROTO, rawip.UDP), toPeerPort...))
	number := binary.BigEndian.AppendUint32(nil, s.sequence)
	twice := append(number, number...)
	next := binary.BigEndian.AppendUint32(nil, s.sequence+1)
	forOtherHost := setMeta(expr.MetaKeyPKTTYPE, unix.PACKET_OTHERHOST)
	arpInput := nftables.ChainHookRef(0) // NF_ARP_IN
	return map[nftables.TableFamily][]chain{
		nftables.TableFamilyARP: {
			{testOf + "arp", arpInput, first, rules(trace, received)},
			{endOf + "arp", arpInput, last, rules(drop, received)},
		},
		nftables.TableFamilyINet: {
			{testOf + "received", nftables.ChainHookPrerouting, first, slices.Concat(
				rules(slices.Concat(trace, unexempted), received), rules([]expr.Any{&expr.Notrack{}}, untracked))},
			{realOf + "received", nftables.ChainHookPrerouting, first + 1, directors},
			// The kernel does not forward packets of this type, and sends no ICMP error if a later rule rejects them.
			{"received", nftables.ChainHookPrerouting, last, rules(forOtherHost, local, untracked)},
			{endOf + "input", nftables.ChainHookInput, beforeIPVS, rules(drop, received)},
			{endOf + "forward", nftables.ChainHookForward, beforeIPVS, rules(drop, received)},
			{testOf + "sent", nftables.ChainHookOutput, first, append(
				rules(trace, sent), rules(append(trace, &expr.Notrack{}), hidden)...)},
			{realOf + "sent", nftables.ChainHookOutput, first + 1, directors},
			// This chain comes before the last priority, at which connection tracking would record the
			// packets.
			{endOf + "sent", nftables.ChainHookPostrouting, last - 1, rules(drop, sent, hidden,
				nft.MatchBytes(transport, 8, number), // if another rule has changed the priority
				// Replies of rules that reject TCP: resets, and ICMP errors with the segment.
				nft.MatchBytes(transport, 4, append(number, 0, 0, 0, 0, 0x50, flagRST)),
				nft.MatchBytes(transport, 8, append(next, 0x50, flagRST|flagACK)),
				nft.MatchBytes(transport, 8+rawip.Header4+4, twice),
				nft.MatchBytes(transport, 8+rawip.Header6+4, twice))},
		},
	}
}

var tableFamilies = []nftables.TableFamily{nftables.TableFamilyARP, nftables.TableFamilyINet}

// load creates our tables. Linux 5.12 and newer remove them when the connection is closed.
func (s signs) load(conn *nftables.Conn, socket *netlink.Conn) error {
	for family, chains := range s.chains() {
		if err := remove(conn, family); err != nil {
			return err
		}
		err := create(socket, family, ownerFlag)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) {
			err = create(socket, family, 0)
		}
		table := &nftables.Table{Family: family, Name: tableName}
		for _, c := range chains {
			to := conn.AddChain(&nftables.Chain{
				Name:     c.name,
				Table:    table,
				Type:     nftables.ChainTypeFilter,
				Hooknum:  c.hook,
				Priority: &c.priority,
			})
			for _, r := range c.rules {
				conn.AddRule(&nftables.Rule{Table: table, Chain: to, Exprs: r})
			}
		}
		if err := errors.Join(err, conn.Flush()); err != nil {
			return fmt.Errorf("creating the rules that trace packets: %w", err)
		}
	}
	return nil
}

// remove removes our table of one family. This includes a table that a killed process left behind on an older kernel.
func remove(conn *nftables.Conn, family nftables.TableFamily) error {
	nft.Remove(conn, &nftables.Table{Family: family, Name: tableName})
	err := conn.Flush()
	if errors.Is(err, unix.EPERM) {
		return fmt.Errorf("table %s belongs to another process (remedy: wait until the other haldir doctor ends): %w",
			tableName, err)
	}
	return err
}

// ownerFlag is NFT_TABLE_F_OWNER: only this connection can change the table, which disappears with it.
const ownerFlag = 2

// create creates a table with flags. It uses netlink directly, because the nftables library does not send table flags.
func create(socket *netlink.Conn, family nftables.TableFamily, flags uint32) error {
	attributes := netlink.NewAttributeEncoder()
	attributes.ByteOrder = binary.BigEndian
	attributes.String(unix.NFTA_TABLE_NAME, tableName)
	attributes.Uint32(unix.NFTA_TABLE_FLAGS, flags)
	data, err := attributes.Encode()
	if err != nil {
		return err
	}
	batch := []netlink.Message{
		{
			Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_BEGIN, Flags: netlink.Request},
			Data:   []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES},
		},
		{
			Header: netlink.Header{
				Type:  unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWTABLE,
				Flags: netlink.Request | netlink.Create | netlink.Acknowledge,
			},
			Data: append([]byte{byte(family), 0, 0, 0}, data...),
		},
		{
			Header: netlink.Header{Type: unix.NFNL_MSG_BATCH_END, Flags: netlink.Request},
			Data:   []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES},
		},
	}
	if _, err := socket.SendMessages(batch); err != nil {
		return err
	}
	_, err = socket.Receive()
	return err
}
