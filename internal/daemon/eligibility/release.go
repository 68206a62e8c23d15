package eligibility

import (
	"strings"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/versions"
)

// OldestRelease is the oldest release that another node may run. An older node still takes part in the election, but we
// can't rely on its messages to tell us whether it can serve.
const OldestRelease = "0.13.0"

// TooOld reports whether another node's release is older than OldestRelease. A custom build can have any version
// string, so a release that we can't parse doesn't count as too old. Neither does any release if this node's own
// version looks too old, because then the builds aren't using our numbering.
func (in *Inputs) TooOld(release string) bool {
	return predatesOldest(release) && !predatesOldest(in.Release)
}

func predatesOldest(release string) bool {
	order, known := versions.Compare(release, OldestRelease)
	if !known {
		name, _, _ := strings.Cut(release, " ")
		return name == "development" // as the releases before 0.4.0 call themselves
	}
	return order < 0
}

var tooOld = hindrance.Of(hindrance.TooOld).
	Described("runs a release before " + OldestRelease + ", which may not report its faults")
