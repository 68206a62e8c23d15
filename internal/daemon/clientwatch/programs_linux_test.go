package clientwatch

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestUnsafeCheckIsReportedIfItRunsAsRoot(t *testing.T) {
	testenv.Root(t)
	foreign := filepath.Join(t.TempDir(), "check")
	testenv.Must(t, os.WriteFile(foreign, nil, 0o755))
	testenv.Must(t, os.Chown(foreign, 1, 1))
	tests := map[string]struct {
		exec healthcheck.Exec
		want error
	}{
		"as root":        {healthcheck.Exec{Command: []string{foreign}, User: "root"}, script.ErrUnsafe},
		"by a shell":     {healthcheck.Exec{Command: []string{"/bin/sh", foreign}, User: "root"}, script.ErrUnsafe},
		"as nobody":      {healthcheck.Exec{Command: []string{foreign}}, nil},
		"a safe program": {healthcheck.Exec{Command: []string{"/bin/true"}, User: "root"}, nil},
	}
	var p programs
	for name, test := range tests {
		options := healthcheck.Encode(test.exec)
		tracked, _ := tracking("exec", options, 80)
		balancing := configtest.Pair("lvs1")
		balancing.Services[0].Checks = []config.Check{{Type: "exec", Options: options}}
		for _, c := range []*config.Config{tracked, balancing} {
			if err := p.unsafe(c).Check; !errors.Is(err, test.want) {
				t.Errorf("%s: %v, want %v", name, err, test.want)
			}
		}
	}
}

func TestUnsafeScriptIsReportedIfItStillRuns(t *testing.T) {
	testenv.Root(t)
	foreign := filepath.Join(t.TempDir(), "alive")
	testenv.Must(t, os.WriteFile(foreign, nil, 0o755))
	testenv.Must(t, os.Chmod(filepath.Dir(foreign), 0o777))
	tests := map[string]struct {
		exec healthcheck.Exec
		want error
	}{
		"as nobody":      {healthcheck.Exec{Command: []string{foreign}}, script.ErrUnsafe},
		"as root":        {healthcheck.Exec{Command: []string{foreign}, User: "root"}, nil},
		"a safe program": {healthcheck.Exec{Command: []string{"/bin/true"}}, nil},
	}
	var p programs
	for name, test := range tests {
		c, _ := tracking("exec", healthcheck.Encode(test.exec), 0)
		c.VRRP[0].Track[0].Kind = config.TrackScript
		if got := p.unsafe(c); !errors.Is(got.Script, test.want) || got.Check != nil {
			t.Errorf("%s: %+v, want %v for the script", name, got, test.want)
		}
	}
}
