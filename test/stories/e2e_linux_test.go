package stories

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/lab/traffic"
	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var forwards = []string{lab.ForwardDR, lab.ForwardTUN, lab.ForwardNAT}

// forwardingSpec returns a lab with a load that an emulated guest can easily handle. Under emulation a
// packet costs more than a whole request on real hardware, and an overloaded client takes the
// processor from the processes under test.
func forwardingSpec(forward string) lab.Spec {
	spec := lab.DefaultSpec(forward)
	spec.Client.UDP = 500
	spec.Client.TCP = 20
	if _, inside := guest.Inside(); inside {
		return forSlowMachine(spec)
	}
	return spec
}

// forSlowMachine adapts a lab to a slow or busy machine: little load, and a master may be silent for more
// than a second.
func forSlowMachine(spec lab.Spec) lab.Spec {
	spec.Client.UDP = 100
	spec.Client.TCP = 5
	spec.Client.Timeout = 3 * time.Second
	spec.Lab.Interval = 500 * time.Millisecond
	spec.Lab.CheckEvery = time.Second
	return spec
}

// dualStackSpec is like forwardingSpec, with IPv4 and IPv6, which share the load.
func dualStackSpec(forward string) lab.Spec {
	spec := forwardingSpec(forward)
	spec.Lab.IPv6 = true
	spec.Client.UDP = spec.Client.UDP / 2
	spec.Client.TCP = spec.Client.TCP / 2
	return spec
}

// forEachForward runs a story in every forwarding mode.
func forEachForward(t *testing.T, story func(*testing.T, string)) {
	testenv.IPVS(t)
	for _, forward := range forwards {
		t.Run(forward, func(t *testing.T) { story(t, forward) })
	}
}

// TestServicesInEveryWayOfForwarding checks the paths of requests and replies over IPv4 and IPv6,
// and a crash of the director. With DR, and in long tests, it also checks a crash of a real server.
// Long tests compare the output of trace and doctor with the facts.
func TestServicesInEveryWayOfForwarding(t *testing.T) {
	story := func(t *testing.T, forward string) {
		p := newPair(t, dualStackSpec(forward))
		checks := []reportCheck{p.checkForwarding()}
		if forward == lab.ForwardDR || !testenv.Abridged(t) {
			checks = append(checks, p.loseRealServer())
		}
		checks = append(checks, p.crashMaster())
		reports := p.stopClient()
		for _, check := range checks {
			check(reports)
		}
		if !testenv.Abridged(t) {
			p.checkTrace()
			p.checkDoctor()
		}
	}
	forEachForward(t, story)
	t.Run(lab.ForwardSNAT, func(t *testing.T) { story(t, lab.ForwardSNAT) })
}

// checkForwarding checks the phase "test", without faults. The returned function checks the reports.
func (p *pair) checkForwarding() reportCheck {
	p.t.Helper()
	for _, n := range p.Nodes(lab.KindReal) {
		p.mustVerifyRealServer(n)
	}
	for _, vip := range p.Spec.VIPs() {
		replies, err := watchReplies(p.Cluster, vip)
		p.must(err)
		p.awaitServedBy("rs1", "rs2")
		origins, err := replies.Stop()
		p.must(err)
		p.checkReplyPath(origins)
	}
	// Real servers, which have the address on lo or tunl0, must not answer ARP requests for it.
	p.expectARPOwners(0, "d1")
	for _, n := range p.Nodes(lab.KindReal) {
		for _, vip := range p.Spec.VIPs() {
			has, err := holdsAddress(n, vip)
			p.must(err)
			needsVIP := !lab.Translates(p.Spec.Lab.Forward)
			if has != needsVIP {
				p.t.Errorf("%s has %s = %v with %s", n.Name, vip, has, p.Spec.Lab.Forward)
			}
		}
	}
	return func(reports []traffic.Report) {
		for _, stream := range p.Spec.Streams() {
			p.expectNoLoss(reports, stream, "test")
		}
		for _, stream := range p.udpStreams() {
			p.checkHops(p.report(reports, stream, "test"))
		}
	}
}

// checkReplyPath checks which nodes send the replies to the segment: the real servers with the initial
// TTL of Linux, or with NAT only the master, with one less.
func (p *pair) checkReplyPath(origins map[Origin]int) {
	p.t.Helper()
	want := []Origin{{Node: "rs1", TTL: 64}, {Node: "rs2", TTL: 64}}
	if lab.Translates(p.Spec.Lab.Forward) {
		want = []Origin{{Node: "d1", TTL: 63}}
	}
	for origin, n := range origins {
		if !slices.Contains(want, origin) {
			p.t.Errorf("%d replies came from %+v, want them only from %+v", n, origin, want)
		}
	}
	for _, origin := range want {
		if origins[origin] == 0 {
			p.t.Errorf("no reply came from %+v: %v", origin, origins)
		}
	}
}

