package director

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// uplinked is the configuration of a pair with a second address on eth1, while the election is on eth0.
func uplinked(node string, change func(*config.VRRP)) *config.Config {
	c := configtest.Pair(node)
	c.VRRP[0].Also = []config.ExtraAddress{{Prefix: netip.MustParsePrefix("198.51.100.100/24"), Interface: "eth1"}}
	if change != nil {
		change(&c.VRRP[0])
	}
	return c
}

// uplinkedPair starts two such nodes, and waits until lvs1 is master.
func uplinkedPair(t *testing.T, change func(*config.VRRP)) *pairOfNodes {
	p := &pairOfNodes{T: t, lan: vrrptest.NewLAN(), wire: newWire(), nodes: map[string]*testNode{}}
	segment := new(applytest.Segment)
	for _, name := range []string{"lvs1", "lvs2"} {
		own := netip.MustParseAddr(addressOf[name])
		network := p.lan.Host(name, "eth0", own)
		n := newNode(t, uplinked(name, change), network, applytest.NewHost())
		n.peers = wireEnd{p.wire, own}
		n.host.Segment = segment
		p.nodes[name] = n
		p.start(name)
		n.reportLinks()
		settle(election)
	}
	settle(election)
	p.wantMaster("at the start", "lvs1")
	return p
}

// reportLinks reports all interfaces of a host to a new director.
func (n *testNode) reportLinks() {
	synctest.Wait() // the director has begun
	for _, name := range []string{"eth0", "eth1"} {
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link(name)})
	}
	n.director.watchKernel(netif.Event{Kind: netif.Synced})
}

// setUplinkExists adds eth1 to a host, or removes it.
func (n *testNode) setUplinkExists(exists bool) {
	kind := netif.LinkGone
	if exists {
		kind = netif.LinkNew
	}
	n.director.watchKernel(netif.Event{Kind: kind, Link: link("eth1")})
}

// refuseUplinkAddress makes the kernel of a host refuse the address on eth1.
func (n *testNode) refuseUplinkAddress(err error) {
	n.host.Mu.Lock()
	defer n.host.Mu.Unlock()
	n.host.NoAddress = func(a netif.Address) error {
		if a.Interface == "eth1" {
			return err
		}
		return nil
	}
}

func (p *pairOfNodes) wantMaster(when, want string) {
	p.Helper()
	for name, n := range p.nodes {
		state, _ := n.role()
		isMaster := state == vrrp.Master
		wantMaster := name == want
		if isMaster != wantMaster {
			p.Errorf("%s: %s is %v, want %s to be master", when, name, state, want)
		}
	}
}

// wantStableRoles asserts that no role changes for a long time.
func (p *pairOfNodes) wantStableRoles(when string) {
	p.Helper()
	_, one := p.nodes["lvs1"].role()
	_, two := p.nodes["lvs2"].role()
	settle(3 * time.Minute)
	lastChanges := map[string]time.Time{"lvs1": one, "lvs2": two}
	for name, before := range lastChanges {
		if state, since := p.nodes[name].role(); !since.Equal(before) {
			p.Errorf("%s: %s has become %v", when, name, state)
		}
	}
}

