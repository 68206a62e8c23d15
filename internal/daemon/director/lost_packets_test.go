package director

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// packetKind is a kind of packet between the nodes.
type packetKind string

const (
	advertPacket       packetKind = "advert"
	messagePacket      packetKind = "message"
	announcementPacket packetKind = "announcement"
)

// stream is the packets of one kind from one node.
type stream struct {
	kind packetKind
	from string
}

// gap is some packets in a row of one stream. They are numbered from zero.
type gap struct {
	stream
	first, length int
}

// lossySwitch counts the packets of each stream, and loses those of a gap.
type lossySwitch struct {
	mu     sync.Mutex
	gap    gap
	blocks bool // it loses everything
	counts map[stream]int
}

func (s *lossySwitch) loses(kind packetKind, from string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	this := stream{kind, from}
	position := s.counts[this] - s.gap.first
	s.counts[this]++
	inGap := this == s.gap.stream && 0 <= position && position < s.gap.length
	return inGap || s.blocks
}

// recount sets the gap, and counts from zero again.
func (s *lossySwitch) recount(g gap) {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.counts)
	s.gap = g
}

func (s *lossySwitch) counted() map[stream]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.counts)
}

func (s *lossySwitch) block(blocks bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blocks = blocks
}

// switchedPeers sends the messages of a director through a lossySwitch.
type switchedPeers struct {
	peermsg.Link
	through *lossySwitch
	name    string
}

func (p switchedPeers) Send(paths []peermsg.Path, datagrams [][]byte) {
	if !p.through.loses(messagePacket, p.name) {
		p.Link.Send(paths, datagrams)
	}
}

// switchedPair is a pair of proxies with a linger, on a lossySwitch.
type switchedPair struct {
	*pairOfNodes
	*lossySwitch
}

func startSwitchedPair(t *testing.T, interval, maxPause time.Duration) switchedPair {
	s := &lossySwitch{counts: make(map[stream]int)}
	var names sync.Map // of the hosts
	segment := &applytest.Segment{Loses: func(from *applytest.Host) bool {
		name, _ := names.Load(from)
		return s.loses(announcementPacket, name.(string))
	}}
	p := bootPair(t, func(n *testNode) {
		n.config.Services = nil
		n.config.VRRP[0].Interval = interval
		n.config.VRRP[0].Linger = time.Minute
		n.config.VRRP[0].MaxPause = maxPause
		n.host.Segment = segment
		names.Store(n.host, n.config.Node)
		if end := n.peers.(wireEnd); end.delay == 0 {
			end.delay = 5 * time.Millisecond // an advert is quicker, because it does not wait for the director
		}
		n.peers = switchedPeers{Link: n.peers, through: s, name: n.config.Node}
	})
	p.lan.SetLoss(func(from, _ string) bool { return s.loses(advertPacket, from) })
	for _, n := range p.nodes {
		n.reportMAC()
	}
	settle(5*interval + peermsg.Every)
	return switchedPair{p, s}
}

// reportMAC gives the interface of a node a MAC address, without which nobody can relay to it.
func (n *testNode) reportMAC() {
	eth0 := link("eth0")
	eth0.MAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}
	n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: eth0})
}

// connect gives a node an open connection, and forgets what the hosts have done so far.
func (p switchedPair) connect(name string) {
	host := p.nodes[name].host
	local := netip.AddrPortFrom(configtest.VIP.Prefix.Addr(), 80)
	host.Mu.Lock()
	host.Sockets = []tcpconn.Socket{{Local: local}}
	host.Mu.Unlock()
	for _, n := range p.nodes {
		n.host.Did()
	}
}

// The changes by which a host decides the fate of connections.
var (
	stepsOfNewMaster = regexp.MustCompile(`^announce|\d relays`)
	stepsOfOldMaster = regexp.MustCompile(`^reset|\d hidden`)
)

// wantSteps compares some of the changes that a host has made since connect. It ignores repetitions.
func (p switchedPair) wantSteps(name string, which *regexp.Regexp, want ...string) {
	p.Helper()
	var steps []string
	for _, change := range p.nodes[name].host.Did() {
		steps = append(steps, which.FindAllString(change, 1)...)
	}
	if steps = slices.Compact(steps); !slices.Equal(steps, want) {
		p.Errorf("%s did %q, want %q", name, steps, want)
	}
}

// wantLinger checks that the connection of a node has had its rules on both hosts all the time.
func (p switchedPair) wantLinger(old string) {
	p.Helper()
	p.wantSteps(old, stepsOfOldMaster, "1 hidden")
	p.wantSteps(peerOf[old], stepsOfNewMaster, "1 relays", "announce")
}

func (p switchedPair) failover() {
	p.wantDone(p.nodes["lvs1"].director.backend.Failover(p.Context(), api.FailoverRequest{}))
}

