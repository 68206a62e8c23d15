package cloud

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/script"
)

// A lost address is taken again at once, but a failed attempt needs a pause and its reason.
func TestStatus1MeansLostOnlyForACheck(t *testing.T) {
	d := &Driver{RunProgram: func(context.Context, script.Command) (script.Result, error) {
		return script.Result{Exit: 1, Output: []byte("quota exceeded\n")}, nil
	}}
	block := config.VRRP{Move: &config.Move{Timeout: time.Minute}}
	tests := map[resource.Action]string{
		resource.Apply: "quota exceeded",
		resource.Check: "the cloud does not send it here any more",
	}
	for action, want := range tests {
		err := d.Run(t.Context(), resource.Job{Block: block, Action: action, Goal: resource.Here})
		if err == nil || err.Error() != want {
			t.Errorf("action %d: %#v, want %q", action, err, want)
		}
		_, lost := errors.AsType[resource.Lost](err)
		wantLost := action == resource.Check
		if lost != wantLost {
			t.Errorf("action %d: lost = %v, want %v", action, lost, wantLost)
		}
	}
}