func TestHostThatLacksSomethingGivesTheRoleUp(t *testing.T) {
	testenv.Simulation(t)
	tests := map[string]func(*config.VRRP){
		"with preemption":    nil,
		"without preemption": func(v *config.VRRP) { v.Preempt = false },
		"preempt delay":      func(v *config.VRRP) { v.PreemptDelay = time.Hour },
		"owner": func(v *config.VRRP) {
			v.Priorities.ByNode = map[string]uint8{"lvs1": 255, "lvs2": 100}
			if v.Priority == 150 {
				v.Priority = 255
			}
		},
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := uplinkedPair(t, change)
				defer p.end()
				one := p.nodes["lvs1"]
				two := p.nodes["lvs2"]
				settle(time.Minute)
				const healthy = "OK: lvs1 holds the VIP"
				p.wantVerdicts("at the start", map[string]string{"lvs1": healthy, "lvs2": healthy})
				one.setUplinkExists(false)
				settle(3*time.Second + election)
				p.wantMaster("without eth1 on lvs1", "lvs2")
				settle(3 * time.Second)
				standby := "Not redundant: lvs2 holds the VIP, but eth1 does not exist on lvs1."
				p.wantVerdicts("without eth1 on lvs1", map[string]string{"lvs1": standby, "lvs2": standby})

				two.setUplinkExists(false)
				p.wantStableRoles("without eth1 on both")
				nobody := "Not served: no node holds 198.51.100.100: eth1 does not exist on lvs2."
				p.wantVerdicts("without eth1 on both", map[string]string{"lvs1": nobody, "lvs2": nobody})

				// The priorities survive the processes.
				one.killDirector()
				_ = one.endDirector()
				one.startDirector()
				settle(time.Second)
				one.reportLinks()
				one.setUplinkExists(false)
				p.wantStableRoles("after the death of a director")

				one.setUplinkExists(true)
				settle(time.Minute + election)
				p.wantMaster("with eth1 on lvs1 again", "lvs1")
			})
		})
	}
}

// Only an attempt shows that the kernel refuses an address. So the node does not try to become master
// again by itself.
func TestHostWhoseKernelRefusesAnAddressGivesTheRoleUpOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := uplinkedPair(t, nil)
		defer p.end()
		one := p.nodes["lvs1"]
		one.refuseUplinkAddress(errors.New("no room"))
		one.host.Mu.Lock()
		one.host.Present = one.host.Present[:1] // without the address on eth1
		one.host.Mu.Unlock()
		one.director.host.applier.Kick()
		settle(3*time.Second + election)
		p.wantMaster("after lvs1 cannot add the address", "lvs2")
		p.wantStableRoles("after lvs1 cannot add the address")
		standby := "Not redundant: lvs2 holds the VIP, but cannot add 198.51.100.100/24: no room on lvs1."
		p.wantVerdicts("after that", map[string]string{"lvs1": standby, "lvs2": standby})

		one.refuseUplinkAddress(nil)
		p.wantStableRoles("while lvs1 cannot know that it could add the address")
		one.reload(uplinked("lvs1", nil))
		settle(time.Minute + election)
		p.wantMaster("after a reload", "lvs1")
	})
}