func (p switchedPair) failback() {
	p.wantDone(p.nodes["lvs1"].director.backend.Failback(p.Context(), api.FailbackRequest{}))
}

func (p switchedPair) wantDone(result api.FailoverResult, err error) {
	testenv.Must(p.T, err)
	if !result.Done {
		p.Errorf("the handover has failed: %+v", result)
	}
}

// lossyHandover is a planned move, and the settings of its pair.
type lossyHandover struct {
	failback           bool
	interval, maxPause time.Duration
}

// play checks a handover with a gap. It returns how many packets each stream has had in it.
func (h lossyHandover) play(t *testing.T, g gap) (counts map[stream]int) {
	const firstCounts = 300 * time.Millisecond // of the connections, whose messages belong to the handover
	t.Run(fmt.Sprint(g), func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := startSwitchedPair(t, h.interval, h.maxPause)
			defer p.end()
			old, move := "lvs1", p.failover
			if h.failback {
				p.failover()
				settle(peermsg.Every)
				old, move = "lvs2", p.failback
			}
			p.connect(old)
			p.recount(g)
			move()
			settle(firstCounts)
			counts = p.counted()
			settle(5 * peermsg.Every)
			p.wantLinger(old)
		})
	})
	return counts
}

// Each packet of a handover is lost in turn, and each two messages in a row, up to the first regular ones.
func TestHandoverSurvivesLostPackets(t *testing.T) {
	testenv.Simulation(t)
	const short = 100 * time.Millisecond
	handovers := map[string]lossyHandover{"failover": {interval: short}}
	if !testenv.Abridged(t) {
		handovers["failover with max_pause"] = lossyHandover{interval: short, maxPause: 2 * time.Second}
		handovers["failover at the default interval"] = lossyHandover{interval: time.Second}
		handovers["failback"] = lossyHandover{interval: short, failback: true}
	}
	for name, h := range handovers {
		t.Run(name, func(t *testing.T) {
			for s, count := range h.play(t, gap{}) {
				for first := range count {
					h.play(t, gap{s, first, 1})
				}
				if s.kind == messagePacket {
					for first := range count + 2 {
						h.play(t, gap{s, first, 2})
					}
				}
			}
		})
	}
}

// The port opens at each phase of the messages, so that either an advert or a message is the first to pass.
func TestNodeBehindABlockingPortCutsNoConnection(t *testing.T) {
	testenv.Simulation(t)
	for phase := time.Duration(0); phase < peermsg.Every; phase += 130 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			p := startSwitchedPair(t, time.Second, 0)
			defer p.end()
			p.kill("lvs1")
			p.block(true)
			settle(election)
			p.start("lvs1")
			p.nodes["lvs1"].reportMAC()
			settle(3*election + phase)
			p.connect("lvs2")
			p.recount(gap{stream{messagePacket, "lvs1"}, 0, 2}) // its announcement overtakes its messages
			p.block(false)
			settle(election)
			p.wantLinger("lvs2")
		})
	}
}

// The other network is quicker, so all that arrives on the reopened port is a copy of a known message.
func TestMasterRelaysAsSoonAsItHearsASecondOneOnItsOwnNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startSwitchedPair(t, time.Second, 0)
		defer p.end()
		var sent []peermsg.Datagram
		p.wire.mu.Lock()
		p.wire.ifname = "eth1"
		p.wire.recorded = &sent
		p.wire.mu.Unlock()
		p.lan.Partition([]string{"lvs1"}, []string{"lvs2"})
		settle(5*election + peermsg.Every/3)
		lvs2 := p.nodes["lvs2"]
		relays := func() (n int) {
			lvs2.onLoop(func() { n = len(lvs2.director.lingers.Host.Relays) })
			return n
		}
		if relays() != 0 {
			t.Error("lvs2 relays into the blocked port")
		}

		p.wire.mu.Lock()
		for _, d := range slices.Backward(sent) {
			if d.From.String() == addressOf["lvs1"] {
				lvs2.director.peerTable.enqueue(d) // on eth0
				break
			}
		}
		p.wire.mu.Unlock()
		synctest.Wait()
		if relays() != 1 {
			t.Error("lvs2 doesn't relay once the port has opened")
		}
	})
}

func TestMasterThatIsCutOffKeepsItsConnections(t *testing.T) {
	const maxPause = 2 * time.Second
	synctest.Test(t, func(t *testing.T) {
		p := startSwitchedPair(t, 100*time.Millisecond, maxPause)
		defer p.end()
		for range 2 {
			p.connect("lvs1")
			p.block(true)
			settle(maxPause)
			p.wantSteps("lvs2", stepsOfNewMaster, "1 relays", "announce")
			p.block(false)
			settle(election)
			p.wantSteps("lvs1", stepsOfOldMaster)
		}
	})
}
