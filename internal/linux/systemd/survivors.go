package systemd

import (
	"context"
	"path"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Survivors returns a warning about the services that a unit starts, and that may still run after systemctl has stopped
// the unit. Only a target, socket, timer or path has such services. PartOf= and Requires= do not help, because
// systemctl waits only for the units that it was given. The parameter stopped lists those units. The result is empty if
// there are no such services, or if systemd does not answer.
func (s Systemd) Survivors(ctx context.Context, unit string, stopped []string) string {
	var property string // lists the units that this one starts
	switch path.Ext(unit) {
	case ".target":
		property = "Wants,Requires"
	case ".socket", ".timer", ".path":
		property = "Triggers"
	default:
		return ""
	}
	text, _ := s.show(ctx, "--value", "--property="+property, unit) // Problem reports the error
	var left []string
	for started := range strings.FieldsSeq(text) {
		isService := path.Ext(started) == ".service"
		if isService && !slices.Contains(stopped, started) {
			left = append(left, started)
		}
	}
	if len(left) == 0 {
		return ""
	}
	slices.Sort(left)
	left = slices.Compact(left)
	return "stopping this unit does not wait for the end of " + strings.Join(left, ", ") +
		", which could run on both nodes in a handover" + phrase.Remedy("list each service in units too")
}