// A master that cannot do its job gives the role up, unless the error passes. Other virtual routers stay.
func TestMasterThatCannotDoItsJobGivesTheRoleUp(t *testing.T) {
	testenv.Simulation(t)
	errTest := applytest.ErrTest
	reload := func(n *testNode, c *config.Config) { n.reload(c) }
	virtualLink := netif.NewVirtualLink("eth0", 51, false /* ipv6 */).Name
	tests := []struct {
		name   string
		change func(*config.Config)
		fault  func(*applytest.Host, error)
		err    error
		lacks  string
		// again makes the node try again. It is nil if a backup knows that it lacks nothing any more.
		again func(*testNode, *config.Config)
	}{
		{
			name: "firewall marks",
			change: func(c *config.Config) {
				s := &c.Services[0]
				vip := configtest.VIP.Prefix.Addr()
				s.FWMark = 7
				s.Listen = []netip.AddrPort{netip.AddrPortFrom(vip, 0)}
				s.Checks[0].Port = 80
				s.Marked = []config.Range{{From: vip, To: vip, FromPort: 80, ToPort: 89}}
			},
			fault: func(h *applytest.Host, err error) { h.NoMarks = err },
			err:   errTest,
			lacks: "cannot mark packets for service web: refused by the test",
			again: reload,
		},
		{
			name:   "source NAT",
			change: func(c *config.Config) { c.Services[0].Forward = "snat" },
			fault:  func(h *applytest.Host, err error) { h.NoSNAT = err },
			err:    errTest,
			lacks:  "cannot replace the source for service web: refused by the test",
		},
		{
			name: "a route",
			change: func(c *config.Config) {
				c.VRRP[0].Routes = []config.Route{{
					Destination: netip.MustParsePrefix("198.51.100.0/24"),
					Interface:   "eth1",
					Table:       netif.MainTable,
				}}
			},
			fault: func(h *applytest.Host, err error) { h.NoRoutes = err },
			err:   errTest,
			lacks: "cannot add route 198.51.100.0/24 dev eth1: refused by the test",
			again: func(n *testNode, _ *config.Config) {
				n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth1")})
			},
		},
		{
			name:  "kernel parameters",
			fault: func(h *applytest.Host, err error) { h.Refuse = err },
			err:   &netif.SysctlError{Err: errTest},
			lacks: "cannot set kernel parameters",
		},
		{
			name:  "the IPVS table",
			fault: func(h *applytest.Host, err error) { h.FakeTable.FailReads(err) },
			err:   syscall.EPERM,
			lacks: "haldir lacks the privilege to change the IPVS table",
		},
		{
			name:   "a virtual MAC address",
			change: func(c *config.Config) { c.VRRP[0].VMAC = true },
			fault: func(h *applytest.Host, err error) {
				h.NoAddress = func(a netif.Address) error {
					if a.Interface == virtualLink {
						return err
					}
					return nil
				}
				if err != nil {
					onVirtualLink := func(p netif.PresentAddress) bool { return p.Interface == virtualLink }
					h.Present = slices.DeleteFunc(h.Present, onVirtualLink)
				}
			},
			err:   netif.ErrNoInterface,
			lacks: virtualLink + " does not exist",
			again: reload,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				configured := func(node string) *config.Config {
					c := configtest.Pair(node)
					inner := c.VRRP[0]
					inner.Name = "inner"
					inner.RouterID = 52
					inner.Addresses = []netip.Prefix{netip.MustParsePrefix("192.0.2.101/24")}
					c.VRRP = append(c.VRRP, inner)
					if test.change != nil {
						test.change(c)
					}
					return c
				}
				p := startPairWith(t, func(n *testNode) { n.config = configured(n.config.Node) })
				defer p.end()
				for _, n := range p.nodes {
					n.reportLinks()
				}
				settle(time.Minute)
				p.wantMaster("at the start", "lvs1")
				one := p.nodes["lvs1"]
				two := p.nodes["lvs2"]
				_, since := one.role()
				setFault := func(n *testNode, err error) {
					n.host.Mu.Lock()
					test.fault(n.host, err)
					n.host.Mu.Unlock()
					n.director.host.applier.LinkCameUp()
					if err == nil {
						return
					}
					for i := 0; ; i++ {
						settle(100 * time.Millisecond)
						if outcome := n.director.host.applier.Outcome(); outcome.Err() != nil {
							break
						}
						if i > 150 {
							t.Fatal("the applier does not notice the fault")
						}
					}
				}

				setFault(one, test.err)
				settle(1500 * time.Millisecond)
				setFault(one, nil)
				settle(time.Minute)
				if state, sinceAfter := one.role(); state != vrrp.Master || !sinceAfter.Equal(since) {
					t.Errorf("after an error that passes, lvs1 is %v since %v, want master since %v",
						state, sinceAfter, since)
				}

				setFault(one, test.err)
				settle(4*time.Second + election)
				p.wantMaster("after an error that lasts", "lvs2")
				p.wantStableRoles("after an error that lasts")
				standby := "Not redundant (edge): lvs2 holds the VIP, but " + test.lacks + " on lvs1."
				p.wantVerdicts("after an error that lasts", map[string]string{"lvs1": standby, "lvs2": standby})
				if state := one.stateOf("inner"); state != vrrp.Master {
					t.Errorf("lvs1 is %v of the other virtual router, which lacks nothing", state)
				}

				setFault(two, test.err)
				settle(10 * time.Second)
				p.wantStableRoles("after the same error on both")
				p.wantMaster("after the same error on both", "lvs2")
				setFault(two, nil)
				settle(2 * time.Minute)

				setFault(one, nil)
				if test.again != nil {
					p.wantStableRoles("while lvs1 cannot know that it works again")
					test.again(one, configured("lvs1"))
				}
				settle(2*time.Minute + election)
				p.wantMaster("when lvs1 lacks nothing", "lvs1")
			})
		})
	}
}

