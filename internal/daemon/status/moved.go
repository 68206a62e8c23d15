package status

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// moved returns the status of the addresses that a cloud provider moves to r's master, or nil if there are none.
func (v *View) moved(r config.VRRP) *api.MovedStatus {
	m, ok := v.CloudMoves[config.Block(r.Name)]
	if !ok {
		return nil
	}
	out := &api.MovedStatus{Here: m.Here, Problem: m.Problem, Again: m.RetryAt}
	if m.Here {
		out.Since = m.Since
	}
	block, _ := slicesx.Find(v.Config.VRRP, func(b config.VRRP) bool {
		return b.Name == config.Block(r.Name)
	})
	out.Addresses = slicesx.Map(block.Moved(), netip.Addr.String)
	return out
}
