package api

import (
	"context"
	"net/url"
	"time"
)

// CheckStatus is the state of one check of a real server.
type CheckStatus struct {
	// Target identifies the check. Services that run the same check on the same server share one target.
	Target string `json:"target"`
	Health Health `json:"health"` // up, down or unknown
	// Stale is set if the last check is older than it should be.
	Stale bool `json:"stale,omitempty"`
	// Since is when the health last changed.
	Since time.Time `json:"since,omitzero"`
	// Checked is how long ago the last check ended. It is absent before the first one.
	Checked *Milliseconds `json:"checked_ms_ago,omitempty"`
	Reason  string        `json:"reason,omitempty"` // the last result, such as "connection refused"
	Detail  string        `json:"detail,omitempty"` // more about the last result
	// Duration is how long the last check took.
	Duration Milliseconds `json:"duration_ms,omitempty"`
	Warning  bool         `json:"warning,omitempty"` // set if the check could not be made, or passed but needs attention
	// Rising and Falling count the consecutive successes or failures towards a change of health.
	Rising  int `json:"rising,omitempty"`
	Falling int `json:"falling,omitempty"`
	// Flapping is the number of consecutive successes that the server needs before it is up again. It is set only if
	// repeated failures have raised that number above the configured one.
	Flapping int `json:"flapping_rise,omitempty"`
	// Share is the percentage of its weight that the server requested, if any.
	Share *int `json:"share_percent,omitempty"`
}

// ChecksReport lists the checks of one real server.
type ChecksReport struct {
	At     time.Time     `json:"at"`     // when the report was made
	Checks []CheckReport `json:"checks"` // the checks of the server
	// Unknown is the reason why there is no history, if any.
	Unknown string `json:"unknown,omitempty"`
}

// CheckReport is one check with its recent results.
type CheckReport struct {
	CheckStatus
	// Services are the services that use the check.
	Services []string `json:"services"`
	// History lists the recent results since the checker process started, the newest last. Failures are kept
	// longer than successes.
	History []CheckRecord `json:"history"`
}

// CheckRecord is a series of equal results.
type CheckRecord struct {
	First time.Time `json:"first"` // when the first check of the series ended
	Last  time.Time `json:"last"`  // when the last check of the series ended
	Count int       `json:"count"` // the number of results in the series
	// Outcome is "passed", "failed" or "could not be made".
	Outcome string `json:"outcome"`
	// Health is the health after the first result.
	Health  Health       `json:"health"`
	Reason  string       `json:"reason"`            // the result, such as "connection refused"
	Detail  string       `json:"detail,omitempty"`  // more about the last result
	Output  string       `json:"output,omitempty"`  // the output of the script in the last check
	Warning bool         `json:"warning,omitempty"` // set if the check could not be made, or passed but needs attention
	Longest Milliseconds `json:"longest_ms"`        // how long the slowest check of the series took
}

// Checks returns the checks of a real server, given as an address with or without port.
func (c *Client) Checks(ctx context.Context, real string) (ChecksReport, error) {
	query := url.Values{"real": {real}}
	return get[ChecksReport](ctx, c, "checks?"+query.Encode())
}
