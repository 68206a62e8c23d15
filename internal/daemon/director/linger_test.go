package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// A tracker with a weight causes no transition before the takeover, so nothing else would make the loop turn.
func TestMasterWithAFailedTrackerAsksForNoRelayAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := configtest.Pair("lvs1")
		c.VRRP[0].Linger = time.Minute
		c.VRRP[0].Track = []config.Tracker{{Kind: config.TrackInterface, Subject: "eth1", Weight: -60}}
		d := newIdleDirector(t, c, Options{})
		d.roles.byName["edge"] = desired.Role{State: vrrp.Master}
		reportWith := func(linkUp bool) peermsg.LingerState {
			now := time.Now()
			d.links.up["eth1"] = linkUp
			d.markStale()
			d.reconcile(now)
			return d.lingers.Report[0].State
		}
		if got := reportWith(true /* linkUp */); got != peermsg.LingerHolds {
			t.Errorf("the healthy master reports %q, want %q", got, peermsg.LingerHolds)
		}
		if got := reportWith(false /* linkUp */); got != peermsg.LingerReady {
			t.Errorf("the faulty master reports %q, want %q", got, peermsg.LingerReady)
		}
	})
}

func TestHandoverNamesAContainerThatCannotLinger(t *testing.T) {
	const other = "another reason"
	for refusal, want := range map[error]string{nil: other, relay.ErrForbidden: relay.ErrForbidden.Error()} {
		handovers := []api.Handover{{Connections: api.HandedConnections{NoLinger: other}}, {Router: "without a linger"}}
		explainNoLinger(handovers, func() error { return refusal })
		if handovers[0].Connections.NoLinger != want || handovers[1].Connections.NoLinger != "" {
			t.Errorf("got %+v, want %q for only the first", handovers, want)
		}
	}
}
