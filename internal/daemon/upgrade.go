package daemon

import (
	"fmt"
	"maps"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// UpgradeReport is the result of "haldir upgrade", in the form that's printed as JSON.
type UpgradeReport struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Silent is how long the node couldn't send adverts, from the old speaker's exit until the virtual routers were
	// running again.
	Silent api.Milliseconds `json:"silent_ms"`
	// Adopted counts the services and real servers that stayed in the IPVS table, judging by their connection counters
	// not having been reset.
	Adopted int `json:"ipvs_adopted"`
	// Changed describes each virtual router and IPVS entry that the upgrade disturbed. It's empty if there were none.
	Changed []string `json:"changed"`
}

// JudgeUpgrade compares the node's status from before and after an upgrade, and reports what changed.
func JudgeUpgrade(before, after api.Status) UpgradeReport {
	r := UpgradeReport{
		From:    before.Release,
		To:      after.Release,
		Silent:  after.Process(supervisor.Speaker).Down,
		Changed: []string{},
	}
	for _, was := range before.Routers {
		if was.State == vrrpstate.Unknown { // the speaker had just started
			continue
		}
		is, _ := slicesx.Find(after.Routers, func(v api.RouterStatus) bool {
			return v.Name == was.Name
		})
		// Don't report a backup that leaves the election because of a tracker that was already down, as on a database
		// replica. It hasn't lost anything.
		hindered := slices.ContainsFunc(was.Trackers, func(t api.TrackerStatus) bool {
			return t.State == api.HealthDown && t.Weight == 0
		})
		leftElection := was.State == vrrpstate.Backup && is.State == vrrpstate.Init
		if hindered && leftElection {
			continue
		}
		// A master with a new start time lost its role in between. For a backup that doesn't matter, because it had
		// nothing to lose.
		newMastership := is.State == vrrpstate.Master && !is.Since.Equal(was.Since)
		if is.State != was.State || newMastership {
			r.Changed = append(r.Changed, fmt.Sprintf("%s was %s and is %s (%s)",
				was.Name, was.State, is.State, is.Reason))
		}
	}

	countsBefore := counters(before)
	countsAfter := counters(after)
	for _, entry := range slices.Sorted(maps.Keys(countsBefore)) {
		// If an entry was deleted and added again, its counter has restarted from zero.
		count, exists := countsAfter[entry]
		reset := count < countsBefore[entry]
		if !exists || reset {
			r.Changed = append(r.Changed, entry+" is gone, or was deleted and added again")
			continue
		}
		r.Adopted++
	}
	return r
}

// counters returns the kernel's total connection count for each IPVS service and real server in a status, keyed by a
// readable name.
func counters(s api.Status) map[string]uint64 {
	all := make(map[string]uint64)
	for _, service := range s.Services {
		name := fmt.Sprintf("%s at %s", service.Name, service.Listen)
		if service.Stats != nil {
			all[name] = service.Stats.Connections
		}
		for _, real := range service.Real {
			if real.Stats != nil {
				entry := fmt.Sprintf("%s of %s", real.Address, name)
				all[entry] = real.Stats.Connections
			}
		}
	}
	return all
}
