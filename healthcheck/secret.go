package healthcheck

import (
	"context"
	"time"
)

// hiddenDetail replaces the detail of a failure that might repeat a secret.
const hiddenDetail = "details are hidden, because the check sends a secret"

// withoutReplies wraps a Checker so that its results don't quote the server, which might repeat a secret. It's used for
// targets that have Secret set.
func withoutReplies(check Checker) Checker {
	return func(ctx context.Context, now time.Time, t Target) Result {
		return check(ctx, now, t).withoutReply()
	}
}

// withoutReply returns a result that quotes nothing that the server has said after it got the request. Searching the
// reply for the secret would not do, because the server might shorten or encode it.
func (r Result) withoutReply() Result {
	switch r.Reason {
	case ReasonStatus: // see httpMatcher.judge
	case ReasonUnreachable, ReasonProhibited, ReasonCertificate, ReasonExpires, ReasonResources, ReasonCannot:
		// These details are about this host or the connection.
	default:
		explainsFailure := r.Outcome == Fail && r.Detail != ""
		r.Detail = ""
		if explainsFailure {
			r.Detail = hiddenDetail
		}
	}
	return r
}
