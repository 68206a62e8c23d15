package relay

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Relaying can fail in ways that neither node can see, for example if a router drops the old master's replies. They all
// look the same from here: the sender keeps retransmitting. So the rules remember the segments that they relay, and
// stop relaying a connection if a segment still comes again stallTimeout after its first retransmission. This host then
// resets or forwards the connection, as it would without a linger.
//
// A client that loses its signal retransmits too. So the rules leave a connection alone once it has worked through the
// relay, which shows when its sender's next data acknowledges more than its first did. That only holds for a server's
// clients. A NAT gateway's outgoing connection makes progress without the old master, and can stall all the same.
const (
	// stallTimeout makes the rules give up on the fifth copy of a segment from a Linux client on the LAN, after 1.7 s.
	// The sixth would come after 3.3 s.
	stallTimeout = time.Second
	// seenTimeout is the longest wait for a first retransmission, and repeatedTimeout for the later ones.
	seenTimeout     = 4 * time.Second
	repeatedTimeout = 15 * time.Second
	// maxSeen is enough for about 100,000 segments a second, and maxStalled limits each of the other sets. While a set
	// is full, further segments are relayed without being watched.
	maxSeen    = 1 << 19
	maxStalled = 1 << 17
	// longestTCPHeader is the length of a TCP header that's full of options.
	longestTCPHeader = 60
)

// segmentSets returns the nftables sets that remember relayed segments by connection and sequence number. All segments
// are in seen. A retransmitted one is also in repeated and, until stallTimeout has passed, in recent.
func (f family) segmentSets() (seen, repeated, recent nft.Set) {
	key := f.segmentType()
	return nft.Set{Name: "seen" + f.version, Key: key, Capacity: maxSeen, Timeout: seenTimeout},
		nft.Set{Name: "repeated" + f.version, Key: key, Capacity: maxStalled, Timeout: repeatedTimeout},
		nft.Set{Name: "recent" + f.version, Key: key, Capacity: maxStalled, Timeout: stallTimeout}
}

// progressSets returns the nftables sets that find out whether a connection works. Once it has sent data, it's in
// started, and with that segment's acknowledgment number in first. Data with any other number puts it in working.
func (f family) progressSets() (started, first, working nft.Set) {
	return nft.Set{Name: "started" + f.version, Key: f.connectionType(), Capacity: maxStalled},
		nft.Set{Name: "first" + f.version, Key: f.segmentType(), Capacity: maxStalled},
		nft.Set{Name: "working" + f.version, Key: f.connectionType(), Capacity: maxStalled}
}

// servedSet returns the nftables set of the relayed VIPs and ports on which this host has a server; see recordServed.
func (f family) servedSet() nft.Set {
	return nft.Set{Name: "served" + f.version, Key: f.endpointType(), Capacity: maxStalled}
}

// recordServed fills the servedSet for the relays that are watched.
func recordServed(table nft.Table, chains []relayChain) error {
	watched := slicesx.Filter(chains, func(c relayChain) bool { return c.Watch })
	if len(watched) == 0 {
		return nil
	}
	listeners, err := tcpconn.Listeners()
	if err != nil {
		return err
	}
	keys := make(map[string][][]byte) // by set
	for _, c := range watched {
		for _, l := range listeners {
			if set := c.family.servedSet().Name; l.Addr() == c.Address || l.Addr().IsUnspecified() {
				keys[set] = append(keys[set], endpointKey(netip.AddrPortFrom(c.Address, l.Port())))
			}
		}
	}
	return addElements(table, keys)
}

// segmentType returns the type of a key that consists of a connection and a sequence or acknowledgment number.
func (f family) segmentType() nftables.SetDatatype {
	port := nftables.TypeInetService
	return nftables.MustConcatSetType(f.address, port, f.address, port, nftables.TypeMark)
}

// A passage is the way to the old master for the segments that one base chain has picked out.
type passage struct {
	relayChain
	from    string               // the name of the base chain
	isTCP   []expr.Any           // starts each rule, so that the nft command can show header fields by name
	key     []expr.Any           // loads what identifies a connection into the registers
	keyType nftables.SetDatatype // the type of that key
	served  []expr.Any           // matches the segments for a server; nil if all are
	mark    []expr.Any           // prepares a segment for send
	send    []expr.Any           // sends a copy of it to the old master
}

// passChainName returns the name of the chain that relays segments for a base chain, and has the counters.
func passChainName(base string) string { return "pass-" + base }

// enterPassage returns the verdict with which a base chain hands a segment to its passage.
func enterPassage(base string) []expr.Any {
	return []expr.Any{&expr.Verdict{Kind: expr.VerdictGoto, Chain: passChainName(base)}}
}

// stalledSet returns the nftables set of the connections that are no longer relayed.
func (p passage) stalledSet() nft.Set {
	return nft.Set{Name: "stalled" + p.family.version, Key: p.keyType, Capacity: maxStalled}
}

