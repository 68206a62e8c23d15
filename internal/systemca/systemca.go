// Package systemca explains certificate errors that come from the system's list of CAs. Go loads that list once per
// process, so a daemon keeps rejecting a CA that was added later, even though curl accepts it.
package systemca

import (
	"context"
	"crypto/x509"
	"errors"
)

type daemonKey struct{}

// InDaemon marks a context as belonging to one of the daemon's processes. Commands and other programs don't get the
// advice: they've just loaded the list, or haldir upgrade wouldn't restart them.
func InDaemon(ctx context.Context) context.Context { return context.WithValue(ctx, daemonKey{}, true) }

// Advice returns a clause to append to the text of err, or an empty string if reloading the system's CAs can't help.
// Only pass it errors from connections that were verified against the system's CAs.
func Advice(ctx context.Context, err error) string {
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	_, unreadable := errors.AsType[x509.SystemRootsError](err)
	missingCA := unknown || unreadable
	if !missingCA || ctx.Value(daemonKey{}) == nil {
		return ""
	}
	return "; after adding the CA to the system, run haldir upgrade to load it"
}
