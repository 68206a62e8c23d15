package director

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestBackupKeepsTheLastServerOfTheMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWebPair(t)
		defer p.end()
		master, backup := p.nodes["lvs1"], p.nodes["lvs2"]
		master.sendVerdict(configtest.Web1, healthcheck.Down)
		backup.sendVerdict(configtest.Web2, healthcheck.Down)
		settle(time.Second)
		found, err := master.director.backend.Members(t.Context(), api.MembersRequest{Addresses: []string{"192.0.2.12"}})
		testenv.Must(t, err)
		if m := only(t, "members", found.Members); !m.Needed || !slices.Equal(m.NotUpOn, []string{"lvs2"}) {
			t.Errorf("the master finds %+v, want a server that is needed, and down on lvs2", m)
		}

		order := api.MachineOrder{Action: "drain", Addresses: []string{"192.0.2.12"}}
		result, err := backup.director.backend.Machine(t.Context(), order)
		testenv.Must(t, err)
		if !slices.Equal(result.Refused, []string{"web"}) || master.overrides()+backup.overrides() != "" {
			t.Errorf("%+v, want a refusal without a change", result)
		}

		order.Force = true
		result, err = backup.director.backend.Machine(t.Context(), order)
		testenv.Must(t, err)
		if !only(t, "servers", result.Servers).WasNeeded || master.overrides() == "" {
			t.Errorf("with force: %+v, want a drain on the master, and a warning", result)
		}
		master.order("undrain", "192.0.2.12")
		if server := master.order("disable", "192.0.2.12"); !server.WasNeeded || !server.Changed {
			t.Errorf("with a service: %+v, want a change, and a warning", server)
		}
	})
}

func TestMembersAreThoseOfThePresentMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWebPair(t)
		defer p.end()
		for _, master := range []string{"lvs1", "lvs2"} {
			p.nodes[master].sendPool(healthcheck.Up)
			settle(time.Second)
			for name, n := range p.nodes {
				found, err := n.director.backend.Members(t.Context(), api.MembersRequest{Addresses: []string{"192.0.2.12"}})
				testenv.Must(t, err)
				m := only(t, "members", found.Members)
				if m.Node != master || m.Weight == nil || m.Passed == nil || m.Passed.Duration() != time.Second {
					t.Errorf("%s finds %+v, want the kernel and the check of %s", name, m, master)
				}
			}
			p.nodes[master].beginFailover()
			settle(election)
		}
	})
}
