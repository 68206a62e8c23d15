package director

import (
	"cmp"
	"context"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// wire carries the messages between two directors. It can be cut, also in one direction.
type wire struct {
	mu      sync.Mutex
	cut     bool
	mute    netip.Addr    // the messages of this director are lost
	delay   time.Duration // of each message; set it before the wire is used
	arrives time.Time     // when the last delayed message arrives
	ifname  string        // the interface on which messages arrive, if it isn't eth0
	sinks   map[netip.Addr]func(peermsg.Datagram)
	// recorded has all datagrams, if it is not nil.
	recorded *[]peermsg.Datagram
}

func newWire() *wire { return &wire{sinks: make(map[netip.Addr]func(peermsg.Datagram))} }

func (w *wire) setCut(cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = cut
}

func (w *wire) setMute(address string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mute = netip.MustParseAddr(address)
}

// wireEnd is one director's end of a wire.
type wireEnd struct {
	*wire
	own netip.Addr
}

// SendBeacon does nothing, because a wire has no gateway.
func (wireEnd) PortTaken() bool { return false }

func (wireEnd) SendBeacon(peermsg.Beacon, string, netip.Addr) {}

func (e wireEnd) Send(_ []peermsg.Path, datagrams [][]byte) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, payload := range datagrams {
		if e.recorded != nil {
			*e.recorded = append(*e.recorded, peermsg.Datagram{From: e.own, Interface: "eth0", Payload: payload})
		}
	}
	lost := e.cut || e.own == e.mute
	if lost {
		return
	}
	if e.delay == 0 {
		e.deliver(datagrams)
		return
	}
	// The order of timers for the same moment is random, so each message gets its own.
	e.arrives = timex.Later(time.Now().Add(e.delay), e.arrives.Add(time.Nanosecond))
	time.AfterFunc(time.Until(e.arrives), func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.deliver(datagrams)
	})
}

// deliver passes datagrams to the other director. The caller holds mu.
func (e wireEnd) deliver(datagrams [][]byte) {
	for to, sink := range e.sinks {
		for _, payload := range datagrams {
			if to != e.own {
				sink(peermsg.Datagram{From: e.own, Interface: cmp.Or(e.ifname, "eth0"), Payload: payload})
			}
		}
	}
}

func (e wireEnd) Run(ctx context.Context, sink func(peermsg.Datagram)) error {
	e.mu.Lock()
	e.sinks[e.own] = sink
	e.mu.Unlock()
	<-ctx.Done()
	e.mu.Lock()
	delete(e.sinks, e.own)
	e.mu.Unlock()
	return nil
}

// pairOfNodes is two directors on one segment, both running.
type pairOfNodes struct {
	*testing.T
	lan   *vrrptest.LAN
	wire  *wire
	lines *lines
	nodes map[string]*testNode
}

// peerOf maps the name of each node of a pair to that of the other one.
var peerOf = map[string]string{"lvs1": "lvs2", "lvs2": "lvs1"}

func startPair(t *testing.T) *pairOfNodes { return startPairWith(t, nil) }

// startPairOn starts a pair that also receives announcements, on a segment.
func startPairOn(t *testing.T, segment *applytest.Segment) *pairOfNodes {
	return startPairWith(t, func(n *testNode) {
		if segment != nil {
			n.host.Segment = segment
		}
	})
}

// startPairWith starts a pair after it has called prepare for each node, which may be nil.
func startPairWith(t *testing.T, prepare func(*testNode)) *pairOfNodes {
	p := bootPair(t, prepare)
	settle(3 * election)
	return p
}

// bootPair is startPairWith, but does not wait for the election.
func bootPair(t *testing.T, prepare func(*testNode)) *pairOfNodes {
	p := &pairOfNodes{
		T:     t,
		lan:   vrrptest.NewLAN(),
		wire:  newWire(),
		lines: newLines(),
		nodes: map[string]*testNode{},
	}
	for _, name := range []string{"lvs1", "lvs2"} {
		p.add(name, netip.MustParseAddr(addressOf[name]), prepare)
	}
	return p
}

// add starts another node on the segment, after it has called prepare, which may be nil.
func (p *pairOfNodes) add(name string, own netip.Addr, prepare func(*testNode)) *testNode {
	network := p.lan.Host(name, "eth0", own)
	n := newNode(p.T, configtest.Pair(name), network, applytest.NewHost())
	n.peers = wireEnd{p.wire, own}
	n.streams = pairsync.OverTLS(line{p.lines, own})
	n.keys = func() ([]secret.Key, error) { return p.lines.keysOf(own) }
	n.adverts = n.keys
	if prepare != nil {
		prepare(n)
	}
	p.nodes[name] = n
	p.start(name)
	return n
}

