package director

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func TestRealServerWithAName(t *testing.T) {
	const withoutName = "[[service]]\nname = \"tls\"\nlisten = [\"192.0.2.100:443\"]\n" +
		"real = [{ address = \"192.0.2.11\" }, { address = \"192.0.2.12\" }]\n"
	named := edited("weight = 1", `name = "rs1"`) + withoutName
	withName := func(name string, test func(*testing.T, *testNode)) {
		withServers(t, name, func(t *testing.T, p *pairOfNodes) {
			p.reloadTo(named, api.ReconfigureRequest{}) // the other node doesn't know the name
			test(t, p.nodes["lvs1"])
		})
	}
	wantEvent := func(t *testing.T, n *testNode, kind journal.Kind) {
		t.Helper()
		events, _ := n.director.journal.After(0, time.Time{})
		events = slicesx.Filter(events, func(e journal.Event) bool { return e.Kind == kind && e.Name == "rs1" })
		if !mentions(slicesx.Map(events, journal.Event.String), "rs1") {
			t.Errorf("no event of the kind %s shows the name", kind)
		}
	}

	withName("status and events", func(t *testing.T, n *testNode) {
		n.sendVerdict(configtest.Web1, healthcheck.Down)
		settle(time.Second)
		status, err := n.director.backend.Status(t.Context())
		testenv.Must(t, err)
		if got := status.Services[0].Real[0].Name; got != "rs1" || !mentions(status.Problems, "rs1 (192.0.2.11:80)") {
			t.Errorf("name %q, problems %q", got, status.Problems)
		}
		wantEvent(t, n, journal.KindHealth)
	})
	withName("in one service", func(t *testing.T, n *testNode) {
		server, err := n.director.backend.Order(t.Context(), api.Order{Action: "disable", Service: "web", Real: "rs1"})
		if err != nil || server.Real != "192.0.2.11" || server.Name != "rs1" || len(server.Overrides) != 1 {
			t.Errorf("%+v, %v; want rs1 disabled", server, err)
		}
		wantEvent(t, n, journal.KindOperator)
	})
	withName("in all services", func(t *testing.T, n *testNode) {
		order := api.MachineOrder{Action: "drain", Addresses: []string{"rs1"}}
		machine, err := n.director.backend.Machine(t.Context(), order)
		got := slicesx.Map(machine.Servers, func(s api.Server) string { return s.Service + " " + s.Real })
		if want := []string{"web 192.0.2.11", "tls 192.0.2.11"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("drained %q, %v; want %q", got, err, want)
		}
	})
	withName("checks", func(t *testing.T, n *testNode) {
		report, err := n.director.backend.Checks(t.Context(), "rs1")
		if err != nil || len(report.Checks) != 2 { // the health check and the test at the VIP
			t.Errorf("%+v, %v; want the checks of 192.0.2.11", report, err)
		}
	})
}