// checkHops checks the TTL at the client: a direct reply has passed one router, a reply through the
// director one more.
func (p *pair) checkHops(r traffic.Report) {
	p.t.Helper()
	want := uint8(63)
	if lab.Translates(p.Spec.Lab.Forward) {
		want = 62
	}
	for _, s := range r.Servers {
		if s.TTLs[want] != s.Answered {
			p.t.Errorf("times to live of the replies by %s = %v, want %d", s.Name, s.TTLs, want)
		}
	}
}

// loseRealServer lets rs1 die and return. The returned function checks the reports.
func (p *pair) loseRealServer() reportCheck {
	p.t.Helper()
	p.watchARP()
	rs1 := p.Node("rs1")
	p.mark("death")
	p.must(rs1.Cut())
	p.awaitPool(p.d1, 1)
	p.awaitSteady()
	p.mark("without")
	p.awaitServedBy("rs2")
	p.mark("its return")
	p.must(rs1.Restore())
	p.awaitServedBy("rs1", "rs2")
	p.expectARPOwners(0, "d1")
	return func(reports []traffic.Report) {
		for _, stream := range p.udpStreams() {
			death := p.report(reports, stream, "death")
			if len(death.Episodes) == 0 {
				p.t.Fatalf("%s: nothing was lost: the real server was not dead", stream)
			}
			trouble := lossTime(death)
			if most := p.Spec.RemovalFloor() + allowance; trouble > most {
				p.t.Errorf("%s: requests were lost for %v, want at most %v", stream, trouble, most)
			}
			// Only the half of the requests that goes to rs1 may be lost.
			if others := death.Server("rs2").Answered; others < death.Failed() {
				p.t.Errorf("%s: %d requests were lost and rs2 answered %d, want it to answer half of them",
					stream, death.Failed(), others)
			}
			for _, phase := range []string{"without", "its return"} {
				p.expectNoLoss(reports, stream, phase)
			}
			without := p.report(reports, stream, "without")
			if n := without.Server("rs1").Answered; n != 0 {
				p.t.Errorf("%s: rs1 answered %d requests while it was dead", stream, n)
			}
		}
	}
}

func TestKilledProcessLosesNoRequestWithIPVS(t *testing.T) {
	testenv.IPVS(t)
	for _, role := range []supervisor.Role{supervisor.Speaker, supervisor.Director, supervisor.Checker} {
		t.Run(string(role), func(t *testing.T) {
			spec := forwardingSpec(lab.ForwardDR)
			// Under emulation a process starts so slowly that the peer would take over at shorter
			// intervals.
			spec.Lab.Interval = time.Second
			killDrill(t, spec, role)
		})
	}
}

func TestRemoveRestoresTheRealServer(t *testing.T) {
	forEachForward(t, func(t *testing.T, forward string) {
		c := newCluster(t, lab.DefaultSpec(forward), lab.Options{Haldir: haldirBinary(t)})
		rs1 := c.Node("rs1")
		ctx := timeoutContext(t, patience)
		// Removing must restore this value, not the default.
		if err := rs1.NS.Sysctl(lab.SysctlSetting{Path: "net/ipv4/conf/all/arp_announce", Value: "1"}); err != nil {
			t.Fatal(err)
		}
		before := hostState(t, rs1)
		if err := rs1.ApplyRealServer(ctx); err != nil {
			t.Fatal(err)
		}
		if during := hostState(t, rs1); during == before {
			t.Errorf("applying changed nothing:\n%s", during)
		}
		if err := removeRealServer(ctx, rs1); err != nil {
			t.Fatal(err)
		}
		if after := hostState(t, rs1); after != before {
			t.Errorf("after the removal:\n%s\nwant as before:\n%s", after, before)
		}
	})
}

// hostState prints the addresses and kernel parameters that haldir changes on a real server.
func hostState(t *testing.T, n *lab.Node) string {
	t.Helper()
	state := ""
	addresses, err := nldump.Whole(context.Background(), func() ([]netlink.Addr, error) {
		return n.NS.Links.AddrList(nil, netlink.FAMILY_V4)
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range addresses {
		state += fmt.Sprintf("address %d %s\n", a.LinkIndex, a.IPNet)
	}
	keys := []string{
		"conf/all/arp_ignore", "conf/all/arp_announce", "conf/eth0/arp_ignore", "conf/eth0/arp_announce",
		"conf/all/accept_redirects", "conf/eth0/accept_redirects",
	}
	for _, key := range keys {
		value := readSysctl(t, n, "net/ipv4/"+key)
		state += fmt.Sprintf("%s = %s\n", key, value)
	}
	return state
}
