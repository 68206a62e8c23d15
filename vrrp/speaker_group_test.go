package vrrp_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// dualStack returns a group with a router over IPv4, which leads, and one over IPv6.
func dualStack(priority, priority6 uint8) []vrrp.RouterConfig {
	four := config(priority)
	six := config6(priority6)
	four.Group = "edge"
	six.Name = "edge/ipv6"
	six.Group = "edge"
	return []vrrp.RouterConfig{four, six}
}

// startGroupNode starts a node whose events include the name of the router.
func (w *world) startGroupNode(name string, addresses ...netip.Addr) *node {
	host := w.lan.Host(name, "eth0", addresses...)
	return w.startSpeaker(host, func(t vrrp.Transition) {
		w.note("%s %s: %s to %s: %s", name, t.Router, t.From, t.To, t.Reason)
	})
}

// takeTransitions returns the transitions since the last call, without the adverts.
func (w *world) takeTransitions() []string {
	isAdvert := func(line string) bool { return !strings.Contains(line, ": ") }
	return slices.DeleteFunc(w.takeEvents(), isAdvert)
}

func (w *world) wantTransitions(want ...string) {
	w.Helper()
	w.compare(want, w.takeTransitions())
}

func (w *world) wantNoTransitions() {
	w.Helper()
	w.wantTransitions()
}

// roles returns the states of a node's routers.
func (n *node) roles() []vrrp.State {
	n.w.Helper()
	all, err := n.Status(n.w.Context())
	if err != nil {
		n.w.Fatal(err)
	}
	var states []vrrp.State
	for _, s := range all {
		states = append(states, s.State)
	}
	return states
}

func (w *world) wantRoles(state vrrp.State, nodes ...*node) {
	w.Helper()
	for _, n := range nodes {
		got := n.roles()
		differs := func(s vrrp.State) bool { return s != state }
		if len(got) == 0 || slices.ContainsFunc(got, differs) {
			w.Errorf("a group is %v, want %v as a whole", got, state)
		}
	}
}

// startGroupPair returns two nodes with the group. Node a has just become master.
func (w *world) startGroupPair(a, b []vrrp.RouterConfig) (na, nb *node) {
	na = w.startGroupNode("a", alpha, alpha6)
	nb = w.startGroupNode("b", beta, beta6)
	na.Set(a, nil)
	nb.Set(b, nil)
	time.Sleep(4 * time.Second)
	w.wantRoles(vrrp.Master, na)
	w.wantRoles(vrrp.Backup, nb)
	w.discardEvents()
	return na, nb
}

// All members change their state in the same instant, after the adverts of all.
func TestGroupRisesAsOne(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha, alpha6)
		// The skew times differ, and the later one counts.
		a.Set(dualStack(200, 100), nil)
		w.wantTransitions("0s a edge: init to backup: start", "0s a edge/ipv6: init to backup: start")
		time.Sleep(4 * time.Second)
		w.want("3.609375s a sends 200", "3.609375s a sends 100", "3.609375s a edge: backup to master: master silent",
			"3.609375s a edge/ipv6: backup to master: master silent")
	})
}

func TestGroupOfOwnersIsMasterAtOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha, alpha6)
		a.Set(dualStack(255, 255), nil)
		w.wantTransitions("0s a edge: init to backup: start", "0s a edge/ipv6: init to backup: start",
			"0s a edge: backup to master: address owner", "0s a edge/ipv6: backup to master: address owner")
	})
}

// A node that does not hear the master in only one family does not take over, and reports
// the problem.
func TestGroupFollowsTheMasterThatAnyMemberHears(t *testing.T) {
	for _, family := range []vrrp.Family{vrrp.IPv4, vrrp.IPv6} {
		t.Run(family.String(), func(t *testing.T) {
			inBubble(t, func(w *world) {
				a, b := w.startGroupPair(dualStack(200, 200), dualStack(100, 100))
				w.lan.SetFamilyLoss(func(_, to string, f vrrp.Family) bool {
					return to == "b" && f == family
				})
				time.Sleep(20 * time.Second)
				w.wantNoTransitions()
				w.wantRoles(vrrp.Master, a)
				all, _ := b.Status(w.Context())
				deaf := all[0]
				if family == vrrp.IPv6 {
					deaf = all[1]
				}
				want := "hears no master, while another member of the group hears one"
				if deaf.Problem != want {
					w.Errorf("problem of %s = %q, want %q", deaf.Name, deaf.Problem, want)
				}
				// Both families are silent, so the master is dead.
				w.lan.SetFamilyLoss(func(_, to string, _ vrrp.Family) bool { return to == "b" })
				time.Sleep(4 * time.Second)
				w.wantRoles(vrrp.Master, b)
			})
		})
	}
}

