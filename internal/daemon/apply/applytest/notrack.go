package applytest

import (
	"context"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/notrack"
)

func (h *Host) SetNoTrack(_ context.Context, rules []notrack.Rule) (bool, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	changed := !slices.Equal(h.NoTrack, rules)
	if changed {
		h.recordLocked("%d rules for invalid packets", len(rules))
		h.NoTrack = rules
	}
	return changed, nil
}
