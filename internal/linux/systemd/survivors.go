package systemd

import (
	"context"
	"path"
	"slices"
	"strings"
)

// Survivors explains which services keep running after a unit that has started them is stopped. Only a target, socket,
// timer or path has such services. The parameter stopped lists the units that are stopped with it. The result is empty
// if there are none, or if systemd does not answer.
func (s Systemd) Survivors(ctx context.Context, unit string, stopped []string) string {
	if !slices.Contains([]string{".target", ".socket", ".timer", ".path"}, path.Ext(unit)) {
		return ""
	}
	units := func(properties string) []string {
		text, _ := s.show(ctx, "--value", "--property="+properties, unit) // Problem reports the error
		return strings.Fields(text)
	}
	started := "Triggers"
	if path.Ext(unit) == ".target" {
		started = "Wants,Requires"
	}
	stopped = append(units("ConsistsOf,BoundBy,RequiredBy"), stopped...)
	left := slices.DeleteFunc(units(started), func(u string) bool { return path.Ext(u) != ".service" || slices.Contains(stopped, u) })
	if len(left) == 0 {
		return ""
	}
	slices.Sort(left)
	return "stopping this unit does not stop " + strings.Join(slices.Compact(left), ", ") + ", which would run on both nodes after a handover" +
		" (remedy: list each service in units too, or give it PartOf=" + unit + ")"
}
