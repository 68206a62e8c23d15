package linger

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/vrrp"
)

// MessageTimeout is how long a returning node waits for a message of the master before it preempts. A master such as
// keepalived sends none.
const MessageTimeout = 4 * time.Second

// AwaitingMessage returns the routers that need MessageTimeout as their preempt delay: they are returning to the
// election, and would not know where to relay. A delay never holds back the takeover from a master that is silent,
// resigns, or is a last resort.
func AwaitingMessage(v nodeview.View) (routers []string) {
	for i := range v.Routers {
		r := &v.Routers[i]
		if r.Linger == 0 || !r.Preempt || r.PreemptDelay >= MessageTimeout {
			continue
		}
		role := v.Roles[r.Name]
		newBackup := role.State == vrrp.Backup && v.Now.Sub(role.Since) < MessageTimeout
		if role.State == vrrp.Init || newBackup {
			routers = append(routers, r.Name)
		}
	}
	if len(routers) == 0 {
		return nil
	}
	reported := make(map[string]bool)
	for _, p := range v.Alive() {
		for _, r := range p.Routers {
			if r.State == vrrp.Master.String() {
				reported[r.Name] = true
			}
		}
	}
	return slices.DeleteFunc(routers, func(name string) bool { return reported[name] })
}
