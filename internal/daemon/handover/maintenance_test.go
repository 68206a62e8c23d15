package handover

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// laggingNode is a node whose director learns the state of its speaker only after a while.
type laggingNode struct {
	Node
	state vrrp.State
	known time.Time
}

func (n laggingNode) Snapshot(context.Context) (Snapshot, error) {
	v := nodeview.View{Index: nodeview.NewIndex(configtest.Pair("lvs1")), Now: time.Now()}
	if v.Now.After(n.known) {
		v.Roles = map[string]desired.Role{"edge": {State: n.state}}
	}
	return Snapshot{View: v}, nil
}

func (n laggingNode) SpeakerState(context.Context) (speaker.State, error) {
	edge := vrrp.RouterStatus{Name: "edge", State: n.state}
	return speaker.State{Routers: []vrrp.RouterStatus{edge}}, nil
}

// The router stays in Init if its link is down.
func TestMaintenanceWaitsForARouterWhoseTrackerHasJustComeUp(t *testing.T) {
	for _, state := range []vrrp.State{vrrp.Master, vrrp.Init} {
		synctest.Test(t, func(t *testing.T) {
			lagging := laggingNode{state: state, known: time.Now().Add(time.Second)}
			p := &Procedures{node: lagging}
			s, err := p.awaitElection(t.Context(), false /* force */)
			if err != nil || s.Roles["edge"].State != state {
				t.Errorf("it decides with the state %v (%v), want %v", s.Roles["edge"].State, err, state)
			}
		})
	}
}

// keepalivedsNeighbour is a node that has heard only adverts of another node.
type keepalivedsNeighbour struct {
	Node
	heard vrrp.Heard
}

func (n keepalivedsNeighbour) Snapshot(context.Context) (Snapshot, error) {
	v := nodeview.View{
		Index:   nodeview.NewIndex(configtest.Pair("lvs1")),
		Now:     time.Now(),
		Masters: []netip.Addr{n.heard.From},
	}
	return Snapshot{View: v}, nil
}

func (n keepalivedsNeighbour) SpeakerState(context.Context) (speaker.State, error) {
	edge := vrrp.RouterStatus{Name: "edge", Heard: &n.heard}
	return speaker.State{Routers: []vrrp.RouterStatus{edge}}, nil
}

func TestMasterWithoutMessagesServesOnlyWhileItAdvertises(t *testing.T) {
	servedByAge := map[time.Duration]bool{time.Second: true, time.Minute: false}
	for age, want := range servedByAge {
		advert := vrrp.Heard{From: netip.MustParseAddr("192.0.2.3"), Interval: time.Second, Age: age}
		p := &Procedures{node: keepalivedsNeighbour{heard: advert}}
		s, err := p.awaitElection(t.Context(), false /* force */)
		if err != nil {
			t.Fatal(err)
		}
		if got := s.servedElsewhere("edge"); got != want {
			t.Errorf("%v after the last advert: served elsewhere is %v, want %v", age, got, want)
		}
	}
}
