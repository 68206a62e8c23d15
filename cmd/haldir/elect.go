package main

import (
	"net/netip"
	"reflect"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/config/simulate"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// elect simulates the elections of all nodes. The result wrong lists the known faults of the configuration, and an
// error for each election that ends with no master or with two. If the outcome of such an election depends on the files
// of other nodes, the error goes into the result doubts instead.
func elect(cfg *config.Config) (outcomes []simulate.Outcome, wrong, doubts config.Diagnostics) {
	var own []netip.Addr
	if addresses, err := load.HostAddresses(); err == nil && cfg.Directs() {
		own = slicesx.Map(addresses, func(a load.HostAddress) netip.Addr { return a.Prefix.Addr() })
	}
	wrong = slices.Clone(cfg.Faults)
	outcomes, problems := simulate.Elections(cfg, own, desired.Routers)
	for _, p := range problems {
		found := cfg.AboutVRRP(p.VRRP, p.Message, p.Legal)
		if p.Unsure {
			doubts = append(doubts, found)
		} else {
			wrong = append(wrong, found)
		}
	}
	return outcomes, wrong, doubts
}

// worsened returns the errors of a new configuration that the running one does not have. Errors are faults of the
// configuration, and elections that end with no master or with two.
func worsened(before, next *config.Config) config.Diagnostics {
	wrong, known := slices.Clone(next.Faults), before.Faults
	if !reflect.DeepEqual(before.VRRP, next.VRRP) || !reflect.DeepEqual(before.SyncGroups, next.SyncGroups) {
		if _, wrong, _ = elect(next); len(wrong) > 0 {
			_, known, _ = elect(before)
		}
	}
	return slices.DeleteFunc(wrong, func(d config.Diagnostic) bool {
		return slices.ContainsFunc(known, func(k config.Diagnostic) bool { return k.Path == d.Path && k.Message == d.Message })
	})
}
