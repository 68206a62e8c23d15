package director

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// configWithWeight returns the pair's configuration with a weight for the first real server.
func configWithWeight(weight uint32) *config.Config {
	c := configtest.Pair("lvs1")
	c.Services[0].Real[0].Weight = weight
	return c
}

// wantWeight checks the weight of the first real server in the kernel.
func (n *testNode) wantWeight(when string, want uint32) {
	n.t.Helper()
	live, _ := n.host.Table(n.t.Context())
	hasServer := len(live) == 1 && len(live[0].Dests) > 0
	if !hasServer || live[0].Dests[0].Weight != want {
		n.t.Errorf("%s: table %v, want weight %d", when, live, want)
	}
}

func (n *testNode) reconfigure(request api.ReconfigureRequest) api.ReloadResult {
	n.t.Helper()
	result, err := n.director.backend.Reconfigure(n.t.Context(), request)
	if err != nil {
		n.t.Fatal(err)
	}
	return result
}

func (n *testNode) problems() string {
	n.t.Helper()
	status, err := n.director.backend.Status(n.t.Context())
	if err != nil {
		n.t.Fatal(err)
	}
	return strings.Join(status.Problems, "\n")
}

const fileDiffers = "a previous configuration has been running"

func TestRollbackRestoresPreviousConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		back := api.ReconfigureRequest{Previous: true}
		_, err := n.director.backend.Reconfigure(t.Context(), back)
		if !errors.Is(err, api.ErrInvalid) {
			t.Errorf("rollback without a reload: %v, want it refused", err)
		}
		n.reload(configWithWeight(7))
		n.reload(configWithWeight(7)) // changes nothing, so it does not replace the previous configuration
		n.setFile(nil, applytest.ErrTest)
		n.reconfigure(api.ReconfigureRequest{}) // refused
		result := n.reconfigure(back)
		want := []string{`service "web": real server 192.0.2.11: weight: 7 -> 1`}
		if !result.Applied || !slices.Equal(result.Changes, want) {
			t.Errorf("rollback: %+v, want %q", result, want)
		}
		n.wantWeight("after the rollback", 1)
		if got := n.problems(); !strings.Contains(got, fileDiffers) {
			t.Errorf("problems %q, want that the file is not in force", got)
		}
		n.killDirector()
		n.startDirector()
		settle(20 * time.Second)
		n.wantWeight("after a crash", 1)
		if got := n.problems(); !strings.Contains(got, fileDiffers) {
			t.Errorf("problems after a crash %q, want that the file is not in force", got)
		}
		n.setFile(configWithWeight(7), nil)
		result = n.reconfigure(back)
		if result.RolledBack != nil {
			t.Errorf("%+v, but the file is in force again", result)
		}
		n.wantWeight("after a second rollback", 7)
		if got := n.problems(); strings.Contains(got, fileDiffers) {
			t.Errorf("problems %q, but the file is in force again", got)
		}
	})
}

// An unconfirmed change is also undone after a crash of the director.
func TestUnconfirmedChangeIsUndone(t *testing.T) {
	for name, crash := range map[string]bool{"by itself": false, "over a crash": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startMaster(t)
				defer n.end()
				n.setFile(configWithWeight(7), nil)
				result := n.reconfigure(api.ReconfigureRequest{Confirm: api.MillisecondsOf(2 * time.Minute)})
				if result.Until == nil || result.Until.Sub(result.At) != 2*time.Minute {
					t.Fatalf("%+v, want it to end after 2 minutes", result)
				}
				_, err := n.director.backend.Reload(t.Context())
				if !errors.Is(err, api.ErrInvalid) {
					t.Errorf("another reload: %v, want it refused", err)
				}
				if crash {
					n.killDirector()
					n.startDirector()
				}
				timeLeft := time.Until(*result.Until)
				settle(timeLeft - time.Second)
				n.wantWeight("before the end", 7)
				settle(20 * time.Second)
				n.wantWeight("after the end", 1)
				if got := n.problems(); !strings.Contains(got, fileDiffers) {
					t.Errorf("problems %q, want that the file is not in force", got)
				}
				rollback := api.ReconfigureRequest{Previous: true}
				if _, err := n.director.backend.Reconfigure(t.Context(), rollback); !errors.Is(err, api.ErrInvalid) {
					t.Errorf("a rollback to an unconfirmed configuration: %v, want a refusal", err)
				}
			})
		})
	}
}

