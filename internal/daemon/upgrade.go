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

// UpgradeReport is the result of an upgrade in JSON.
type UpgradeReport struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Silent is how long the node could send no adverts: from the end of the old speaker until the routers ran again.
	Silent api.Milliseconds `json:"silent_ms"`
	// Adopted counts the services and real servers that stayed in the IPVS table, as their connection counters prove.
	Adopted int `json:"ipvs_adopted"`
	// Changed lists what differs from before the upgrade.
	Changed []string `json:"changed"`
}

// JudgeUpgrade reports what an upgrade changed, from the status before and after it.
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
		// A backup whose tracker was already down, such as the replica of a database, has lost nothing.
		hindered := slices.ContainsFunc(was.Trackers, func(t api.TrackerStatus) bool {
			return t.State == api.HealthDown && t.Weight == 0
		})
		leftElection := was.State == vrrpstate.Backup && is.State == vrrpstate.Init
		if hindered && leftElection {
			continue
		}
		// Only a master has something to lose. It does not matter if a backup has started again.
		newMastership := is.State == vrrpstate.Master && !is.Since.Equal(was.Since)
		if is.State != was.State || newMastership {
			r.Changed = append(r.Changed, fmt.Sprintf("%s was %s and is %s (%s)",
				was.Name, was.State, is.State, is.Reason))
		}
	}

	countsBefore := counters(before)
	countsAfter := counters(after)
	for _, entry := range slices.Sorted(maps.Keys(countsBefore)) {
		// The counters of an entry that was deleted and added again would start at zero.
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

// counters returns how many connections the kernel has counted for each entry of the IPVS table.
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