// The kernel drops routes with their link. If the master tries to add them while it loses its role, this is no lack.
func TestLinkThatReturnsLeavesNoLack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPairWith(t, func(n *testNode) {
			n.config.VRRP[0].Routes = []config.Route{
				{Destination: netip.MustParsePrefix("198.51.100.0/24"), Table: netif.MainTable},
			}
		})
		defer p.end()
		one := p.nodes["lvs1"]
		settle(time.Minute)
		p.wantMaster("at the start", "lvs1")
		changeLink := func(err error, kind netif.EventKind) {
			one.host.Mu.Lock()
			one.host.NoRoutes = err
			one.host.Mu.Unlock()
			one.director.host.applier.LinkCameUp()
			settle(200 * time.Millisecond)
			one.director.watchKernel(netif.Event{Kind: kind, Link: link("eth0")})
		}
		changeLink(applytest.ErrTest, netif.LinkDown)
		settle(10 * time.Second)
		p.wantMaster("without the link of lvs1", "lvs2")
		changeLink(nil, netif.LinkUp)
		settle(time.Minute + election)
		p.wantMaster("with the link", "lvs1")
	})
}

// At short intervals, one failed attempt may be an accident.
func TestOneRefusedAddressMovesNoRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := uplinkedPair(t, func(v *config.VRRP) { v.Interval = 100 * time.Millisecond })
		defer p.end()
		one := p.nodes["lvs1"]
		_, since := one.role()
		one.refuseUplinkAddress(errors.New("no room"))
		one.host.Mu.Lock()
		one.host.Present = one.host.Present[:1] // without the address on eth1
		one.host.Mu.Unlock()
		one.director.host.applier.Kick()
		settle(500 * time.Millisecond)
		one.refuseUplinkAddress(nil)
		settle(time.Minute)
		state, sinceAfter := one.role()
		if state != vrrp.Master || !sinceAfter.Equal(since) || len(one.addresses()) != 2 {
			t.Errorf("lvs1 is %v since %v with %v, want master since %v with both addresses",
				state, sinceAfter, one.addresses(), since)
		}
	})
}

// The messages to other directors keep the same priority and reason while an interface comes and goes.
func TestMessagesDoNotFollowAFlappingInterface(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := uplinkedPair(t, nil)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		one.setUplinkExists(false)
		settle(3*time.Second + election)
		for i := range 6 {
			exists := i%2 == 0
			one.setUplinkExists(exists)
			settle(2 * time.Second)
			told := only(t, "reported routers", two.lastMessage().Routers)
			if told.Priority != track.LastResort || told.IneligibleText != "eth1 does not exist" {
				t.Errorf("after change %d, lvs1 reports %+v, want a last resort without eth1", i+1, told)
			}
		}
	})
}

// A node takes the role back when its host lacks nothing any more, even if it was in maintenance in the meantime. It
// does not matter whether the lack or the maintenance began first.
func TestHostThatLackedSomethingReturnsAfterMaintenance(t *testing.T) {
	for _, lackFirst := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			p := uplinkedPair(t, nil)
			defer p.end()
			one := p.nodes["lvs1"]
			maintain := func(on bool) {
				result, err := one.director.backend.Maintenance(t.Context(), api.MaintenanceRequest{On: on})
				if err != nil || !result.Done {
					t.Fatalf("maintenance %v: %+v, %v", on, result, err)
				}
				settle(time.Minute)
			}
			if lackFirst {
				one.setUplinkExists(false)
				settle(time.Minute)
			}
			maintain(true)
			one.setUplinkExists(false)
			settle(time.Minute)
			maintain(false)
			p.wantMaster("after the maintenance, without eth1 on lvs1", "lvs2")
			one.setUplinkExists(true)
			settle(time.Minute + election)
			p.wantMaster("with eth1 on lvs1 again", "lvs1")
		})
	}
}