func (p *pairOfNodes) start(name string) { p.nodes[name].start() }

func (p *pairOfNodes) end() {
	for _, n := range p.nodes {
		n.end()
	}
}

func (p *pairOfNodes) kill(name string) {
	n := p.nodes[name]
	n.killSpeaker()
	n.killDirector()
	_ = n.endDirector()
}

// wantVerdicts reports both real servers as up, and compares the beginning of each node's verdict on the pair.
func (p *pairOfNodes) wantVerdicts(after string, verdicts map[string]string) {
	p.Helper()
	for name, want := range verdicts {
		for _, id := range []string{configtest.Web1, configtest.Web2} {
			p.nodes[name].sendVerdict(id, healthcheck.Up) // a checker repeats its verdicts
		}
		synctest.Wait()
		s, err := p.nodes[name].director.backend.Status(p.Context())
		if err != nil {
			p.Fatal(err)
		}
		if !strings.HasPrefix(s.Pair.Text, want) {
			p.Errorf("%s, %s says %q, want %q (%s)", after, name, s.Pair.Lines, want, s.Problems)
		}
		healthy := strings.HasPrefix(want, "OK")
		unknown := strings.HasPrefix(want, "Unknown")
		hasProblems := len(s.Problems) > 0
		wantProblems := !healthy && !unknown
		if s.Pair.Well() != healthy || hasProblems != wantProblems {
			p.Errorf("%s, on %s: state %s, problems %q", after, name, s.Pair.State, s.Problems)
		}
	}
}

// TestBothNodesJudgeThePair goes through the possible states of a pair. Within three intervals, both nodes must
// report the verdict of an observer who sees everything.
func TestBothNodesJudgeThePair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const threeIntervals = 3*time.Second + 100*time.Millisecond
		p := startPair(t)
		defer p.end()
		healthy := map[string]string{
			"lvs1": "OK: lvs1 holds the VIP, lvs2 can take over.",
			"lvs2": "OK: lvs1 holds the VIP, lvs2 can take over.",
		}
		p.wantVerdicts("after the start", healthy)

		p.kill("lvs2")
		settle(threeIntervals)
		p.wantVerdicts("after the death of the standby", map[string]string{
			"lvs1": "Not redundant: lvs1 holds the VIP, but lvs2 has been silent for",
		})
		p.start("lvs2")
		settle(threeIntervals)
		p.wantVerdicts("after its return", healthy)

		alice := asUser(t.Context(), "alice")
		newKernel := api.MaintenanceRequest{On: true, Reason: "new kernel"}
		if _, err := p.nodes["lvs2"].director.backend.Maintenance(alice, newKernel); err != nil {
			t.Fatal(err)
		}
		settle(threeIntervals)
		p.wantVerdicts("with the standby in maintenance", map[string]string{
			"lvs1": "Not redundant: lvs1 holds the VIP, but lvs2 is in maintenance (new kernel).",
			"lvs2": "Not redundant: lvs1 holds the VIP, but lvs2 is in maintenance (new kernel).",
		})
		if _, err := p.nodes["lvs2"].director.backend.Maintenance(alice, api.MaintenanceRequest{}); err != nil {
			t.Fatal(err)
		}
		settle(threeIntervals)
		p.wantVerdicts("after the maintenance", healthy)

		// lvs1 learns its successor at once, and becomes master again after the maintenance.
		forced := api.MaintenanceRequest{On: true, Force: true}
		if _, err := p.nodes["lvs1"].director.backend.Maintenance(alice, forced); err != nil {
			t.Fatal(err)
		}
		p.wantVerdicts("right after the handover", map[string]string{
			"lvs1": "Not redundant: lvs2 holds the VIP, but lvs1 is in maintenance.",
		})
		if _, err := p.nodes["lvs1"].director.backend.Maintenance(alice, api.MaintenanceRequest{}); err != nil {
			t.Fatal(err)
		}
		settle(election + threeIntervals)
		p.wantVerdicts("after the maintenance of the better node", healthy)

		p.wire.setCut(true)
		settle(threeIntervals)
		p.wantVerdicts("without messages", map[string]string{
			"lvs1": "Not redundant: lvs1 holds the VIP, but lvs2 has been silent for",
			"lvs2": "OK: lvs1 holds the VIP, lvs2 can take over.",
		})
		p.wire.setCut(false)
		settle(threeIntervals)

		p.lan.Partition([]string{"lvs1"}, []string{"lvs2"})
		p.wire.setCut(true)
		settle(election + threeIntervals)
		p.wantVerdicts("in a partition", map[string]string{
			"lvs1": "Not redundant: lvs1 holds the VIP, but lvs2 has been silent",
			"lvs2": "Not redundant: lvs2 holds the VIP, but lvs1 has been silent",
		})
		p.lan.Heal()
		p.wire.setCut(false)
		settle(2 * threeIntervals)
		p.wantVerdicts("after the partition", healthy)

		// The process still exists, but does nothing.
		frozen := p.nodes["lvs2"]
		frozen.killDirector()
		_ = frozen.endDirector()
		settle(threeIntervals + time.Second)
		p.wantVerdicts("with a frozen director", map[string]string{
			"lvs1": "Not redundant: lvs1 holds the VIP, but lvs2 has been silent for",
		})
		frozen.startDirector()
		settle(threeIntervals)
		p.wantVerdicts("after that", healthy)

		reportChecksAtVIP := func(status healthcheck.Status) {
			for _, n := range p.nodes {
				n.sendVerdict("dr 192.0.2.100:80 to 192.0.2.11:80", status)
				n.sendVerdict("dr 192.0.2.100:80 to 192.0.2.12:80", status)
			}
			settle(threeIntervals)
		}
		reportChecksAtVIP(healthcheck.Down)
		nobodyAnswers := "Not served: too few real servers of web answer clients."
		p.wantVerdicts("without the address on the real servers",
			map[string]string{"lvs1": nobodyAnswers, "lvs2": nobodyAnswers})
		reportChecksAtVIP(healthcheck.Up)
		p.wantVerdicts("with it", healthy)

		for _, name := range []string{"lvs2", "lvs1"} {
			forced := api.MaintenanceRequest{On: true, Force: true}
			if _, err := p.nodes[name].director.backend.Maintenance(alice, forced); err != nil {
				t.Fatal(err)
			}
		}
		settle(threeIntervals)
		nobody := "Not served: no node holds 192.0.2.100: lvs1 is in maintenance, lvs2 is in maintenance."
		p.wantVerdicts("with both in maintenance", map[string]string{"lvs1": nobody, "lvs2": nobody})
	})
}

