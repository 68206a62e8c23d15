package preflight

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestReloadMustNotStopAWorkingService(t *testing.T) {
	tests := map[string]struct {
		from, to string
		blocked  []string // the modes that the firewall stops
		known    bool
		want     string
	}{
		"stopped":          {"dr", "snat", []string{"snat"}, true, "because then it drops (remedy: open it)"},
		"tracking ends":    {"snat", "nat", []string{"nat"}, true, keepTracking},
		"still works":      {"dr", "snat", nil, true, ""},
		"has never worked": {"dr", "snat", []string{"dr", "snat"}, true, ""},
		"not known":        {"dr", "snat", []string{"snat"}, false, ""},
	}
	for name, c := range tests {
		running := configtest.Pair("lvs1")
		next := configtest.Pair("lvs1")
		running.Services[0].Forward = c.from
		next.Services[0].Forward = c.to
		next.Files = []string{"haldir.toml"}
		errs := stopped(running, next, func(tested *config.Config) ([]doctor.Blocked, bool) {
			s := tested.Services[0]
			if !slices.Contains(c.blocked, s.Forward) {
				return nil, c.known
			}
			obstacle := doctor.Obstacle{What: "it drops", Remedy: "open it", NeedsTracking: s.Forward == "nat"}
			return []doctor.Blocked{{Service: s.Name, Protocol: s.Protocol, Listen: s.Listen[0], Obstacle: obstacle}}, c.known
		})
		if (len(errs) > 0) != (c.want != "") || !strings.Contains(errs.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, errs, c.want)
		}
	}
}