func TestGroupFallsAsOne(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startGroupPair(dualStack(150, 150), dualStack(100, 100))
		b.Set(dualStack(200, 200), nil)
		time.Sleep(4 * time.Second)
		got := w.takeTransitions()
		slices.Sort(got)
		want := []string{
			"6.6328125s a edge/ipv6: master to backup: the group gave way",
			"6.6328125s a edge: master to backup: higher priority heard",
			"6.6328125s b edge/ipv6: backup to master: took over from a lower priority",
			"6.6328125s b edge/ipv6: master to master: second master heard, staying master",
			"6.6328125s b edge: backup to master: took over from a lower priority",
			"6.6328125s b edge: master to master: second master heard, staying master",
		}
		if !slices.Equal(got, want) {
			w.Errorf("transitions:\n got %q\nwant %q", got, want)
		}
		w.wantRoles(vrrp.Master, b)
		w.wantRoles(vrrp.Backup, a)
	})
}

// After a partition the leader decides, even if each family by itself would have a
// different winner, by addresses or by contradictory priorities.
func TestLeaderDecidesBetweenTwoMasters(t *testing.T) {
	high6 := netip.MustParseAddr("fe80::ff")
	low6 := netip.MustParseAddr("fe80::3")
	tests := map[string]struct{ a, b []vrrp.RouterConfig }{
		"equal priorities, contrary addresses": {dualStack(100, 100), dualStack(100, 100)},
		"contrary priorities":                  {dualStack(100, 200), dualStack(200, 100)},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				a := w.startGroupNode("a", alpha, high6) // the lower address in IPv4, the higher in IPv6
				b := w.startGroupNode("b", beta, low6)
				w.lan.Partition([]string{"a"}, []string{"b"})
				a.Set(test.a, nil)
				b.Set(test.b, nil)
				time.Sleep(5 * time.Second)
				w.wantRoles(vrrp.Master, a, b)
				w.lan.Heal()
				time.Sleep(2 * time.Second)
				w.wantRoles(vrrp.Backup, a)
				w.wantRoles(vrrp.Master, b)
				w.discardEvents()
				time.Sleep(time.Minute)
				w.wantNoTransitions()
			})
		})
	}
}

// Without preemption the group that was master first stays master with both families, and
// there are no further reports.
func TestGroupGivesBackAsOne(t *testing.T) {
	inBubble(t, func(w *world) {
		withoutPreempt := func(priority uint8) []vrrp.RouterConfig {
			all := dualStack(priority, priority)
			for i := range all {
				all[i].Preempt = false
			}
			return all
		}
		a, b := w.startGroupPair(withoutPreempt(150), withoutPreempt(100))
		b.Set(withoutPreempt(200), nil)
		w.lan.Partition([]string{"a"}, []string{"b"})
		time.Sleep(5 * time.Second)
		w.wantRoles(vrrp.Master, a, b)
		w.lan.Heal()
		time.Sleep(3 * time.Second)
		w.wantRoles(vrrp.Master, a)
		w.wantRoles(vrrp.Backup, b)
		w.discardEvents()
		time.Sleep(time.Minute)
		w.wantNoTransitions()
	})
}

// If the leaders do not hear each other, the other members decide.
func TestMemberYieldsIfLeaderHearsNoRival(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha, alpha6)
		b := w.startGroupNode("b", beta, beta6)
		w.lan.SetFamilyLoss(func(string, string, vrrp.Family) bool { return true })
		a.Set(dualStack(200, 200), nil)
		b.Set(dualStack(100, 100), nil)
		time.Sleep(5 * time.Second)
		w.wantRoles(vrrp.Master, a, b)
		w.lan.SetFamilyLoss(func(_, _ string, f vrrp.Family) bool { return f == vrrp.IPv4 })
		time.Sleep(3 * time.Second)
		w.wantRoles(vrrp.Backup, b)
		w.wantRoles(vrrp.Master, a)
		w.discardEvents()
		time.Sleep(time.Minute)
		w.wantNoTransitions()
	})
}

