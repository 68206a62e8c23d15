package applytest

import (
	"context"
	"reflect"

	"github.com/haldir-lb/haldir/internal/linux/forwardguard"
)

// GuardForwarding sets Guarded.
func (h *Host) GuardForwarding(_ context.Context, interfaces []forwardguard.Interface) (bool, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	changed := !reflect.DeepEqual(h.Guarded, interfaces)
	h.Guarded = interfaces
	return changed, nil
}
