package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// upgradeBound is how long the command waits for the end of an upgrade.
const upgradeBound = 90 * time.Second

func newUpgrade(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use:   "upgrade",
		Short: "Switch to the newly installed program without a failover",
		Long: `Switch the daemon to the program that is now on disk. Its processes are replaced one
after the other and keep the VRRP states, the addresses and the IPVS table: a master
stays master, and connections continue. If the new program refuses the
configuration, nothing is changed. If it does not work, the old one returns. If the
program on disk is still the same, this is a restart.

Exit status:
  0  the new program runs, and nothing else changed
  1  the upgrade was undone, or something changed in the meantime
  2  the upgrade was refused, and nothing was changed`,
		Example: "  make install && haldir upgrade",
		RunE:    func(cmd *cobra.Command, _ []string) error { return s.upgrade(cmd.Context()) },
	}, s.addSocket, s.addJSON)
}

// upgradeReport is the result of an upgrade in JSON.
type upgradeReport struct {
	From string `json:"from"`
	To   string `json:"to"`
	// Silent is how long no speaker process was running.
	Silent api.Milliseconds `json:"silent_ms"`
	// Adopted counts the services and real servers that stayed in the IPVS table, as their connection counters prove.
	Adopted int `json:"ipvs_adopted"`
	// Changed lists what differs from before the upgrade.
	Changed []string `json:"changed"`
}

func (s *settings) upgrade(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, upgradeBound)
	defer cancel()
	before, after, err := s.client().GoOn(ctx)
	if refused, ok := errors.AsType[api.RefusedError](err); ok {
		return usage(refused)
	}
	if err != nil {
		return err
	}
	report := compare(before, after)
	text := fmt.Sprintf("now running haldir %s, previously %s\nno speaker for %s; %s kept unchanged\n",
		report.To, report.From, report.Silent.Duration().Round(time.Millisecond), count(report.Adopted, "IPVS object"))
	return s.printResult(report, text, len(report.Changed) == 0, "changed in the meantime: "+strings.Join(report.Changed, "; "))
}

// compare reports what an upgrade changed, from the status before and after it.
func compare(before, after api.Status) upgradeReport {
	r := upgradeReport{From: before.Release, To: after.Release, Silent: after.Process(supervisor.Speaker).Down, Changed: []string{}}
	for _, was := range before.Routers {
		if was.State == "unknown" { // the speaker had just started
			continue
		}
		is, _ := slicesx.Find(after.Routers, func(v api.RouterStatus) bool { return v.Name == was.Name })
		// Only a master has something to lose. It does not matter if a backup has started again.
		if is.State != was.State || is.State == vrrp.Master.String() && !is.Since.Equal(was.Since) {
			r.Changed = append(r.Changed, fmt.Sprintf("%s was %s and is %s (%s)", was.Name, was.State, is.State, is.Reason))
		}
	}
	was, now := counters(before), counters(after)
	for _, entry := range slices.Sorted(maps.Keys(was)) {
		// The counters of an entry that was deleted and added again would start at zero.
		if n, there := now[entry]; !there || n < was[entry] {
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
				all[fmt.Sprintf("%s of %s", real.Address, name)] = real.Stats.Connections
			}
		}
	}
	return all
}