// If one member cannot run, the others hand over. When it can run again, all of them return.
func TestGroupRunsAsOne(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startGroupPair(dualStack(200, 200), dualStack(100, 100))
		a.host.SetAddresses(alpha) // removes the link-local address
		time.Sleep(6 * time.Second)
		w.wantRoles(vrrp.Init, a)
		w.wantRoles(vrrp.Master, b)
		all, _ := a.Status(w.Context())
		const wantPrefix = "waits for edge/ipv6 of the same group: "
		if !strings.HasPrefix(all[0].Problem, wantPrefix) {
			w.Errorf("problem of the member that could run = %q, want %q…", all[0].Problem, wantPrefix)
		}
		got := w.takeTransitions()
		wanted := []string{
			"a edge/ipv6: master to init: no source address",
			"a edge: master to leaving: the group cannot run",
		}
		for _, want := range wanted {
			matches := func(line string) bool { return strings.HasSuffix(line, want) }
			if !slices.ContainsFunc(got, matches) {
				w.Errorf("%q lacks %q", got, want)
			}
		}
		a.host.SetAddresses(alpha, alpha6)
		time.Sleep(5 * time.Second)
		w.wantRoles(vrrp.Master, a)
		w.wantRoles(vrrp.Backup, b)
	})
}

func TestRecoveredMemberWaitsForTheHandoverOfItsGroup(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha, alpha6)
		a.Set(dualStack(255, 255), nil)
		w.discardEvents()
		a.host.SetAddresses(alpha)
		time.Sleep(2500 * time.Millisecond)
		if all, _ := a.Status(w.Context()); all[0].State != vrrp.Leaving || all[0].Problem != "" {
			w.Errorf("IPv4 is %v with the problem %q, want leaving without one", all[0].State, all[0].Problem)
		}
		w.discardEvents()
		a.host.SetAddresses(alpha, alpha6)
		time.Sleep(time.Second)
		w.wantNoEvents()
		time.Sleep(3 * time.Second)
		w.wantRoles(vrrp.Master, a)
	})
}

func TestGroupWaitsForAnInvalidMember(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha, alpha6)
		a.Set(dualStack(200, 0), nil)
		w.wantNoEvents()
		w.wantRoles(vrrp.Init, a)
	})
}

// A planned stop concerns all members. Each sends its own last advert.
func TestGroupLeavesAsOne(t *testing.T) {
	inBubble(t, func(w *world) {
		a, _ := w.startGroupPair(dualStack(200, 200), dualStack(100, 100))
		if err := a.Shutdown(w.Context()); err != nil {
			w.Fatal(err)
		}
		time.Sleep(time.Second)
		w.wantRoles(vrrp.Init, a)
		lines := w.takeEvents()
		resignations := 0
		for _, line := range lines {
			if strings.HasSuffix(line, "a sends 0") {
				resignations++
			}
		}
		if resignations != 2 {
			w.Errorf("%d adverts of priority 0, want one over each family: %q", resignations, lines)
		}
		wanted := []string{
			"4s a edge: master to leaving: shutdown",
			"4s a edge/ipv6: master to leaving: shutdown",
		}
		for _, want := range wanted {
			if !slices.Contains(lines, want) {
				w.Errorf("%q lacks %q", lines, want)
			}
		}
	})
}

// A member that a reload adds gets the role of the others at once. A member that it removes
// hands over by itself.
func TestMembershipChangeKeepsRole(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha, alpha6)
		both := dualStack(200, 200)
		onlyIPv4 := both[:1]
		a.Set(onlyIPv4, nil)
		time.Sleep(4 * time.Second)
		w.discardEvents()
		a.Set(both, nil)
		w.wantTransitions("4s a edge/ipv6: init to backup: start",
			"4s a edge/ipv6: backup to master: the group is master")
		a.Set(onlyIPv4, nil)
		w.wantTransitions("4s a edge/ipv6: master to leaving: removed from the configuration")
		time.Sleep(10 * time.Second)
		w.wantTransitions("8s a edge/ipv6: leaving to init: no successor heard")
		w.wantRoles(vrrp.Master, a)
	})
}

