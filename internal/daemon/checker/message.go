package checker

import "github.com/haldir-lb/haldir/healthcheck"

// Kinds of messages between director and checker. The type of the body follows the colon.
const (
	// KindTargets sets all targets: Targets. Director to checker.
	KindTargets = "targets"
	// KindVerdict reports a changed verdict: healthcheck.Verdict.
	KindVerdict = "verdict"
	// KindDigest reports, once a second, the unchanged verdicts that checks have confirmed:
	// healthcheck.Digest. If one is lost, these verdicts only look a second older.
	KindDigest = "digest"
	// KindVerdicts answers a supervisor.KindHello with all verdicts: Verdicts.
	KindVerdicts = "verdicts"
	// KindHistoryRequest requests the recent results of some targets: HistoryRequest. Director to
	// checker.
	KindHistoryRequest = "history-request"
	// KindHistory answers a KindHistoryRequest: History.
	KindHistory = "history"
)

// Targets is the complete set of targets.
type Targets struct {
	Targets []healthcheck.Target `json:"targets"`
	// Known maps target IDs to their last verdicts, for a checker that was restarted.
	Known map[string]healthcheck.Verdict `json:"known,omitempty"`
	// Trackers holds the IDs of the targets that are trackers, and not real servers.
	Trackers map[string]bool `json:"trackers,omitempty"`
}

// Verdicts holds all verdicts, keyed by target ID.
type Verdicts struct {
	Verdicts map[string]healthcheck.Verdict `json:"verdicts"`
}

// HistoryRequest requests the results of some targets.
type HistoryRequest struct {
	ID      uint64   `json:"id"` // returned in the History
	Targets []string `json:"targets"`
}

// History holds the recent results of each target, the newest last. The results of a previous checker process are lost.
type History struct {
	ID      uint64                          `json:"id"`
	Records map[string][]healthcheck.Record `json:"records"`
}
