package status

import (
	"errors"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// syncStatus reports on the synchronisation of connections, and returns nil if it is not configured.
func (v *View) syncStatus() *api.SyncStatus {
	daemons := desired.SyncDaemons(v.Config)
	if len(daemons) == 0 {
		return nil
	}
	out := &api.SyncStatus{
		Interface:   v.Config.Sync.Interface,
		ID:          v.Config.Sync.ID,
		Connections: v.SyncCounts.Value,
		Others:      v.peerConnections(),
	}
	if v.SyncDaemons.Err == nil {
		runs := func(want ipvsctl.SyncDaemon) *bool {
			isWanted := func(d ipvsctl.SyncDaemon) bool { return d.Same(want) }
			return new(slices.ContainsFunc(v.SyncDaemons.Value, isWanted))
		}
		sender := daemons[0]
		listener := daemons[1]
		out.Sends = runs(sender)
		out.Listens = runs(listener)
	}
	if b := v.SyncBacklog; b.Err == nil && b.Value.Sockets > 0 {
		out.Backlog = &api.SyncBacklog{
			Unsent: b.Value.Unsent,
			Unread: b.Value.Unread,
			Lost:   b.Value.Lost,
		}
	}
	failures := append(slices.Clone(v.Applied.Sync.Failed), v.Applied.SyncErr)
	if err := errors.Join(failures...); err != nil {
		out.Error = err.Error()
	}
	return out
}

// syncProblems adds the problems of the connection sync.
func syncProblems(addf func(string, ...any), s *api.SyncStatus) {
	switch {
	case s == nil:
	case s.Error != "":
		addf("connection sync: %s", s.Error)
	case s.Sends != nil && !*s.Sends:
		addf("connection sync: the kernel does not send on %s with id %d", s.Interface, s.ID)
	case s.Listens != nil && !*s.Listens:
		addf("connection sync: the kernel does not listen on %s with id %d", s.Interface, s.ID)
	}
}

// peerConnections returns the counts that the other directors reported lately.
func (v *View) peerConnections() []api.SyncOther {
	var out []api.SyncOther
	for _, p := range v.Peers {
		if c := p.Connections; c != nil && !p.Silent(v.Now) {
			age := v.Now.Sub(p.At)
			out = append(out, api.SyncOther{
				Node:            p.Node,
				Age:             api.MillisecondsOf(age + time.Duration(c.Ago)*time.Millisecond),
				SyncConnections: api.SyncConnections{Own: int(c.Own), Learned: int(c.Learned), More: c.More},
			})
		}
	}
	return out
}
