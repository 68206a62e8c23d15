package vrrp_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/vrrp"
)

func (n *node) linkStatus() vrrp.LinkStatus {
	n.w.Helper()
	all, err := n.Links(n.w.Context())
	if err != nil || len(all) != 1 {
		n.w.Fatalf("Links = %+v, %v, want one", all, err)
	}
	return all[0]
}

// One node has a wrong VRID, so both become master. Each reports and logs the other one.
// Only one packet a minute is counted.
func TestAnotherVRIDIsShown(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		mistyped := config(100)
		mistyped.VRID = 15
		mistyped.Interval = 100 * time.Millisecond
		a.setRouters(config(200))
		b.setRouters(mistyped)
		time.Sleep(5 * time.Second)
		want := vrrp.LinkStatus{
			Interface: "eth0",
			Family:    vrrp.IPv4,
			Dropped:   map[string]uint64{"unknown VRID": 1},
			Strangers: []vrrp.Stranger{{VRID: 15, From: beta}},
		}
		options := cmp.Options{
			cmpopts.IgnoreFields(vrrp.Stranger{}, "Age"),
			cmpopts.EquateComparable(netip.Addr{}),
		}
		if d := cmp.Diff(want, a.linkStatus(), options); d != "" {
			w.Errorf("a hears (-want +got):\n%s", d)
		}
		time.Sleep(10 * time.Minute)
		want.Dropped["unknown VRID"] = 11
		if d := cmp.Diff(want, a.linkStatus(), options); d != "" {
			w.Errorf("ten minutes later a hears (-want +got):\n%s", d)
		}
		b.crash()
		time.Sleep(4 * time.Minute)
		if got := a.linkStatus().Strangers; len(got) != 0 {
			w.Errorf("a stranger that was not heard lately is still shown: %+v", got)
		}
		a.wantLogged("vrid=15", 1)
		a.wantLogged("level=WARN", 0) // other virtual routers may share the network
	})
}

// Each of many unknown VRIDs is logged, one a minute. Messages too short for a VRID are
// counted separately.
func TestManyOtherVRIDsAreLoggedOneByOne(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		time.Sleep(1500 * time.Millisecond)
		inject := func(payload ...byte) {
			w.lan.Inject(vrrp.Datagram{Source: beta, Destination: vrrp.Group, TTL: 255, Payload: payload})
		}
		const versionAndType = 0x31
		for range 10 * 60 {
			for vrid := range uint8(6) {
				inject(versionAndType, 100+vrid)
			}
			inject(versionAndType)
			time.Sleep(time.Second)
		}
		got := a.linkStatus()
		wantDropped := map[string]uint64{"unknown VRID": 60, "length": 10}
		if d := cmp.Diff(wantDropped, got.Dropped); d != "" || len(got.Strangers) != 7 {
			w.Errorf("%d others, dropped (-want +got):\n%s", len(got.Strangers), d)
		}
		another := config(255)
		another.Name = "another"
		another.VRID = 100
		a.setRouters(config(255), another)
		if got := a.linkStatus().Strangers; len(got) != 6 || got[1].VRID != 101 {
			w.Errorf("with VRID 100 configured the others are %+v", got)
		}
		a.crash()
		if n := strings.Count(a.log.String(), "unknown VRID"); n != 6 {
			w.Errorf("%d lines of log about 6 other VRIDs:\n%s", n, a.log)
		}
	})
}
