package peermsg

import (
	"strings"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Releases up to 0.4.0 send hindrances only as texts, and decide by these words. The words are therefore part of the
// protocol, and never change with the texts for people.
const (
	oldStopped     = "haldir is stopped"
	oldMaintenance = "maintenance"
	oldNotLeader   = "not the leader"
	oldRemoved     = "removed from the configuration"
	oldWaiting     = "tracker not checked"
	oldUnchecked   = " not checked yet"
	oldUnitStopped = " was stopped"
	oldNothing     = "nothing" // the host lacks nothing
)

// oldWords has the kinds whose text is fixed.
var oldWords = map[hindrance.Kind]string{
	hindrance.Stopped:     oldStopped,
	hindrance.Maintenance: oldMaintenance,
	hindrance.NotLeader:   oldNotLeader,
	hindrance.Removed:     oldRemoved,
}

// oldEndings has the words that follow the name of one server, and the names of several.
var oldEndings = map[hindrance.Kind]struct{ one, several string }{
	hindrance.ServerDown:    {one: " is down", several: " are down"},
	hindrance.ServerNeverUp: {one: " was never up", several: " were never up"},
}

var (
	// oldUnit matches the name of a unit, and what happened to it.
	oldUnit = lazyregexp.New(`([^\s(]+\.[a-z]+) (was stopped|has failed|ended|did not start)`)
	// oldHost matches the subject of what a host lacks.
	oldHost = lazyregexp.New(`^(\S+) (?:does not exist|has no carrier)$|` +
		`^cannot add ([^\s/]+)/\d+: |` +
		` service ([^\s:]+)|` +
		`^the kernel has no (ip_vs)$`)
	// oldTracker matches the name of the first tracker that is down, or whose file contains a negative number.
	oldTracker = lazyregexp.New(`^(.+?) (?:down|contains -\d+)(?:, |$)`)
)

// Hindered returns the router with its hindrances, in the forms that all releases read. The arguments ineligible and
// lack are described at the fields Ineligible and Lack. The argument examined is true if the sender has checked its
// host for everything that could be missing.
func (r Router) Hindered(ineligible, lack hindrance.Hindrance, examined bool) Router {
	r.IneligibleText = safetext.Line(oldText(ineligible), MaxReason)
	r.LackText = safetext.Line(oldText(lack), MaxReason)
	r.Ineligible = asReceived(ineligible, r.IneligibleText)
	r.Lack = asReceived(lack, r.LackText)
	if examined && !lack.Exists() {
		r.LackText = oldNothing
	}
	return r
}

// asReceived returns a hindrance as the receiver gets it.
func asReceived(h hindrance.Hindrance, text string) hindrance.Hindrance {
	return hindrance.Hindrance{Kind: h.Kind, Subjects: h.Subjects.Within(MaxReason), Detail: text}
}

// oldText returns the text of a hindrance in a message.
func oldText(h hindrance.Hindrance) string {
	if words, fixed := oldWords[h.Kind]; fixed {
		return words
	}
	names := h.Subjects.All()
	endings, aboutServers := oldEndings[h.Kind]
	switch {
	case aboutServers && len(names) == 1:
		return names[0] + endings.one
	case aboutServers:
		return strings.Join(names, " and ") + endings.several
	case h.Kind == hindrance.Starting && len(names) == 0:
		return oldWaiting
	case h.Kind == hindrance.Starting:
		return strings.Join(names, oldUnchecked+", ") + oldUnchecked
	case h.Kind == hindrance.UnitStopped:
		return h.Subjects.First() + oldUnitStopped
	}
	return h.String()
}

// fillHindrances returns a received router with its hindrances. If their kinds are missing, or are those of a later
// release, it derives them from the texts. No other code reads these texts.
func fillHindrances(r Router) Router {
	knownIneligible := r.Ineligible.MakesIneligible() || r.Ineligible.Is(hindrance.LastResort)
	if !knownIneligible {
		r.Ineligible = parseOldIneligible(r.IneligibleText, r.State)
	}
	knownLack := r.Lack.IsLack()
	if !knownLack {
		r.Lack = parseOldLack(r.LackText)
	}
	r.Ineligible.Detail = r.IneligibleText
	if r.Lack.Exists() {
		r.Lack.Detail = r.LackText
	}
	return r
}

// parseOldIneligible reads the reason why a router in the given state cannot become master.
func parseOldIneligible(text string, state vrrpstate.State) hindrance.Hindrance {
	if text == "" {
		return hindrance.Hindrance{}
	}
	for kind, words := range oldWords {
		if text == words {
			return hindrance.Of(kind)
		}
	}
	if text == oldWaiting {
		return hindrance.Of(hindrance.Starting)
	}
	clauses := strings.Split(text, ", ")
	if names, all := cutAll(clauses, oldUnchecked); all {
		return hindrance.Of(hindrance.Starting, names...)
	}
	tracker := firstGroup(oldTracker().FindStringSubmatch(text))
	switch {
	case state == vrrpstate.Backup:
		return hindrance.Of(hindrance.LastResort, tracker)
	case tracker == "", text == "link down":
		return hindrance.Of(hindrance.Absent)
	}
	return hindrance.Of(hindrance.Tracker, tracker)
}

// parseOldLack reads what a host lacks.
func parseOldLack(text string) hindrance.Hindrance {
	if text == "" || text == oldNothing {
		return hindrance.Hindrance{}
	}
	unit := oldUnit().FindStringSubmatch(text)
	switch {
	case strings.HasPrefix(text, "the last "):
		return hindrance.Of(hindrance.FailedBefore, firstGroup(unit))
	case unit != nil && strings.HasSuffix(text, oldUnitStopped):
		return hindrance.Of(hindrance.UnitStopped, unit[1])
	case unit != nil:
		return hindrance.Of(hindrance.UnitFailed, unit[1])
	}
	if host := oldHost().FindStringSubmatch(text); host != nil {
		return hindrance.Of(hindrance.Host, firstGroup(host))
	}
	for kind, endings := range oldEndings {
		if name, one := strings.CutSuffix(text, endings.one); one {
			return hindrance.Of(kind, name)
		}
		if names, several := strings.CutSuffix(text, endings.several); several {
			return hindrance.Of(kind, strings.Split(names, " and ")...)
		}
	}
	return hindrance.Of(hindrance.Host)
}

// cutAll removes an ending from texts, and reports whether all of them have it.
func cutAll(texts []string, ending string) (rest []string, all bool) {
	for _, text := range texts {
		before, found := strings.CutSuffix(text, ending)
		if !found {
			return nil, false
		}
		rest = append(rest, before)
	}
	return rest, true
}

// firstGroup returns the first group of a match that is not empty, or an empty string.
func firstGroup(match []string) string {
	for i, group := range match {
		if i > 0 && group != "" {
			return group
		}
	}
	return ""
}
