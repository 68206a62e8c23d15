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

// serverKey identifies the server that a check reaches.
type serverKey struct {
	address netip.AddrPort
	mark    uint32
}

func serverOf(t Target) serverKey { return serverKey{address: t.Address, mark: t.Mark} }

// loginDelays records the servers that delay the refusal of a login, and delay it longer each time. These servers keep
// the connection open during the delay, so a login with each check would use up their connections. The checks
// therefore log in to such a server less and less often, and only connect in between.
type loginDelays struct {
	mu      sync.Mutex
	servers map[serverKey]loginDelay // the servers that have refused a login
}

// loginDelay is the pause between two logins to one server.
type loginDelay struct {
	wait time.Duration // 0 if the server refuses without a delay
	next time.Time     // time of the next login
}

// The pause between two logins begins with firstDelay, and doubles up to lastDelay.
const (
	firstDelay = time.Minute
	lastDelay  = 24 * time.Hour
)

// mustSkip reports whether a check at the time now must skip the login.
func (d *loginDelays) mustSkip(now time.Time, t Target) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	delay := d.servers[serverOf(t)]
	return now.Before(delay.next)
}

// record records the result of a login. It reports whether a timeout is really a delayed refusal: the server
// has greeted in time, and refused this user before.
func (d *loginDelays) record(now time.Time, t Target, r Result, greeted bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	server := serverOf(t)
	before, refusedBefore := d.servers[server]
	switch {
	case r.Reason == ReasonLogin:
		d.servers[server] = loginDelay{}
	case r.Outcome == Pass:
		delete(d.servers, server)
	case r.Reason == ReasonTimeout && greeted && refusedBefore:
		wait := max(2*before.wait, firstDelay)
		wait = min(wait, lastDelay)
		d.servers[server] = loginDelay{wait: wait, next: now.Add(wait)}
		return true
	}
	return false
}

// delayedLogin returns the result of a check that skipped the login (see loginDelays), given the result r of
// connecting. A successful connection passes with a warning.
func delayedLogin(r Result) Result {
	if r.Outcome != Pass {
		return r
	}
	return loginRefused("the server delays refused logins, so only the connection is checked")
}
