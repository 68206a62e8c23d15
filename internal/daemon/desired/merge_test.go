package desired

import (
	"reflect"
	"slices"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// Three nodes with different clocks get orders and exchange them in any order, some twice and some late. In the end
// all have the same ones, and for each server the last one that was given after an exchange.
func TestNodesAgreeOnOrders(t *testing.T) {
	c := configtest.Pair("lvs1")
	anyNode := rapid.IntRange(0, 2)
	anyReal := rapid.SampledFrom([]string{"192.0.2.11", "192.0.2.12"})
	anyAction := rapid.SampledFrom([]string{"drain", "undrain", "disable", "enable", "weight", "configured"})
	rapid.Check(t, func(t *rapid.T) {
		type node struct {
			ahead time.Duration
			all   Overrides
		}
		nodes := make([]node, 3)
		for i := range nodes {
			hours := rapid.IntRange(-24, 24).Draw(t, "hours")
			nodes[i].ahead = time.Duration(hours) * time.Hour
		}
		now := noon
		exchange := func(to, from *node, sent Overrides) {
			senderAhead := from.ahead - to.ahead
			for range 2 { // a repetition changes nothing
				received := sent.Received(c, senderAhead)
				to.all, _ = to.all.Merge(received)
			}
		}
		var late []func()
		steps := rapid.IntRange(1, 30).Draw(t, "steps")
		for step := range steps {
			milliseconds := rapid.IntRange(0, 2000).Draw(t, "ms")
			elapsed := time.Duration(milliseconds) * time.Millisecond
			now = now.Add(elapsed)
			n := &nodes[anyNode.Draw(t, "node")]
			other := &nodes[anyNode.Draw(t, "other")]
			switch rapid.IntRange(0, 3).Draw(t, "step") {
			case 0: // a message arrives at once
				exchange(n, other, other.all.Shared())
			case 1: // a message arrives late
				sent := other.all.Shared()
				late = append(late, func() { exchange(n, other, sent) })
			default: // an operator gives an order
				nodeTime := now.Add(n.ahead)
				order := api.Order{
					Service: "web",
					Real:    anyReal.Draw(t, "real"),
					Action:  anyAction.Draw(t, "action"),
					Weight:  7,
					Stamp:   n.all.NextStamp(nodeTime),
				}
				active, revoked := n.all.Split()
				// The step makes the order unique. If two orders differed only in time, each node might keep its own.
				by := rapid.StringMatching("[a-c]").Draw(t, "by") + strconv.Itoa(step)
				next, changed, err := active.Obey(c, order, by, nodeTime)
				if err != nil {
					t.Fatal(err)
				}
				n.all, _ = revoked.Merge(next)
				for _, o := range n.all {
					if changed && o.Stamp > order.Stamp {
						t.Fatalf("%+v is newer than the order that was just given", o)
					}
				}
			}
		}
		for _, deliver := range late {
			deliver()
		}
		for range nodes { // enough exchanges for every order to reach all nodes
			for i := range nodes {
				for k := range nodes {
					exchange(&nodes[i], &nodes[k], nodes[k].all.Shared())
				}
			}
		}
		// ordersOf returns the orders of a node in a form that does not depend on its clock.
		ordersOf := func(n node) (all []api.OverrideRecord) {
			for _, o := range n.all {
				o.At = o.At.Add(-n.ahead).UTC()
				o.Until = time.Time{}
				all = append(all, o)
			}
			slices.SortFunc(all, func(a, b Override) int {
				return slices.Compare([]string{a.Real, a.What}, []string{b.Real, b.What})
			})
			return all
		}
		for i := range nodes {
			a := ordersOf(nodes[0])
			b := ordersOf(nodes[i])
			if !reflect.DeepEqual(a, b) {
				t.Fatalf("two nodes differ:\n%+v\n%+v", a, b)
			}
		}
	})
}

func TestOrdersOfOneNodeStayThere(t *testing.T) {
	c := configtest.Pair("lvs1")
	const forOneNode, forThePair = true, false
	give := func(all Overrides, action string, here bool) Overrides {
		order := api.Order{
			Service: "web",
			Real:    "192.0.2.11",
			Action:  action,
			Here:    here,
			Stamp:   all.NextStamp(noon),
		}
		next, _, err := all.Obey(c, order, "alice", noon)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	disabledHere := give(nil, "disable", forOneNode)
	if sent := disabledHere.Shared(); len(sent) > 0 {
		t.Errorf("an order for one node is sent: %+v", sent)
	}
	pair := give(nil, "disable", forThePair)
	enabledHere := give(pair, "enable", forOneNode)
	here, adopted := enabledHere.Merge(pair.Shared())
	active, _ := here.Split()
	if len(active) > 0 || len(adopted) > 0 {
		t.Errorf("the order for the pair is back on the node that revoked it: %+v", active)
	}
	later := give(pair, "enable", forThePair)
	next, _ := here.Merge(later.Shared())
	if !next[0].Revoked || next[0].Stamp <= pair[0].Stamp {
		t.Errorf("after a newer order for the pair: %+v", next)
	}
}

// The sender may have a different configuration or version.
func TestOrdersThatDoNotApplyAreIgnored(t *testing.T) {
	c := configtest.Pair("lvs1")
	valid := Override{
		Service:  "web",
		Real:     "192.0.2.11",
		Override: api.Override{What: "disable", Reason: "a\x1b"},
	}
	all := Overrides{valid, valid, valid, valid}
	all[1].Real = "192.0.2.13"
	all[2].What = "destroy"
	all[3].Weight = maxWeight + 1
	if got := all.Received(c, 0); len(got) != 1 || got[0].Reason != "a." {
		t.Errorf("accepted %+v, want only the first one, with a printable reason", got)
	}
}

func TestRevokedOrdersAreBounded(t *testing.T) {
	all := make(Overrides, 3*maxRecords)
	for i := range all {
		all[i] = Override{Stamp: int64(i + 1), Revoked: true}
	}
	_, revoked := all.Split()
	const oldestKept = 2*maxRecords + 1
	if len(revoked) != maxRecords || revoked[0].Stamp != oldestKept {
		t.Errorf("%d are kept, from stamp %d", len(revoked), revoked[0].Stamp)
	}
}

func TestLaterOrderWins(t *testing.T) {
	earlier := overridden(api.Override{What: "weight", Weight: 9, By: "bob", At: noon})
	later := overridden(api.Override{What: "weight", Weight: 1, By: "alice", At: noon.Add(time.Second)})
	if next, adopted := earlier.Merge(later); !slices.Equal(next, later) || !slices.Equal(adopted, later) {
		t.Errorf("the later order arrives: %+v, of which %+v are new", next, adopted)
	}
	// These orders have no stamps, as in earlier releases. A slow clock of the sender must not make one newer.
	received := earlier.Shared().Received(configtest.Pair("lvs1"), -time.Hour)
	if next, adopted := later.Merge(received); !slices.Equal(next, later) || len(adopted) > 0 {
		t.Errorf("the earlier order arrives: %+v, of which %+v are new", next, adopted)
	}
}

func TestReceivedOrderIsOnOurClockAndPrintable(t *testing.T) {
	drain := func(by string, at time.Time) Overrides {
		return overridden(api.Override{
			What: "drain", By: by, At: at, Until: at.Add(time.Minute), Ended: at.Add(time.Second),
		})
	}
	got := drain("alice\x1b", noon.Add(time.Hour)).Received(configtest.Pair("lvs1"), time.Hour)
	if want := drain("alice.", noon); !slices.Equal(got, want) {
		t.Errorf("got %#v, want %#v", got, want)
	}
}