func TestSingleNodeServesInSpiteOfLacks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.config = uplinked("lvs1", nil) })
		defer n.end()
		n.reportLinks()
		settle(election)
		_, since := n.role()
		n.setUplinkExists(false)
		settle(time.Minute)
		got := n.effectivePriority()
		if got.Priority != track.LastResort || got.Why != "eth1 does not exist" {
			t.Errorf("without eth1: %+v", got)
		}
		n.setUplinkExists(true)
		settle(time.Minute)
		state, sinceAfter := n.role()
		if state != vrrp.Master || !sinceAfter.Equal(since) || n.effectivePriority().Priority != 150 {
			t.Errorf("with eth1 again: %v since %v, %+v", state, sinceAfter, n.effectivePriority())
		}
	})
}

// A backup knows which schedulers its kernel lacks.
func TestBackupWithoutSchedulerCannotTakeOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := uplinkedPair(t, nil)
		defer p.end()
		two := p.nodes["lvs2"]
		two.killDirector()
		_ = two.endDirector()
		two.host.NoModules = map[string]bool{"ip_vs_wlc": true}
		two.startDirector()
		settle(time.Second)
		two.reportLinks()
		settle(15 * time.Second)
		want := "Not redundant: lvs1 holds the VIP, but the kernel has no scheduler wlc for service web on lvs2."
		p.wantVerdicts("without the scheduler on lvs2", map[string]string{"lvs1": want, "lvs2": want})
	})
}

// Whatever the two hosts lack, and in whatever order, exactly one node is master in the end, and then no role moves any
// more. If a node lacks nothing, the master is such a node.
func TestRoleEndsWhereItWorks(t *testing.T) {
	testenv.Long(t)
	testenv.Simulation(t)
	rapid.Check(t, func(r *rapid.T) {
		preempt := rapid.Bool().Draw(r, "preempt")
		type step struct {
			node   string
			exists bool
			wait   time.Duration
		}
		anyStep := rapid.Custom(func(r *rapid.T) step {
			node := rapid.SampledFrom([]string{"lvs1", "lvs2"}).Draw(r, "node")
			exists := rapid.Bool().Draw(r, "exists")
			wait := rapid.IntRange(0, 12000).Draw(r, "wait")
			return step{node: node, exists: exists, wait: time.Duration(wait) * time.Millisecond}
		})
		steps := rapid.SliceOfN(anyStep, 1, 8).Draw(r, "steps")
		var problems []string
		synctest.Test(t, func(t *testing.T) {
			p := uplinkedPair(t, func(v *config.VRRP) { v.Preempt = preempt })
			defer p.end()
			lacksNothing := map[string]bool{"lvs1": true, "lvs2": true}
			for _, s := range steps {
				p.nodes[s.node].setUplinkExists(s.exists)
				lacksNothing[s.node] = s.exists
				settle(s.wait)
			}
			settle(2 * time.Minute)
			var masters []string
			before := map[string]time.Time{}
			for name, n := range p.nodes {
				state, since := n.role()
				before[name] = since
				if state == vrrp.Master {
					masters = append(masters, name)
				}
			}
			anyLacksNothing := lacksNothing["lvs1"] || lacksNothing["lvs2"]
			if len(masters) != 1 {
				problems = append(problems, fmt.Sprintf("masters %v, want one", masters))
			} else if anyLacksNothing && !lacksNothing[masters[0]] {
				problems = append(problems, fmt.Sprintf("masters %v, whole %v", masters, lacksNothing))
			}
			settle(3 * time.Minute)
			for name, n := range p.nodes {
				if _, since := n.role(); !since.Equal(before[name]) {
					problems = append(problems, name+" still changes its role")
				}
			}
		})
		if len(problems) > 0 {
			r.Fatalf("%s", strings.Join(problems, "; "))
		}
	})
}
