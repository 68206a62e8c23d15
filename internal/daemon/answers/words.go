package answers

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Predicate describes the difference in words that follow the name of the worse node. better names the other one.
func (d Difference) Predicate(now time.Time, better string) string {
	certificate := "has a certificate for " + d.Page.Label
	left, otherLeft := d.Worse.Certificate.Left(now), inDays(d.Better.Certificate.Left(now))
	switch d.Fault {
	case ServerError:
		return fmt.Sprintf("answers %s with %d, while %s answers with %d",
			d.Page.Label, d.Worse.ErrorStatus, better, d.Better.FineStatus)
	case Expired:
		return fmt.Sprintf("%s that expired %s ago, while %s's has %s left", certificate, inDays(-left), better, otherLeft)
	case MissingName:
		return fmt.Sprintf("%s that lacks the name %s, which %s's has", certificate, d.Name, better)
	}
	return fmt.Sprintf("%s that expires in %s, while %s's has %s left", certificate, inDays(left), better, otherLeft)
}

// Hindrance returns the difference as a hindrance of the worse node. better names the other one.
func (d Difference) Hindrance(now time.Time, better string) hindrance.Hindrance {
	kind := hindrance.BadCertificate
	if d.Fault == ServerError {
		kind = hindrance.ServerErrors
	}
	return hindrance.Of(kind, d.Page.Label).Described(d.Predicate(now, better))
}

func inDays(d time.Duration) string {
	if d < 2*day {
		return phrase.Duration(d, phrase.InWords)
	}
	return fmt.Sprintf("%d days", d.Round(day)/day)
}
