package load

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
)

// schedulerFlags are the valid values of scheduler_flags. Each begins with the name of its scheduler.
var schedulerFlags = oneOf{"sh-fallback", "sh-port", "mh-fallback", "mh-port"}

var schedulerFlagsKey = key{
	name:   "scheduler_flags",
	kind:   custom(schedulerFlags.legal()),
	traits: omitEmpty,
	sample: `["mh-fallback", "mh-port"]`,
	digest: "Flags",
	value:  valueOf(func(s *config.Service) any { return s.Attributes.SchedulerFlags }),
	with:   `scheduler = "mh"`,
	form:   `a list of "sh-fallback", "sh-port", "mh-fallback" or "mh-port"`,
	help: `Adjusts the hashing schedulers, "sh" and "mh". With "sh-fallback" or "mh-fallback", the scheduler skips ` +
		`real servers that aren't accepting connections. With "sh-port" or "mh-port", it hashes the client's port as ` +
		"well as its address.",
}

// schedulerFlags reads the flags and checks that the scheduler has them.
func (b *serviceBlock) schedulerFlags() []string {
	refuseTwice := refuseDuplicates[string]("this flag is already in the list", "each flag once")
	refuse := func(f listed[string], before []listed[string]) problem {
		scheduler, _, _ := strings.Cut(f.parsed, "-")
		if b.valid("scheduler") && scheduler != b.Scheduler {
			return problem{
				message: fmt.Sprintf("scheduler %s does not have this flag", b.Scheduler),
				legal:   "only with scheduler = " + strconv.Quote(scheduler),
			}
		}
		return refuseTwice(f, before)
	}
	flags, _ := readList(b.table, "scheduler_flags", schedulerFlags, refuse)
	names := parsedValues(flags)
	slices.Sort(names)
	return names
}
