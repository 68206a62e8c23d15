package cli

import (
	"context"
	"errors"
	"io/fs"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab"
)

func TestLabNeedsAGuestOnlyForWhatItUses(t *testing.T) {
	tests := map[string]struct {
		rights, relay     error
		lacksIPVS         bool
		forward           string
		wantLab, wantDemo error
	}{
		"a whole machine":       {forward: lab.ForwardDR},
		"WSL2":                  {relay: fs.ErrNotExist, forward: lab.ForwardNone, wantDemo: errNoRelay},
		"no ip_vs, for a proxy": {lacksIPVS: true, forward: lab.ForwardNone},
		"no ip_vs, for DR":      {lacksIPVS: true, forward: lab.ForwardDR, wantLab: errNoIPVS, wantDemo: errNoIPVS},
		"a container": {
			rights: fs.ErrPermission, relay: fs.ErrPermission, forward: lab.ForwardNone,
			wantLab: fs.ErrPermission, wantDemo: fs.ErrPermission,
		},
	}
	for name, test := range tests {
		h := labHost{
			tryRights: func() error { return test.rights },
			tryRelay:  func() error { return test.relay },
			lacksIPVS: func(context.Context) bool { return test.lacksIPVS },
		}
		spec := lab.DefaultSpec(test.forward)
		if err := h.tryLab(t.Context(), spec); !errors.Is(err, test.wantLab) {
			t.Errorf("%s: a lab gets %v, want %v", name, err, test.wantLab)
		}
		if err := h.tryDemo(t.Context(), spec); !errors.Is(err, test.wantDemo) {
			t.Errorf("%s: a demonstration gets %v, want %v", name, err, test.wantDemo)
		}
	}
}

func TestRemedyOfALabQuotesItsFile(t *testing.T) {
	const want = `bin/haldir lab run 'Jo'\''s $lab.toml'`
	if got := guestRemedy("bin/haldir", "lab", "run", "Jo's $lab.toml"); !strings.Contains(got, want) {
		t.Errorf("the remedy is %q, want %q in it", got, want)
	}
}
