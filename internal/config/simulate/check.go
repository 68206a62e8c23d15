package simulate

import (
	"net/netip"
	"reflect"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// Check simulates the elections of all nodes. In errs it returns the known faults of the configuration, and an error
// for each election that ends with no master or with two. If that outcome depends on the files of other nodes, Check
// returns the error in unsure instead. The function routers is the same as in Elections.
func Check(
	cfg *config.Config, routers func(*config.Config) []vrrp.RouterConfig,
) (outcomes []Outcome, errs, unsure config.Diagnostics) {
	var own []netip.Addr
	addresses, err := load.HostAddresses()
	if err == nil && cfg.Directs() {
		own = slicesx.Map(addresses, func(a load.HostAddress) netip.Addr { return a.Prefix.Addr() })
	}
	errs = slices.Clone(cfg.Faults)
	outcomes, problems := Elections(cfg, own, routers)
	for _, p := range problems {
		found := cfg.AboutVRRP(p.VRRP, p.Message, p.Legal)
		if p.Unsure {
			unsure = append(unsure, found)
		} else {
			errs = append(errs, found)
		}
	}
	return outcomes, errs, unsure
}

// Worsened returns the errors of a new configuration that the running one does not have. Errors are faults of the
// configuration, and elections that end with no master or with two.
func Worsened(before, next *config.Config, routers func(*config.Config) []vrrp.RouterConfig) config.Diagnostics {
	errs := slices.Clone(next.Faults)
	known := before.Faults
	sameElections := reflect.DeepEqual(before.VRRP, next.VRRP) && reflect.DeepEqual(before.SyncGroups, next.SyncGroups)
	if !sameElections {
		_, errs, _ = Check(next, routers)
		if len(errs) > 0 {
			_, known, _ = Check(before, routers)
		}
	}
	isKnown := func(d config.Diagnostic) bool {
		return slices.ContainsFunc(known, func(k config.Diagnostic) bool {
			return k.Path == d.Path && k.Message == d.Message
		})
	}
	return slices.DeleteFunc(errs, isKnown)
}

// RoundUp rounds up to milliseconds, so that the result is never shorter than the timers.
func RoundUp(d time.Duration) time.Duration {
	const justUnderMillisecond = time.Millisecond - 1
	return (d + justUnderMillisecond).Truncate(time.Millisecond)
}
