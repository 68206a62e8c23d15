package eligibility

import (
	"cmp"
	"fmt"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Objection describes a hindrance in words that follow "lvs2 cannot take over:".
func Objection(h hindrance.Hindrance) string {
	if predicate := Predicate(h); predicate != "" {
		return "it " + predicate
	}
	if h.IsLack() {
		return Clause(h) + " there"
	}
	return Clause(h)
}

// Predicate describes a hindrance in words that can follow its node's name, such as "is still starting". It returns
// "" for the hindrances that read better with Clause.
func Predicate(h hindrance.Hindrance) string {
	switch {
	case h == hindrance.Of(hindrance.Absent): // without subjects or a detail
		return "is not taking part in the election"
	case h.Is(hindrance.Starting) && h.Subjects.First() == "":
		return "is still starting"
	case h.Is(hindrance.Starting):
		return fmt.Sprintf("is still starting (%s)", h)
	case h.Is(hindrance.Vanished, hindrance.Silent):
		return "is silent"
	case h.Is(hindrance.Outdated):
		return h.Detail
	case h.Is(hindrance.TooOld):
		return "runs a release before " + OldestRelease + ", which may not report its faults"
	case h.Is(hindrance.Unchecked):
		return "has not yet checked the real servers of " + phrase.Few(h.Subjects.All())
	case h.Is(hindrance.Pools):
		return "reaches too few real servers of " + phrase.Few(h.Subjects.All())
	}
	return ""
}

// Clause describes a hindrance in a clause that has its own subject, such as a tracker or a VIP, and doesn't name the
// node.
func Clause(h hindrance.Hindrance) string {
	if h.Is(hindrance.Address) {
		return h.Subjects.First() + " " + cmp.Or(h.Detail, "is missing")
	}
	return h.String()
}