// A second rollback would make the unconfirmed change permanent.
func TestSecondRollbackRefusesUnconfirmedChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		back := api.ReconfigureRequest{Previous: true}
		n.setFile(configWithWeight(7), nil)
		n.reconfigure(api.ReconfigureRequest{Confirm: api.MillisecondsOf(time.Minute)})
		result := n.reconfigure(back)
		if result.RolledBack == nil {
			t.Errorf("%+v, want that the file is not in force", result)
		}
		_, err := n.director.backend.Reconfigure(t.Context(), back)
		if !errors.Is(err, api.ErrInvalid) {
			t.Errorf("a second rollback: %v, want it refused", err)
		}
		settle(2 * time.Minute)
		n.wantWeight("after a second rollback", 1)
	})
}

func TestConfirmedChangeStays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		_, err := n.director.backend.Confirm(t.Context(), api.ConfirmRequest{})
		if !errors.Is(err, api.ErrInvalid) {
			t.Errorf("nothing to confirm: %v, want it refused", err)
		}
		n.setFile(configWithWeight(7), nil)
		n.reconfigure(api.ReconfigureRequest{Confirm: api.MillisecondsOf(2 * time.Minute)})
		if _, err := n.director.backend.Confirm(t.Context(), api.ConfirmRequest{}); err != nil {
			t.Fatal(err)
		}
		n.killDirector()
		n.startDirector()
		settle(5 * time.Minute)
		n.wantWeight("long after", 7)
		got := n.problems()
		if strings.Contains(got, "undone") || strings.Contains(got, fileDiffers) {
			t.Errorf("problems %q, want none of a change", got)
		}
	})
}

// A start ignores the previous configuration of a crashed node.
func TestStartAppliesFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.setFile(configWithWeight(7), nil)
		n.reconfigure(api.ReconfigureRequest{Confirm: api.MillisecondsOf(2 * time.Minute)})
		n.killDirector()
		n.restarted = false
		n.startDirector()
		settle(5 * time.Minute)
		n.wantWeight("long after", 7)
		rollback := api.ReconfigureRequest{Previous: true}
		_, err := n.director.backend.Reconfigure(t.Context(), rollback)
		if !errors.Is(err, api.ErrInvalid) {
			t.Errorf("rollback: %v, want it refused: nothing was replaced since the start", err)
		}
	})
}

// A dry run reports what clients would lose.
func TestDryRunChangesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.host.Did()
		next := configtest.Pair("lvs1")
		next.VRRP[0].Addresses[0] = netip.MustParsePrefix("192.0.2.101/24")
		next.VRRP[0].Priorities.ByNode["lvs2"] = 200
		next.Services = nil
		n.setFile(next, nil)
		result := n.reconfigure(api.ReconfigureRequest{DryRun: true})
		wantChanges := []string{
			`virtual router "edge": priority of lvs2: 100 -> 200`,
			`virtual router "edge": addresses: + 192.0.2.101/24`,
			`virtual router "edge": addresses: - 192.0.2.100/24`,
			`service "web" removed`,
		}
		wantLosses := []string{
			"address 192.0.2.100 is removed: this node no longer answers for it",
			`virtual router "edge": lvs2 gets the highest priority and takes over`,
			`service "web" is removed: open connections are cut`,
		}
		if result.Applied {
			t.Errorf("a dry run was applied: %+v", result)
		}
		if !slices.Equal(result.Changes, wantChanges) {
			t.Errorf("changes %q, want %q", result.Changes, wantChanges)
		}
		if !slices.Equal(result.Losses, wantLosses) {
			t.Errorf("losses %q, want %q", result.Losses, wantLosses)
		}
		n.setFile(nil, applytest.ErrTest)
		result = n.reconfigure(api.ReconfigureRequest{DryRun: true})
		if len(result.Errors) != 1 || result.Errors[0] != applytest.ErrTest.Error() {
			t.Errorf("of a wrong file: %+v, want its error", result)
		}
		settle(20 * time.Second)
		wantCalls(t, n.host, "after dry runs")
		if got := n.problems(); strings.Contains(got, "refused") {
			t.Errorf("problems %q: a dry run is no reload", got)
		}
	})
}

// A reload and its dry run warn alike. The other director was never heard.
func TestReloadWarnsOfTwoMasters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		next := configtest.Pair("lvs1")
		next.VRRP[0].RouterID++
		n.setFile(next, nil)
		want := []string{`virtual router "edge": two masters until this change is applied on lvs2 as well`}
		for _, dry := range []bool{true, false} {
			result := n.reconfigure(api.ReconfigureRequest{DryRun: dry})
			if !slices.Equal(result.Losses, want) {
				t.Errorf("dry run %v: %q, want %q", dry, result.Losses, want)
			}
		}
	})
}