// addTo adds the passage's chains and sets to a table. Without Relay.Watch, one chain is empty and the segment sets are
// missing, so the kernel forgets the segments but keeps the counters and the stalled connections.
func (p passage) addTo(table *nft.Table) {
	watch := nft.Chain{Name: "watch-" + p.from}
	includeSets(table, p.stalledSet())
	if p.Watch {
		seen, repeated, recent := p.family.segmentSets()
		started, first, working := p.family.progressSets()
		includeSets(table, seen, repeated, recent, started, first, working)
		if p.served != nil {
			includeSets(table, p.family.servedSet())
		}
		watch.Rules = p.watchRules()
	}
	table.Chains = append(table.Chains, nft.Chain{Name: passChainName(p.from), Rules: p.passRules(watch.Name)}, watch)
}

// passRules returns the rules that relay a segment unless its connection has stalled. readPassage reads their counters.
//
//	CONNECTION @stalled accept
//	jump WATCH
//	CONNECTION @stalled counter accept
//	counter MARK SEND drop
func (p passage) passRules(watch string) []nft.Rule {
	stalled := slices.Concat(p.isTCP, p.key, in(p.stalledSet().Name))
	return []nft.Rule{
		slices.Concat(stalled, verdict(expr.VerdictAccept)),
		{&expr.Verdict{Kind: expr.VerdictJump, Chain: watch}},
		slices.Concat(stalled, counter(), verdict(expr.VerdictAccept)),
		slices.Concat(p.isTCP, counter(), p.mark, p.send, verdict(expr.VerdictDrop)),
	}
}

// watchRules returns the rules that find stalled connections:
//
//	tcp flags & (fin|psh) == 0 ip length <= 80 return
//	CONNECTION @working return
//	meta mark set tcp ackseq
//	CONNECTION @started SEGMENT != @first add @working { CONNECTION } meta mark set 0 return
//	ip daddr . tcp dport @served add @first { SEGMENT } add @started { CONNECTION }
//	meta mark set tcp sequence
//	SEGMENT @repeated SEGMENT != @recent add @stalled { CONNECTION } meta mark set 0 return
//	SEGMENT @seen add @recent { SEGMENT } add @repeated { SEGMENT } meta mark set 0 MARK SEND SEND return
//	add @seen { SEGMENT }
//	meta mark set 0
//
// The first rule skips plain ACKs, keepalives and window probes, which also repeat on a healthy connection. A
// retransmission gets two extra copies, so that random packet loss is very unlikely to look like a stall.
//
// The sequence number takes a detour through the firewall mark, because the nft command must be able to load a ruleset
// that was saved during a linger. It has no type for "tcp sequence" in a set's key, and version 1.1 refuses to store it
// in any other field. Losing the mark is harmless: the segment is about to be dropped, or its connection is given up.
func (p passage) watchRules() []nft.Rule {
	const finOrPush = 0x01 | 0x08
	hasNoData := []expr.Any{
		load(1, expr.PayloadBaseTransportHeader, flagsAt, 1),
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{finOrPush}, Xor: []byte{0}},
		nft.Equals([]byte{0}),
		load(1, expr.PayloadBaseNetworkHeader, p.family.lengthAt, 2),
		&expr.Cmp{Op: expr.CmpOpLte, Register: 1, Data: be16(p.family.headerInLength + longestTCPHeader)},
	}
	setMark := &expr.Meta{Key: expr.MetaKeyMARK, SourceRegister: true, Register: 1}
	note := func(offset uint32) []expr.Any {
		return []expr.Any{load(1, expr.PayloadBaseTransportHeader, offset, 4), setMark}
	}
	clearNote := []expr.Any{&expr.Immediate{Register: 1, Data: binary.NativeEndian.AppendUint32(nil, 0)}, setMark}
	afterKey := register(2 * p.family.endpointWords())
	segment := append(p.loadKey(), &expr.Meta{Key: expr.MetaKeyMARK, Register: afterKey})

	seen, repeated, recent := p.family.segmentSets()
	overdue := slices.Concat(segment, in(repeated.Name), segment, notIn(recent.Name))
	noteRepeat := slices.Concat(segment, addTo(recent.Name), segment, addTo(repeated.Name))
	started, first, working := p.family.progressSets()
	progressed := slices.Concat(p.loadKey(), in(started.Name), segment, notIn(first.Name))
	done := verdict(expr.VerdictReturn)
	return []nft.Rule{
		slices.Concat(p.isTCP, hasNoData, done),
		slices.Concat(p.isTCP, p.loadKey(), in(working.Name), done),
		slices.Concat(p.isTCP, note(ackAt)),
		slices.Concat(p.isTCP, progressed, p.loadKey(), addTo(working.Name), clearNote, done),
		slices.Concat(p.isTCP, p.served, segment, addTo(first.Name), p.loadKey(), addTo(started.Name)),
		slices.Concat(p.isTCP, note(sequenceAt)),
		slices.Concat(p.isTCP, overdue, p.key, addTo(p.stalledSet().Name), clearNote, done),
		slices.Concat(p.isTCP, segment, in(seen.Name), noteRepeat, clearNote, p.mark, p.send, p.send, done),
		slices.Concat(p.isTCP, segment, addTo(seen.Name)),
		clearNote,
	}
}

// includeSets adds sets to a table, unless it has them already.
func includeSets(table *nft.Table, sets ...nft.Set) {
	for _, set := range sets {
		if !slices.ContainsFunc(table.Sets, func(s nft.Set) bool { return s.Name == set.Name }) {
			table.Sets = append(table.Sets, set)
		}
	}
}