// A member that leaves the group no longer keeps the others from taking over.
func TestLeavingMemberReleasesTheGroup(t *testing.T) {
	inBubble(t, func(w *world) {
		_, b := w.startGroupPair(dualStack(200, 200), dualStack(100, 100))
		w.lan.SetFamilyLoss(func(_, to string, f vrrp.Family) bool {
			return to == "b" && f == vrrp.IPv6
		})
		time.Sleep(5 * time.Second)
		w.wantRoles(vrrp.Backup, b)
		onlyIPv6 := dualStack(100, 100)[1:]
		b.Set(onlyIPv6, nil)
		w.wantTransitions("9s b edge: backup to init: removed from the configuration",
			"9s b edge/ipv6: backup to master: master silent",
			"9s a edge/ipv6: master to master: second master heard, staying master")
	})
}

func TestRoutersOfADissolvedGroupDecideAlone(t *testing.T) {
	inBubble(t, func(w *world) {
		_, b := w.startGroupPair(dualStack(200, 200), dualStack(100, 100))
		w.lan.SetFamilyLoss(func(_, _ string, f vrrp.Family) bool { return f == vrrp.IPv6 })
		time.Sleep(5 * time.Second)
		apart := dualStack(100, 100)
		apart[0].Group = ""
		apart[1].Group = ""
		b.Set(apart, nil)
		w.wantTransitions("9s b edge/ipv6: backup to master: master silent")
	})
}

// A speaker that follows a crashed one continues as a group, even if the crash happened in
// the middle of a takeover.
func TestGroupResumesAsOne(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha, alpha6)
		known := vrrp.Resume{State: vrrp.Master, Since: w.start, Silent: time.Millisecond}
		half := vrrp.Resume{
			State:          vrrp.Backup,
			Since:          w.start,
			Silent:         time.Millisecond,
			Master:         beta6,
			MasterInterval: time.Second,
		}
		a.Set(dualStack(200, 200), map[string]vrrp.Resume{"edge": known, "edge/ipv6": half})
		w.discardEvents()
		w.wantRoles(vrrp.Master, a)
	})
}

// A handover on request concerns all members, no matter which one was named.
func TestGroupHandsOverAsOne(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startGroupPair(dualStack(200, 200), dualStack(100, 100))
		a.Handover([]string{"edge/ipv6"})
		w.wantTransitions("4s a edge/ipv6: master to leaving: handed over on request",
			"4s a edge: master to leaving: handed over on request")
		time.Sleep(3 * time.Second)
		w.wantRoles(vrrp.Backup, a)
		w.wantRoles(vrrp.Master, b)
	})
}

// If one member becomes ineligible, so does the group. It returns as a whole.
func TestGroupIsEligibleAsOne(t *testing.T) {
	inBubble(t, func(w *world) {
		a, b := w.startGroupPair(dualStack(200, 200), dualStack(100, 100))
		cfg := dualStack(200, 200)
		cfg[1].Ineligible = vrrp.ReasonMaintenance
		a.Set(cfg, nil)
		w.wantTransitions("4s a edge/ipv6: master to leaving: maintenance", "4s a edge: master to leaving: maintenance")
		time.Sleep(3 * time.Second)
		w.wantRoles(vrrp.Init, a)
		w.wantRoles(vrrp.Master, b)
		all, _ := a.Status(w.Context())
		want := "waits for edge/ipv6 of the same group: maintenance"
		if all[0].Problem != want {
			w.Errorf("problem = %q, want %q", all[0].Problem, want)
		}
		a.Set(dualStack(200, 200), nil)
		time.Sleep(5 * time.Second)
		w.wantRoles(vrrp.Master, a)
		w.wantRoles(vrrp.Backup, b)
	})
}

func TestIneligibleMemberDoesNotBlameItsGroup(t *testing.T) {
	inBubble(t, func(w *world) {
		a, _ := w.startGroupPair(dualStack(200, 200), dualStack(100, 100))
		cfg := dualStack(200, 200)
		cfg[0].Ineligible = vrrp.ReasonNotLeader
		cfg[1].Ineligible = vrrp.ReasonNotLeader
		a.Set(cfg, nil)
		time.Sleep(3 * time.Second)
		w.wantRoles(vrrp.Init, a)
		all, _ := a.Status(w.Context())
		for _, r := range all {
			if r.Problem != "" {
				w.Errorf("%s has the problem %q", r.Name, r.Problem)
			}
		}
	})
}