// Right after the end of a node, the other one reports what it knows: an orderly stop, or only the silence.
func TestVerdictRightAfterTheEndOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPairWith(t, func(n *testNode) {
			n.config.VRRP[0].Interval = 100 * time.Millisecond
		})
		defer p.end()
		wantVerdictAndRemedy := func(name, text, remedy string) {
			t.Helper()
			settle(500 * time.Millisecond)
			s, err := p.nodes[name].director.backend.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasPrefix(s.Pair.Text, text) || !strings.HasPrefix(s.Pair.Remedy, remedy) {
				t.Errorf("%s reports %q, remedy %q; want %q, %q", name, s.Pair.Text, s.Pair.Remedy, text, remedy)
			}
		}
		for _, name := range []string{"lvs1", "lvs2"} {
			stopped := p.nodes[name]
			other := peerOf[name]
			ended := make(chan error, 1)
			go func() { ended <- stopped.stopDirector() }()
			verdict := "Not redundant: " + other + " holds the VIP, but haldir was stopped on " + name + " "
			wantVerdictAndRemedy(other, verdict, "start haldir on "+name)
			settle(10 * time.Second)
			wantVerdictAndRemedy(other, verdict, "start haldir on "+name)
			if err := <-ended; err != nil {
				t.Fatal(err)
			}
			stopped.killSpeaker()
			p.start(name)
			settle(10 * time.Second)
		}
		dead := p.nodes["lvs1"]
		dead.killSpeaker()
		dead.killDirector()
		wantVerdictAndRemedy("lvs2", "Not redundant: lvs2 holds the VIP, but lvs1 has been silent for 4",
			"check that lvs1 is up")
	})
}

// If only one node has an address in its configuration, the address cannot move. After a handover no
// node holds it.
func TestAnAddressThatIsConfiguredOnOneNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.end()
		more := configtest.Pair("lvs1")
		more.VRRP[0].Addresses = append(more.VRRP[0].Addresses, netip.MustParsePrefix("192.0.2.103/24"))
		p.nodes["lvs1"].reload(more)
		settle(4 * time.Second)
		p.wantVerdicts("after a reload of only the master", map[string]string{
			"lvs1": "Not redundant: lvs1 holds the VIP, but 192.0.2.103 is not configured on lvs2.",
			"lvs2": "Not redundant: lvs1 holds the VIP, but 192.0.2.103 is not configured on lvs2.",
		})
		alice := asUser(t.Context(), "alice")
		result, err := p.nodes["lvs1"].director.backend.Failover(alice, api.FailoverRequest{})
		testenv.Must(t, err)
		wantFailedHandover(t, result, "lvs2 cannot take over: 192.0.2.103 is not configured there")
		forced := api.MaintenanceRequest{On: true, Force: true}
		if _, err := p.nodes["lvs1"].director.backend.Maintenance(alice, forced); err != nil {
			t.Fatal(err)
		}
		settle(4 * time.Second)
		p.wantVerdicts("after a handover",
			map[string]string{"lvs1": "Not served: no node holds 192.0.2.103: it is not configured on lvs2."})
	})
}

