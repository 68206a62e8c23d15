package checker

import (
	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/track"
)

// The kinds of messages between the director process and the checker. They go from the checker to the director unless
// the comment says otherwise.
const (
	// KindTargets, from the director, replaces the set of health checks to run. The body is Targets.
	KindTargets = "targets"
	// KindVerdict reports that a health check's verdict has changed. The body is a healthcheck.Verdict.
	KindVerdict = "verdict"
	// KindDigest reports, once a second, the verdicts that checks have confirmed without changing them. The body is a
	// healthcheck.Digest. If one is lost, those verdicts only look a second older.
	KindDigest = "digest"
	// KindVerdicts answers a new director's supervisor.KindHello with all current verdicts. The body is Verdicts.
	KindVerdicts = "verdicts"
	// KindHistoryRequest, from the director, asks for the recent results of some health checks. The body is a
	// HistoryRequest.
	KindHistoryRequest = "history-request"
	// KindHistory answers a KindHistoryRequest. The body is a History.
	KindHistory = "history"
	// KindTrial, from the director, asks to try some health checks for a config change. The body is a Trial.
	KindTrial = "trial"
	// KindTrialResult answers a KindTrial within TrialTimeout. The body is a TrialResult.
	KindTrialResult = "trial-result"
)

// Targets is the complete set of health checks that the checker should run.
type Targets struct {
	Targets []healthcheck.Target `json:"targets"`
	// Known holds the last verdict for each target ID, so that a restarted checker can continue from there.
	Known map[string]healthcheck.Verdict `json:"known,omitempty"`
	// Trackers holds the IDs of the targets that are trackers rather than checks of real servers.
	Trackers map[string]bool `json:"trackers,omitempty"`
	// VIPs is only set if a tracker checks a server on this host.
	VIPs track.VIPs `json:"vips,omitzero"`
}

// Verdicts holds the current verdict of every health check, by target ID.
type Verdicts struct {
	Verdicts map[string]healthcheck.Verdict `json:"verdicts"`
}

// Trial asks the checker to run health checks until each has a verdict, without adding them to its targets.
type Trial struct {
	ID      uint64               `json:"id"` // echoed in TrialResult.ID
	Targets []healthcheck.Target `json:"targets"`
}

// TrialResult holds the verdicts of the checks that passed or failed a Trial, by target ID.
type TrialResult struct {
	ID       uint64                         `json:"id"`
	Verdicts map[string]healthcheck.Verdict `json:"verdicts"`
}

// HistoryRequest asks the checker for the recent results of the health checks with these target IDs.
type HistoryRequest struct {
	ID      uint64   `json:"id"` // echoed in History.ID
	Targets []string `json:"targets"`
}

// History holds the recent health check results for each requested target ID, oldest first. It only goes back to when
// this checker process started.
type History struct {
	ID      uint64                          `json:"id"`
	Records map[string][]healthcheck.Record `json:"records"`
}