// A new group reports why it cannot run, each member with its own reason. A tracker without a result
// is no reason yet.
func TestNewGroupReportsWhyItCannotRun(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha, alpha6)
		cfg := dualStack(200, 200)
		cfg[1].Ineligible = vrrp.ReasonWaiting
		a.Set(cfg, nil)
		w.wantTransitions("0s a edge/ipv6: init to init: tracker not checked")
		time.Sleep(time.Second)
		a.Standing("edge/ipv6", 200, vrrp.ReasonTracker)
		w.wantTransitions("1s a edge/ipv6: init to init: tracker down", "1s a edge: init to init: the group cannot run")
		a.Standing("edge/ipv6", 200, "")
		w.wantTransitions("1s a edge: init to backup: start", "1s a edge/ipv6: init to backup: eligible again")

		b := w.startGroupNode("b", beta) // without a link-local address
		b.Set(dualStack(100, 100), nil)
		w.wantTransitions("1s b edge/ipv6: init to init: no source address",
			"1s b edge: init to init: the group cannot run")

		c := w.startGroupNode("c") // without any address
		c.Set(dualStack(100, 100), nil)
		w.discardEvents()
		if all, _ := c.Status(w.Context()); all[0].Reason != vrrp.ReasonNoSource || all[1].Reason != all[0].Reason {
			w.Errorf("reasons %q and %q, want both to miss a source", all[0].Reason, all[1].Reason)
		}
	})
}

// After the link came up, the kernel checks an IPv6 address for duplicates for up to two
// seconds. IPv4 sends adverts for both families in the meantime.
func TestGroupDoesNotWaitForAnAddressThatIsStillChecked(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha)
		a.host.SetPending(alpha6)
		a.Set(dualStack(200, 200), nil)
		time.Sleep(4 * time.Second)
		w.wantRoles(vrrp.Master, a)
		b := w.startGroupNode("b", beta, beta6)
		b.Set(dualStack(100, 100), nil)
		time.Sleep(10 * time.Second)
		w.wantRoles(vrrp.Backup, b)
		if all, _ := a.Status(w.Context()); all[1].Sent > 0 || !strings.Contains(all[1].Problem, "duplicates") {
			w.Errorf("IPv6 has sent %d adverts without an address, and has the problem %q", all[1].Sent, all[1].Problem)
		}
		a.host.SetAddresses(alpha, alpha6)
		a.Link("eth0", true) // reports that the address can be used
		synctest.Wait()
		all, err := a.Status(w.Context())
		if err != nil || len(all) != 2 {
			w.Fatalf("Status = %+v, %v, want two routers", all, err)
		}
		six := all[1]
		if six.Source != alpha6 || six.Sent == 0 || six.Problem != "" {
			w.Errorf("IPv6 has the status %+v; want adverts from %v at once", six, alpha6)
		}
	})
}

func TestGroupStaysMasterWhileAnAddressIsCheckedAgain(t *testing.T) {
	inBubble(t, func(w *world) {
		a, _ := w.startGroupPair(dualStack(200, 200), dualStack(100, 100))
		a.host.SetPending(alpha6)
		a.host.SetAddresses(alpha)
		a.Link("eth0", true)
		time.Sleep(time.Second)
		w.want("4.21875s a sends 200") // only over IPv4
	})
}

func TestGroupDoesNotCoverAMemberThatGetsNoAddress(t *testing.T) {
	inBubble(t, func(w *world) {
		near, far := config6(255), farRouter()
		near.Group, far.Group = "both", "both"
		a := w.startGroupNode("a", alpha6)
		a.setRouters(near, far)
		w.want("0s a far: init to init: no source address", "0s a edge6: init to init: the group cannot run")
	})
}

func TestGroupWaitsIfNoMemberCanSend(t *testing.T) {
	inBubble(t, func(w *world) {
		routers := dualStack(200, 200)
		routers[0].Interface = "unplugged"
		routers[0].WithoutCarrier = true
		a := w.startGroupNode("a")
		a.host.SetPending(alpha6)
		a.Link("unplugged", false)
		a.Set(routers, nil)
		time.Sleep(5 * time.Second)
		w.wantRoles(vrrp.Init, a)
	})
}

// Without a group, a router that cannot send must not be master.
func TestRouterWaitsForAnAddressThatIsStillChecked(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startGroupNode("a", alpha)
		a.host.SetPending(alpha6)
		a.setRouters(config6(200))
		time.Sleep(5 * time.Second)
		w.wantRoles(vrrp.Init, a)
		got := a.status().Problem
		if !strings.Contains(got, "still looking for duplicates") {
			w.Errorf("problem %q, want the reason", got)
		}
		a.host.SetAddresses(alpha, alpha6)
		a.Link("eth0", true)
		w.wantTransitions("5s a edge6: init to backup: start")
	})
}
