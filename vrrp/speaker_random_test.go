package vrrp_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// A handover is interrupted, with and without a second node.
func TestGroupRecoversFromEventsDuringAHandover(t *testing.T) {
	const a, b = 0, 1
	alone := []groupStep{
		{node: b, event: "eth0 down"},
		{node: b, event: "eth1 down"},
		{after: 5 * time.Second, node: a, event: "reload"},
	}
	handover := groupStep{node: a, event: "handover"}
	soon := func(event string) groupStep {
		return groupStep{after: 100 * time.Millisecond, node: a, event: event}
	}
	tests := map[string][]groupStep{
		"short link failure":   {handover, soon("eth0 down"), soon("eth0 up")},
		"link failure":         {handover, soon("eth0 down")},
		"failed tracker":       {handover, soon("ineligible")},
		"member that is added": {handover, soon("third member")},
	}
	for name, steps := range tests {
		for _, before := range [][]groupStep{nil, alone} {
			synctest.Test(t, func(t *testing.T) {
				problem := playGroup(t, slices.Concat(before, steps))
				if problem != "" {
					t.Errorf("%s, without a peer: %v: %s", name, before != nil, problem)
				}
			})
		}
	}
}

// Two nodes share a sync group with a member on each of two interfaces. Links fail and return, operators hand over, and
// reloads add, remove and change members, all at random times. In the end, all group members take part on each
// node whose links are up, and each virtual router has one master.
func TestGroupRecoversFromRandomEvents(t *testing.T) {
	events := []string{
		"eth0 down", "eth0 up", "eth1 down", "eth1 up",
		"handover", "reclaim",
		"reload", "third member", "two members",
		"priority", "ineligible", "eligible", "crash",
	}
	step := rapid.Custom(func(t *rapid.T) groupStep {
		const tick = 50 * time.Millisecond
		ticks := rapid.IntRange(0, 40).Draw(t, "wait")
		return groupStep{
			after: time.Duration(ticks) * tick,
			node:  rapid.IntRange(0, 1).Draw(t, "node"),
			event: rapid.SampledFrom(events).Draw(t, "event"),
		}
	})
	rapid.Check(t, func(rt *rapid.T) {
		steps := rapid.SliceOfN(step, 1, 12).Draw(rt, "steps")
		problem := ""
		synctest.Test(t, func(t *testing.T) { problem = playGroup(t, steps) })
		if problem != "" {
			rt.Fatalf("%s\nafter %s", problem, describeSteps(steps))
		}
	})
}

type groupStep struct {
	after time.Duration
	node  int
	event string
}

func describeSteps(steps []groupStep) string {
	var lines []string
	for _, s := range steps {
		nodeName := 'a' + s.node
		lines = append(lines, fmt.Sprintf("%v: %c %s", s.after, nodeName, s.event))
	}
	return strings.Join(lines, "\n      ")
}

// twoLinks is the network of a node with two interfaces.
type twoLinks map[string]*vrrptest.Host

func (l twoLinks) Open(ifname string) (vrrp.Port, error)  { return l[ifname].Open(ifname) }
func (l twoLinks) Open6(ifname string) (vrrp.Port, error) { return l[ifname].Open6(ifname) }
func (l twoLinks) Timer() vrrp.Timer                      { return l["eth0"].Timer() }

// twoLinkNode is a node whose sync group spans two interfaces.
type twoLinkNode struct {
	*vrrp.Speaker
	crash      context.CancelFunc
	roles      map[string]vrrp.Transition // the last of each router
	links      twoLinks
	down       map[string]bool
	priority   uint8
	third      bool
	ineligible vrrp.Reason
}

// start starts a Speaker, which continues the roles of an earlier one.
func (n *twoLinkNode) start(t *testing.T) {
	resume := map[string]vrrp.Resume{}
	for name, r := range n.roles {
		resume[name] = vrrp.Resume{
			State:          r.To,
			Since:          r.At,
			Master:         r.Master,
			MasterInterval: r.MasterInterval,
			Silent:         20 * time.Millisecond,
			Ceded:          r.Ceded,
			Displaced:      r.Displaced,
		}
	}
	remember := func(r vrrp.Transition) { n.roles[r.Router] = r }
	n.Speaker = vrrp.NewSpeaker(n.links, remember, slog.New(slog.DiscardHandler))
	ctx, crash := context.WithCancel(t.Context())
	n.crash = crash
	go func() { _ = n.Run(ctx) }()
	for ifname, down := range n.down {
		n.Link(ifname, !down)
	}
	n.Set(n.routers(), resume)
}

