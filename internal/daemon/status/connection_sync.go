package status

import (
	"errors"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// syncStatus returns the status of the connection sync, or nil if it isn't configured.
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
		Missing:     v.SyncMissing,
	}
	if v.SyncDaemons.Err == nil {
		sender := daemons[0]
		listener := daemons[1]
		sends := v.syncDaemonRuns(sender)
		listens := v.syncDaemonRuns(listener)
		out.Sends = &sends
		out.Listens = &listens
	}
	backlog := v.SyncBacklog.Value
	if v.SyncBacklog.Err == nil && backlog.Sockets > 0 {
		out.Backlog = &api.SyncBacklog{
			Unsent: backlog.Unsent,
			Unread: backlog.Unread,
			Lost:   backlog.Lost,
		}
	}
	failures := slices.Clone(v.Applied.Sync.Failed)
	failures = append(failures, v.Applied.SyncErr)
	if err := errors.Join(failures...); err != nil {
		out.Error = err.Error()
	}
	return out
}

// syncDaemonRuns reports whether the kernel runs a sync daemon with the wanted settings.
func (v *View) syncDaemonRuns(want ipvsctl.SyncDaemon) bool {
	for _, running := range v.SyncDaemons.Value {
		if running.Same(want) {
			return true
		}
	}
	return false
}

// syncProblems adds the problems of the connection sync.
func syncProblems(addf func(string, ...any), s *api.SyncStatus) {
	switch {
	case s == nil: // not configured
	case s.Error != "":
		addf("connection sync: %s", s.Error)
	case s.Sends != nil && !*s.Sends:
		addf("connection sync: the kernel does not send on %s with id %d", s.Interface, s.ID)
	case s.Listens != nil && !*s.Listens:
		addf("connection sync: the kernel does not listen on %s with id %d", s.Interface, s.ID)
	}
}

// peerConnections returns the connection counts that the other nodes have reported, leaving out silent nodes.
func (v *View) peerConnections() []api.SyncOther {
	var out []api.SyncOther
	for _, p := range v.Peers {
		c := p.Connections
		if c == nil || p.Silent(v.Now) {
			continue
		}
		out = append(out, api.SyncOther{
			Node:            p.Node,
			Age:             presentAge(c.AgeMS, p.At, v.Now),
			SyncConnections: api.SyncConnections{Own: int(c.Own), Learned: int(c.Learned), More: c.More},
		})
	}
	return out
}
