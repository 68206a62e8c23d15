package healthcheck

import (
	"net/netip"
	"sync"
	"time"
)

// loginRefused returns the result if a working database refuses the user of the check. The result is a pass with a
// warning, because most servers log the refusal.
func loginRefused(detail string) Result {
	return Result{Outcome: Pass, Reason: ReasonLogin, Detail: detail, Warning: true}
}

// place identifies the server that a check reaches.
type place struct {
	address netip.AddrPort
	mark    uint32
}

func placeOf(t Target) place { return place{address: t.Address, mark: t.Mark} }

// loginDelays records the servers that delay the refusal of a login, and delay it longer each time. These servers keep
// the connection open during the delay, so a login with each check would use up their connections. The checks
// therefore log in to such a server less and less often, and only connect in between.
type loginDelays struct {
	mu    sync.Mutex
	until map[place]loginDelay // the servers that have refused a login
}

type loginDelay struct {
	wait time.Duration // 0 if the server refuses without a delay
	next time.Time     // time of the next login
}

const (
	firstDelay = time.Minute
	lastDelay  = 24 * time.Hour
)

// mustSkip reports whether a check at the time now must skip the login.
func (d *loginDelays) mustSkip(now time.Time, t Target) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	delay := d.until[placeOf(t)]
	return now.Before(delay.next)
}

// record records the result of a login. It reports whether a timeout is really a delayed refusal: the server
// has greeted in time, and refused this user before.
func (d *loginDelays) record(now time.Time, t Target, r Result, greeted bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := placeOf(t)
	before, refused := d.until[at]
	switch {
	case r.Reason == ReasonLogin:
		d.until[at] = loginDelay{}
	case r.Outcome == Pass:
		delete(d.until, at)
	case r.Reason == ReasonTimeout && greeted && refused:
		wait := max(2*before.wait, firstDelay)
		wait = min(wait, lastDelay)
		d.until[at] = loginDelay{wait: wait, next: now.Add(wait)}
		return true
	}
	return false
}

// delayedLogin returns the result of a check without a login. r is the result of connecting.
func delayedLogin(r Result) Result {
	if r.Outcome != Pass {
		return r
	}
	return loginRefused("the server delays refused logins, so only the connection is checked")
}
