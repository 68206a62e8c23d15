package pairverdict

import (
	"fmt"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/answers"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// WorseAnswers returns the first reason why a backup's proxy would fail clients that the master's serves, or the zero
// value. Unlike a planned step, it gives a new certificate some time to reach the backup.
func WorseAnswers(f eligibility.Facts, r eligibility.Router, backup eligibility.Member) hindrance.Hindrance {
	master, _ := r.Master()
	for _, d := range f.Differences(r, backup.Node, master.Node) {
		if d.Fault != answers.Expiring && !d.MayBeRollout() {
			return d.Hindrance(f.Now, master.Node)
		}
	}
	return hindrance.Hindrance{}
}

// failingAnswers returns a "not served" finding if the master's proxy fails clients that a backup's would serve. A name
// that only a backup's certificate has doesn't count, because it may have been dropped on purpose.
func (f facts) failingAnswers(r eligibility.Router, master eligibility.Member) (found finding, fails bool) {
	for _, other := range r.Members {
		for _, d := range f.Differences(r, master.Node, other.Node) {
			if d.Fault == answers.ServerError || d.Fault == answers.Expired {
				h := d.Hindrance(f.Now, other.Node)
				cause := f.causeOf(h, master.Node)
				return finding{state: api.PairNotServed, cause: cause, text: h.Predicate(), holder: master.Node}, true
			}
		}
	}
	return finding{}, false
}

// answersRemedy returns the remedy for a node whose proxy does worse than another's.
func (f facts) answersRemedy(r eligibility.Router, cause Cause) string {
	repair := "check the proxy's log on " + cause.Node + ", and that it can reach its backends"
	if cause.Hindrance.Is(hindrance.BadCertificate) {
		repair = copyCertificate(cause.Node)
	}
	if master := r.At(cause.Node); master.Master {
		for _, other := range r.Members {
			if other.CanTakeOver && !other.Master && len(f.Objections(r, master, other)) == 0 {
				return fmt.Sprintf("run haldir failover on %s, or %s", master.Node, repair)
			}
		}
	}
	return repair
}

func copyCertificate(to string) string {
	return "copy the current certificate to " + to + " and reload the proxy there"
}

// ExpiryWarnings returns a line for each certificate that's about to expire on a backup, but not on the master.
func ExpiryWarnings(f eligibility.Facts) (lines []string) {
	for _, r := range f.Routers {
		master, _ := r.Master()
		for _, backup := range r.Members {
			for _, d := range f.Differences(r, backup.Node, master.Node) {
				if d.Fault == answers.Expiring && !d.MayBeRollout() {
					line := backup.Node + " " + d.Predicate(f.Now, master.Node)
					lines = slicesx.Include(lines, line+phrase.Remedy(copyCertificate(backup.Node)))
				}
			}
		}
	}
	return lines
}