func (n *twoLinkNode) reload() { n.Set(n.routers(), nil) }

func (n *twoLinkNode) routers() []vrrp.RouterConfig {
	var all []vrrp.RouterConfig
	for i, name := range []string{"edge", "inside", "third"} {
		if name == "third" && !n.third {
			continue
		}
		c := config(n.priority)
		c.Name = name
		c.Group = "all"
		c.VRID = uint8(51 + i)
		address := netip.AddrFrom4([4]byte{192, 0, 2, byte(100 + i)})
		c.Addresses = []netip.Addr{address}
		if name == "inside" {
			c.Interface = "eth1"
			c.Ineligible = n.ineligible
		}
		all = append(all, c)
	}
	return all
}

func (n *twoLinkNode) setLink(ifname string, up bool) {
	n.down[ifname] = !up
	n.links[ifname].SetCable(up)
	n.Link(ifname, up)
}

// playGroup returns a problem at the end, or an empty string.
func playGroup(t *testing.T, steps []groupStep) string {
	lans := map[string]*vrrptest.LAN{"eth0": vrrptest.NewLAN(), "eth1": vrrptest.NewLAN()}
	priorities := map[string]uint8{"a": 150, "b": 100}
	var nodes []*twoLinkNode
	for i, name := range []string{"a", "b"} {
		n := &twoLinkNode{
			links:    twoLinks{},
			down:     map[string]bool{},
			roles:    map[string]vrrp.Transition{},
			priority: priorities[name],
		}
		address := netip.AddrFrom4([4]byte{198, 51, 100, byte(1 + i)})
		for ifname, lan := range lans {
			n.links[ifname] = lan.Host(name, ifname, address)
		}
		n.start(t)
		nodes = append(nodes, n)
	}
	time.Sleep(5 * time.Second)
	for _, s := range steps {
		time.Sleep(s.after)
		n := nodes[s.node]
		ifname, _, _ := strings.Cut(s.event, " ")
		switch s.event {
		case "eth0 down", "eth1 down":
			n.setLink(ifname, false)
		case "eth0 up", "eth1 up":
			n.setLink(ifname, true)
		case "handover":
			n.Handover([]string{"edge", "inside", "third"})
		case "reclaim":
			n.Reclaim([]string{"edge", "inside", "third"})
		case "third member", "two members":
			n.third = s.event == "third member"
			n.reload()
		case "priority":
			n.priority ^= 1 // one up, and the next time down again
			n.reload()
		case "ineligible", "eligible":
			n.ineligible = ""
			if s.event == "ineligible" {
				n.ineligible = vrrp.ReasonTracker
			}
			n.reload()
		case "crash":
			n.crash()
			synctest.Wait()
			n.start(t)
		default:
			n.reload()
		}
	}
	time.Sleep(20 * time.Second)
	if problem := groupProblem(t, nodes); problem != "" {
		return problem
	}
	for _, n := range nodes {
		n.setLink("eth0", true)
		n.setLink("eth1", true)
		n.third = true
		n.ineligible = ""
		n.reload()
	}
	time.Sleep(20 * time.Second)
	if problem := groupProblem(t, nodes); problem != "" {
		return "all links up: " + problem
	}
	return ""
}

// groupProblem compares the states of both nodes with their links.
func groupProblem(t *testing.T, nodes []*twoLinkNode) string {
	masters := map[string]int{}
	able := 0
	var seen []string
	problem := ""
	for i, n := range nodes {
		all, err := n.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		runs := !n.down["eth0"] && !n.down["eth1"] && n.ineligible == ""
		if runs {
			able++
		}
		nodeName := 'a' + i
		for _, r := range all {
			seen = append(seen, fmt.Sprintf("%c %s %v (%s)", nodeName, r.Name, r.State, r.Reason))
			takesPart := r.State != vrrp.Init
			followsLeader := r.State == all[0].State
			if takesPart != runs || !followsLeader {
				problem = "a member does not take part with its group"
			}
			if r.State == vrrp.Master {
				masters[r.Name]++
			}
		}
	}
	oneMasterEach := masters["edge"] == 1 && masters["inside"] == 1
	if able > 0 && !oneMasterEach {
		problem = "not one master"
	}
	if problem == "" {
		return ""
	}
	return problem + ": " + strings.Join(seen, ", ")
}
