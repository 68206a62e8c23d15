package notify

import (
	"time"

	"github.com/haldir-lb/haldir/internal/util/timex"
)

// maxRoleScript is how long a script counts for RoleScriptsRanUntil, because one without a timeout may never exit.
const maxRoleScript = time.Minute

// RoleScriptsRanUntil returns when a script last ran because this node had become master or backup. That's now if one
// is running, and zero if none ever was.
func (n *Notifier) RoleScriptsRanUntil(now time.Time) (last time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, end := range n.roleScripts {
		last = timex.Later(last, timex.Earlier(*end, now))
	}
	return last
}

// beginRoleScript records that such a script is starting. Call ended when it has exited.
func (n *Notifier) beginRoleScript(s Subject) (ended func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	end := time.Now().Add(maxRoleScript)
	n.roleScripts[s] = &end
	return func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		end = timex.Earlier(end, time.Now())
	}
}
