package hindrance

import (
	"cmp"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Predicate describes the hindrance in words that can follow its node's name, such as "is still starting". It returns ""
// if String reads better.
func (h Hindrance) Predicate() string {
	if predicate := kinds[h.Kind].predicate; predicate != nil {
		return predicate(h)
	}
	return ""
}

// Objection describes the hindrance in words that follow "lvs2 cannot take over:".
func (h Hindrance) Objection() string {
	if predicate := h.Predicate(); predicate != "" {
		return "it " + predicate
	}
	if h.IsLack() {
		return h.String() + " there"
	}
	return h.String()
}

func none(Hindrance) string { return "" }

func detail(h Hindrance) string { return cmp.Or(h.Detail, string(h.Kind)) }

func says(text string) func(Hindrance) string { return func(Hindrance) string { return text } }

// before returns words that end with the subjects.
func before(text string) func(Hindrance) string {
	return func(h Hindrance) string { return text + " " + strings.Join(h.Subjects.All(), " and ") }
}

// withPredicate returns words that start with the subjects, as in "a and b are down".
func withPredicate(singular, plural string) func(Hindrance) string {
	return func(h Hindrance) string {
		if names := h.Subjects.All(); len(names) > 1 {
			return strings.Join(names, " and ") + " " + plural
		}
		return h.Subjects.First() + " " + singular
	}
}

func areDown(h Hindrance) string {
	if h.Subjects.First() == "" {
		return "a tracker or the host has a fault"
	}
	return withPredicate("is down", "are down")(h)
}

func notChecked(h Hindrance) string {
	if h.Subjects.First() == "" {
		return "tracker not checked"
	}
	return strings.Join(h.Subjects.All(), " not checked yet, ") + " not checked yet"
}

// beforeFew is like before, but shortens a long list.
func beforeFew(text string) func(Hindrance) string {
	return func(h Hindrance) string { return text + " " + phrase.Few(h.Subjects.All()) }
}

func aboutVIP(h Hindrance) string { return h.Subjects.First() + " " + cmp.Or(h.Detail, "is missing") }

func isAbsent(h Hindrance) string {
	if h == Of(Absent) { // without subjects or a detail
		return "is not taking part in the election"
	}
	return ""
}

func isStarting(h Hindrance) string {
	if h.Subjects.First() == "" {
		return "is still starting"
	}
	return "is still starting (" + notChecked(h) + ")"
}
