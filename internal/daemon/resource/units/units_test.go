package units

import (
	"context"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/script"
)

func TestUnitThatRunsOnABackupIsNoticed(t *testing.T) {
	tests := map[string]error{
		"inactive\nactive\n": resource.Lost("b.service is active"),
		"inactive\nfailed\n": nil,
	}
	for states, want := range tests {
		d := &Driver{}
		d.Systemd.Run = func(context.Context, script.Command) (script.Result, error) {
			return script.Result{Output: []byte(states)}, nil
		}
		block := config.VRRP{Units: []string{"a.service", "b.service"}}
		job := resource.Job{Block: block, Action: resource.Check, Goal: resource.Away}
		if err := d.Run(t.Context(), job); err != want {
			t.Errorf("%q: %v, want %v", states, err, want)
		}
	}
}
