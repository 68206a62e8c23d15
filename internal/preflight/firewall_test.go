package preflight

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestReloadMustNotStopAWorkingService(t *testing.T) {
	type modes = []forwarding.Mode
	tests := map[string]struct {
		from, to          forwarding.Mode
		blocked, untested modes // the modes that the firewall stops, and those whose test has no result
		partial           modes // the modes for which some packets leave no trace
		refused, warns    bool
	}{
		"stopped":              {from: "dr", to: "snat", blocked: modes{"snat"}, refused: true},
		"still works":          {from: "dr", to: "snat"},
		"has never worked":     {from: "dr", to: "snat", blocked: modes{"dr", "snat"}},
		"may work now":         {from: "dr", to: "snat", blocked: modes{"snat"}, untested: modes{"dr"}, refused: true},
		"may be stopped":       {from: "dr", to: "tun", untested: modes{"dr", "tun"}, warns: true},
		"half tested":          {from: "dr", to: "nat", blocked: modes{"nat"}, partial: modes{"nat"}, warns: true},
		"half tested, stopped": {from: "dr", to: "snat", blocked: modes{"snat"}, partial: modes{"snat"}, refused: true},
		"half tested now":      {from: "dr", to: "nat", blocked: modes{"nat"}, partial: modes{"dr"}, warns: true},
		"the mode stays as is": {from: "dr", to: "dr", untested: modes{"dr"}},
	}
	for name, c := range tests {
		running := configtest.Pair("lvs1")
		next := configtest.Pair("lvs1")
		running.Services[0].Forward = c.from
		next.Services[0].Forward = c.to
		next.Files = []string{"haldir.toml"}
		errs, warnings := stoppedListeners(running, next, func(tested *config.Config) (f doctor.Forecast) {
			s := tested.Services[0]
			f.Partial = slices.Contains(c.partial, s.Forward)
			if slices.Contains(c.blocked, s.Forward) {
				fix := firewall.Fix{Commands: []string{"open it"}}
				obstacle := doctor.Obstacle{What: "it drops", Remedy: fix, OnlyUntracked: s.Forward == forwarding.NAT}
				f.Blocked = []doctor.Blocked{{Service: s.Name, Protocol: s.Protocol, Listen: s.Listen[0], Obstacle: obstacle}}
			}
			if slices.Contains(c.untested, s.Forward) {
				f.Untested = []doctor.Untested{{Service: s.Name, Protocol: s.Protocol, Listen: s.Listen[0]}}
			}
			return f
		})
		want := ""
		if c.refused {
			want = "because then it drops (remedy: open it)"
		}
		if !matches(errs, want) {
			t.Errorf("%s: got %v, want %q", name, errs, want)
		}
		if (len(warnings) > 0) != c.warns {
			t.Errorf("%s: got the warnings %q, want some: %v", name, warnings, c.warns)
		}
	}
}

// matches reports whether the diagnostics contain a text. If the text is empty, there must be none.
func matches(found config.Diagnostics, want string) bool {
	if want == "" {
		return len(found) == 0
	}
	return len(found) > 0 && strings.Contains(found.Error(), want)
}

func TestReloadMustNotAddAnUnusableVMAC(t *testing.T) {
	plain := configtest.Pair("lvs1")
	vmac := configtest.VirtualMAC("lvs1")
	vmac.Files = []string{"haldir.toml"}
	tests := 0
	test := func(c *config.Config) []doctor.Finding {
		tests++
		if c != vmac {
			return nil
		}
		return []doctor.Finding{{ID: doctor.UnusableVMAC}}
	}
	if errs := newVMACFaults(vmac, vmac, test); len(errs) > 0 || tests > 0 {
		t.Errorf("an unrelated change: %v after %d tests, want neither", errs, tests)
	}
	if errs := newVMACFaults(plain, vmac, test); len(errs) != 1 {
		t.Errorf("turning vmac on: %v, want one error", errs)
	}
}