// Hooks run when no other node can take over any more, and when one can again.
func TestLostPeerRunsHooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.end()
		master := p.nodes["lvs1"]
		master.reload(withHooks(configtest.Pair("lvs1")))
		settle(time.Minute)
		master.wantPrograms("with a healthy pair", "/master", "/any INSTANCE edge MASTER 150")
		p.kill("lvs2")
		settle(time.Minute)
		master.wantPrograms("after the death of the standby", "/peer_lost")
		p.start("lvs2")
		settle(time.Minute)
		master.wantPrograms("after its return", "/peer_back")
	})
}

// Both nodes report how long both were master, even if they could not exchange any packets, or if an operator
// requested a handover in the meantime.
func TestBothNodesReportLengthOfSplitBrain(t *testing.T) {
	for _, passes := range []string{"nothing", "ARP"} {
		for _, asked := range []string{"none", "lvs1", "lvs2"} {
			t.Run(passes+" passes, failover on "+asked, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testLengthOfSplitBrain(t, passes == "ARP", asked) })
			})
		}
	}
}

func testLengthOfSplitBrain(t *testing.T, arp bool, asked string) {
	var segment *applytest.Segment
	if arp {
		segment = &applytest.Segment{}
	}
	p := startPairOn(t, segment)
	defer p.end()
	p.lan.Partition([]string{"lvs1"}, []string{"lvs2"})
	p.wire.setCut(true)
	settle(10 * time.Second) // lvs2 becomes master within 3.6 s
	_, began := p.nodes["lvs2"].role()
	if n := p.nodes[asked]; n != nil {
		result, err := n.director.backend.Failover(t.Context(), api.FailoverRequest{})
		if err != nil || result.Done {
			t.Fatalf("failover without a successor: %+v, %v", result, err)
		}
	}
	settle(10 * time.Second)
	p.lan.Heal()
	p.wire.setCut(false)
	settle(10 * time.Second)
	_, ended := p.nodes["lvs2"].role()
	for name, n := range p.nodes {
		var reported []time.Duration
		for _, line := range n.splitBrainEvents() {
			if _, text, found := strings.Cut(line, "it lasted "); found {
				text = strings.TrimSuffix(text, ")")
				text, _, _ = strings.Cut(text, ",")
				lasted, _ := time.ParseDuration(text)
				reported = append(reported, lasted)
			}
		}
		// The new master probes for a second one two intervals after its takeover.
		both := ended.Sub(began)
		shortest := both - 2100*time.Millisecond
		longest := both + 100*time.Millisecond
		if len(reported) != 1 || reported[0] < shortest || reported[0] > longest {
			t.Errorf("%s reports %v (%q), want one split brain of about %v", name, reported, n.splitBrainEvents(), both)
		}
	}
}

// If UDP is filtered, or the other node runs keepalived, its state is unknown. The verdict reports
// that, but not as a problem, because the other node may be healthy. A backup still knows the master
// from its adverts.
func TestWithoutMessagesTheOtherNodeIsUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.end()
		p.kill("lvs1")
		p.wire.setCut(true)
		p.start("lvs1")
		p.nodes["lvs1"].sendPool(healthcheck.Up)
		settle(3 * election)
		unheard := map[string]string{
			"lvs1": "Unknown whether another node can take over: lvs1 holds the VIP, but lvs2 has not been heard",
			"lvs2": "OK: lvs1 holds the VIP, lvs2 can take over.",
		}
		p.wantVerdicts("behind a filter", unheard)
		p.wire.mu.Lock()
		sink := p.wire.sinks[netip.MustParseAddr("192.0.2.1")]
		p.wire.mu.Unlock()
		payloads := []string{"", "\x00", "{}", `{"version":99,"node":"lvs2"}`, strings.Repeat("[", 1400)}
		for _, payload := range payloads {
			sink(peermsg.Datagram{From: netip.MustParseAddr("192.0.2.2"), Interface: "eth0", Payload: []byte(payload)})
		}
		settle(time.Second)
		p.wantVerdicts("with messages that no node understands", unheard)
	})
}
