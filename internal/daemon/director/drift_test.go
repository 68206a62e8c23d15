package director

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
)

var deleteWeb = ipvsctl.Op{Kind: ipvsctl.DeleteService, Service: ipvsctl.Service{Key: configtest.WebKey}}

// The director notices drift within two readings of the IPVS table's fingerprint. It does not wait for
// the next sweep.
func TestDriftIsNoticedShownAndUndone(t *testing.T) {
	changeWeight := func(h *applytest.Host) ipvsctl.Op {
		live, _ := h.FakeTable.Read(t.Context())
		op := ipvsctl.Op{
			Kind:    ipvsctl.UpdateDest,
			Service: ipvsctl.Service{Key: configtest.WebKey},
			Dest:    live[0].Dests[0].Dest,
		}
		op.Dest.Weight = 77
		return op
	}
	tests := map[string]struct {
		op   func(*applytest.Host) ipvsctl.Op
		want []string
	}{
		"another weight": {
			op:   changeWeight,
			want: []string{"ipvs updating destination 192.0.2.11:80 of service tcp 192.0.2.100:80"},
		},
		"the service deleted": {
			op: func(*applytest.Host) ipvsctl.Op { return deleteWeb },
			want: []string{
				"ipvs adding service tcp 192.0.2.100:80",
				"ipvs adding destination 192.0.2.11:80 to service tcp 192.0.2.100:80",
			},
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startMaster(t)
				defer n.end()
				settle(2 * apply.SweepEvery)
				n.host.Did()
				_, last := n.events(0)
				applytest.Meddle(t, n.host, c.op(n.host))
				settle(2 * apply.DriftEvery)
				lines, _ := n.events(last)
				firstRepair := strings.TrimPrefix(c.want[0], "ipvs ")
				event := only(t, "events", lines)
				if !strings.HasPrefix(event, "drift ipvs: undone") || !strings.Contains(event, firstRepair) {
					t.Errorf("the journal has %q, want one drift with its first repair", lines)
				}
				got := n.host.Did()
				for _, want := range c.want {
					if !slices.Contains(got, want) {
						t.Errorf("it did %q, want %q among it", got, want)
					}
				}
				status, err := n.director.backend.Status(t.Context())
				testenv.Must(t, err)
				d := status.Drift
				once := d != nil && d.Times == 1
				if !once || !slices.Contains(d.Repairs, firstRepair) {
					t.Errorf("the status has %+v, want one drift with its repair", d)
				}
			})
		})
	}
}

// Without services, the director does not look for drift. It must begin with the first service.
func TestDriftIsNoticedOfServicesThatCameLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config = configtest.Pair("lvs1")
			n.config.Services = nil
		})
		defer n.end()
		settle(election + 2*apply.SweepEvery)
		n.reload(configtest.Pair("lvs1"))
		settle(apply.SweepEvery / 2)
		n.host.Did()
		applytest.Meddle(t, n.host, deleteWeb)
		settle(2 * apply.DriftEvery)
		got := n.host.Did()
		want := "ipvs adding service tcp 192.0.2.100:80"
		if !slices.Contains(got, want) {
			t.Errorf("it did %q, want %q among it", got, want)
		}
	})
}

func TestAForeignServiceIsShownAndLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		settle(2 * apply.SweepEvery)
		n.host.Did()
		foreign := configtest.WebKey
		foreign.Port = 8443
		addForeign := ipvsctl.Op{Kind: ipvsctl.AddService, Service: ipvsctl.Service{Key: foreign, Scheduler: "rr"}}
		applytest.Meddle(t, n.host, addForeign)
		settle(2 * apply.DriftEvery)
		wantCalls(t, n.host, "after another program added a service")
		status, err := n.director.backend.Status(t.Context())
		testenv.Must(t, err)
		if !slices.Contains(status.Foreign, foreign.String()) || status.Drift != nil {
			t.Errorf("foreign %v, drift %+v, want the service shown and no drift", status.Foreign, status.Drift)
		}
	})
}

// The service of another program appears between a repair and the next reading of the fingerprint.
func TestAForeignServiceThatComesWithDriftIsShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		settle(2 * apply.SweepEvery)
		foreign := configtest.WebKey
		foreign.Port = 8443
		applytest.Meddle(t, n.host, deleteWeb)
		for {
			settle(apply.DriftEvery / 10)
			live, err := n.host.FakeTable.Read(t.Context())
			repaired := len(live) > 0
			if err != nil || repaired {
				break
			}
		}
		addForeign := ipvsctl.Op{Kind: ipvsctl.AddService, Service: ipvsctl.Service{Key: foreign, Scheduler: "rr"}}
		applytest.Meddle(t, n.host, addForeign)
		settle(3 * apply.DriftEvery)
		status, err := n.director.backend.Status(t.Context())
		if err != nil || !slices.Contains(status.Foreign, foreign.String()) {
			t.Errorf("foreign %v, %v, want the service shown", status.Foreign, err)
		}
	})
}

// When a kernel module is loaded again, its parameters have their defaults.
func TestSysctlsAreKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		want := slices.Clone(n.host.Sysctls)
		n.host.Mu.Lock()
		n.host.Sysctls = []netif.Sysctl{}
		n.host.Mu.Unlock()
		settle(apply.SweepEvery + time.Second)
		n.host.Mu.Lock()
		defer n.host.Mu.Unlock()
		if len(want) == 0 || !slices.Equal(n.host.Sysctls, want) {
			t.Errorf("kernel parameters %v, want %v", n.host.Sysctls, want)
		}
	})
}
