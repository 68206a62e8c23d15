package director

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestTimeoutsAreKeptAndRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := ipvsctl.Timeouts{TCP: 15 * time.Minute, TCPFin: 2 * time.Minute, UDP: 5 * time.Minute}
		n := startAlone(t, func(n *testNode) {
			n.config.Timeouts = config.Timeouts{TCP: time.Hour}
			n.host.ConnTimeouts = before
		})
		settle(election)
		want := before
		want.TCP = time.Hour
		wantTimeouts := func(when string) {
			t.Helper()
			if got, _ := n.host.Timeouts(t.Context()); got != want {
				t.Errorf("%s the timeouts are %v, want %v", when, got, want)
			}
		}
		wantTimeouts("as master")
		_ = n.host.SetTimeouts(t.Context(), ipvsctl.Timeouts{TCP: time.Second})
		settle(2 * apply.SweepEvery)
		wantTimeouts("after another program changed them")
		next := *n.config
		next.Timeouts.TCP = 2 * time.Hour
		want.TCP = 2 * time.Hour
		n.reload(&next)
		wantTimeouts("after a reload that changes only them")
		path := filepath.Join(n.director.RunDir, "timeouts.json")
		defer n.end()
		if err := n.stopDirector(); err != nil {
			t.Fatal(err)
		}
		want = before
		wantTimeouts("after the end")
		if _, err := os.Stat(path); !os.IsNotExist(err) {
			t.Errorf("the file with the original values still exists: %v", err)
		}
	})
}

func TestZeroIsForTheServicesOfTheConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startDrainableMaster(t)
		defer n.end()
		foreign := configtest.WebKey
		foreign.Port = 8443
		addForeign := ipvsctl.Op{Kind: ipvsctl.AddService, Service: ipvsctl.Service{Key: foreign, Scheduler: "rr"}}
		applytest.Meddle(t, n.host, addForeign)
		n.host.FakeTable.Replace(foreign, func(s *ipvsctl.LiveService) { s.Stats.Conns = 5 })
		n.host.FakeTable.Traffic(configtest.WebKey, dest("12"), 7)
		_, last := n.events(0)
		ctx := asUser(t.Context(), "alice")
		result, err := n.director.backend.Zero(ctx, api.ZeroRequest{Service: "web"})
		testenv.Must(t, err)
		zeroed := only(t, "zeroed services", result.Services)
		hadSeven := zeroed.Before != nil && zeroed.Before.Connections == 7
		if !hadSeven || zeroed.Problem != "" {
			t.Fatalf("Zero = %+v, want one service that had 7 connections", result)
		}
		live, err := n.host.FakeTable.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		web, _ := live.Find(configtest.WebKey)
		other, _ := live.Find(foreign)
		if web.Stats.Conns != 0 || other.Stats.Conns != 5 {
			t.Errorf("the counters are %d and, for another program's service, %d; want 0 and 5",
				web.Stats.Conns, other.Stats.Conns)
		}
		n.wantEvents("the order", last, "operator zero: web, by alice")
		if _, err := n.director.backend.Zero(ctx, api.ZeroRequest{Service: "wbe"}); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("zeroing an unknown service = %v, want %v", err, api.ErrInvalid)
		}
	})
}
