package eligibility

import (
	"strings"

	"github.com/haldir-lb/haldir/internal/util/versions"
)

// OldestRelease is the oldest release that another node may run. An older node still takes part in the election, but we
// can't rely on its messages to tell us whether it can serve.
const OldestRelease = "0.12.0"

// TooOld reports whether another node's release is older than OldestRelease. Whoever builds haldir can choose the
// version's name, so the result is false if that name says nothing about its age, or if this node's own looks too old.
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
