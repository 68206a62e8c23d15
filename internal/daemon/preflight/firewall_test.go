package preflight

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestReloadMustNotStopAWorkingService(t *testing.T) {
	tests := map[string]struct {
		from, to forwarding.Mode
		blocked  []forwarding.Mode // the modes that the firewall stops
		untraced bool
		want     string
	}{
		"stopped": {
			from: "dr", to: "snat", blocked: []forwarding.Mode{"snat"},
			want: "because then it drops (remedy: open it)",
		},

		"still works":      {from: "dr", to: "snat"},
		"has never worked": {from: "dr", to: "snat", blocked: []forwarding.Mode{"dr", "snat"}},
		"not known":        {from: "dr", to: "snat", blocked: []forwarding.Mode{"snat"}, untraced: true},
	}
	for name, c := range tests {
		running := configtest.Pair("lvs1")
		next := configtest.Pair("lvs1")
		running.Services[0].Forward = c.from
		next.Services[0].Forward = c.to
		next.Files = []string{"haldir.toml"}
		errs := stoppedListeners(running, next, func(tested *config.Config) ([]doctor.Blocked, bool) {
			s := tested.Services[0]
			known := !c.untraced
			if !slices.Contains(c.blocked, s.Forward) {
				return nil, known
			}
			obstacle := doctor.Obstacle{What: "it drops", Remedy: "open it"}
			b := doctor.Blocked{
				Service:  s.Name,
				Protocol: s.Protocol,
				Listen:   s.Listen[0],
				Obstacle: obstacle,
			}
			return []doctor.Blocked{b}, known
		})
		if !matches(errs, c.want) {
			t.Errorf("%s: got %v, want %q", name, errs, c.want)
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
