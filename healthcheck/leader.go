package healthcheck

import (
	"context"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// deniesLeadership reports whether a result means that the server is not the leader. That is so if the server has
// answered and the answer fails the check, but not if there is no proper answer.
func (t Target) deniesLeadership(r Result) bool {
	switch r.Reason {
	case ReasonRefused:
		return t.onlyConnects() // only the leader opens the port
	case ReasonStatus:
		return !isUnclear(r.StatusCode)
	case ReasonTimeout, ReasonUnreachable, ReasonProhibited, ReasonClosed, ReasonReset, ReasonMalformed, ReasonTooLong,
		ReasonTLS, ReasonCertificate, ReasonExpires, ReasonLogin, ReasonError:
		return false
	}
	return r.Outcome == Fail
}

// isUnclear reports whether an HTTP status means that the server has not understood the request, that it has failed, or
// that a proxy has not reached it.
func isUnclear(status int) bool {
	switch status {
	case http.StatusInternalServerError, http.StatusBadGateway, http.StatusGatewayTimeout:
		return true
	}
	return status/100 == 4
}

// checkLeader runs check for a target that has Leader set. If the result means that the server isn't the leader, it
// becomes a ReasonNotLeader failure that takes effect immediately.
func checkLeader(ctx context.Context, now time.Time, check Checker, t Target) Result {
	r := check(ctx, now, t)
	localhost := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	checksThisHost := t.Address.Addr() == localhost && t.Source == ""
	if r.Reason == ReasonRefused && checksThisHost {
		for _, own := range ownAddresses() {
			// Send from the same address, so that the check fails if it's a VIP that has just moved to another node.
			t.Address = netip.AddrPortFrom(own, t.Address.Port())
			t.Source = own.String()
			retried := check(ctx, now, t)
			if retried.Reason != ReasonRefused && retried.Outcome != Inconclusive {
				r = retried
				break
			}
		}
	}
	if t.deniesLeadership(r) {
		r.Detail = r.text()
		r.Reason = ReasonNotLeader
		r.Decided = true
	}
	return r
}

// text returns the reason and the detail of a result in one.
func (r Result) text() string {
	if r.Reason == ReasonStatus {
		return r.Detail
	}
	text := string(r.Reason) + ": " + r.Detail
	return strings.TrimSuffix(text, ": ") // the detail may be empty
}

// ownAddresses returns the IPv4 addresses of this host, without those of the loopback network.
func ownAddresses() (own []netip.Addr) {
	all, _ := nldump.Addresses(nldump.AllInterfaces) // without them, the refusal is the result
	for _, a := range all {
		address := a.Prefix.Addr()
		if address.Is4() && !address.IsLoopback() {
			own = append(own, address)
		}
	}
	return own
}

// keepNotLeader counts the consecutive failures without an answer, and returns the result to record for a check. A
// server that has denied being the leader keeps the reason ReasonNotLeader until Fall checks in a row got no answer.
func (e *entry) keepNotLeader(r Result) Result {
	unanswered := r.Outcome == Fail && r.Reason != ReasonNotLeader
	if !unanswered {
		e.unanswered = 0
		return r
	}
	e.unanswered++
	deniedBefore := e.verdict.Reason == ReasonNotLeader
	if deniedBefore && e.unanswered < e.target.Fall {
		r.Detail = "no answer to the last check: " + r.text()
		r.Reason = ReasonNotLeader
	}
	return r
}
