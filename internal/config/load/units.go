package load

import (
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

const unitLegal = `a systemd unit, as in "wg-quick@wg0.service"`

// unitTypes are the types of units that haldir can start and stop.
func unitTypes() []string { return []string{"service", "target", "socket", "timer", "path", "mount"} }

var unitPattern = lazyregexp.New(`^[\w:.\\@-]+$`)

// parseUnit reads the name of a unit.
func parseUnit(name string) (string, problem) {
	dot := strings.LastIndexByte(name, '.')
	hasType := dot >= 0 && slices.Contains(unitTypes(), name[dot+1:])
	switch {
	case !unitPattern().MatchString(name) || strings.HasPrefix(name, "-"):
		return "", problem{message: "not the name of a unit", legal: unitLegal}
	case !hasType:
		return "", problem{
			message:    "the type of the unit is missing",
			legal:      unitLegal + "; the types are " + commaList(unitTypes()),
			suggestion: strconv.Quote(name + ".service"),
		}
	case strings.HasSuffix(name[:dot], "@"):
		return "", problem{
			message: "this is a template of units",
			legal:   `a name after the "@", as in "wg-quick@wg0.service"`,
		}
	}
	return name, problem{}
}

// warnTrackedUnits warns of trackers that watch a process whose unit runs only on the master.
func (doc *document) warnTrackedUnits(b *vrrpBlock) {
	for _, t := range b.Track {
		if t.Kind == config.TrackProcess && slices.Contains(b.Units, t.Subject+".service") {
			doc.report.warn(b.at("units"), problem{
				message: t.Subject + " runs only on the master, so its trackers are down on every backup, " +
					"and none can take over",
				legal: "either this unit or trackers for it; haldir watches its units itself",
			})
		}
	}
}
