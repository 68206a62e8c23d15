package elections

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// masters holds what this node knows of the masters of its routers. The maps are keyed by router.
type masters struct {
	advertised map[string]vrrp.MasterPriority
	reports    map[string]*policy.Report
	// failures has those of the backups too, because a master that fails becomes one.
	failures   failures
	successors successors
	// messages are those that reports was read from. Most messages only repeat the previous one.
	messages []messageID
}

type messageID struct {
	run string
	seq uint64
}

// read renews the reports if there is a new message, or if a node has fallen silent. It reports whether it has done so.
func (m *masters) read(v nodeview.View) bool {
	alive := v.Alive()
	messages := slicesx.Map(alive, func(p peermsg.Peer) messageID { return messageID{p.RunID, p.Seq} })
	if slices.Equal(messages, m.messages) {
		return false
	}
	m.messages = messages
	m.reports = make(map[string]*policy.Report)
	m.successors = make(successors)
	troubled := make(map[string][]peermsg.Router)
	for _, p := range alive {
		if p.Node == v.Config.Node {
			continue
		}
		var names []string
		if len(p.RouterGroups) > 0 && p.ConfigDigest == v.Config.Digest() {
			names = v.Config.RouterNames()
		}
		for name, r := range p.States(names) {
			m.successors[candidate{p.RunID, name}] = mayTakeOver(r.Ineligible)
			if r.Trackers == peermsg.Failing || r.SlowTrackers.First() != "" {
				troubled[name] = append(troubled[name], r)
			}
			if r.State == vrrpstate.Master {
				failing := r.Trackers == peermsg.Failing || r.Lack.Exists()
				m.reports[name] = &policy.Report{Priority: r.Priority, ConfigDigest: p.ConfigDigest, Failing: failing}
			}
		}
	}
	m.failures.record(v, troubled)
	return true
}

// failedElsewhere returns the value of policy.Observation.FailedElsewhere for the target of a tracker.
func (m *masters) failedElsewhere(v nodeview.View, target string) time.Time {
	for _, router := range v.Checks[target].Routers {
		// A replica has no address that patience could keep.
		isReplica := v.Priorities[router].NotLeader
		if !isReplica && !m.successors.exist(v, router) {
			return v.Now
		}
	}
	return m.failures.last(target, v.Now)
}

// of returns the master of a router that has been in its present state since a time. Adverts are newer than messages.
func (m *masters) of(router string, since time.Time) policy.Master {
	master := policy.Master{Report: m.reports[router]}
	if advert := m.advertised[router]; !advert.At.Before(since) {
		master.Priority = advert.Priority
	}
	if master.Priority == 0 && master.Report != nil {
		master.Priority = master.Report.Priority
	}
	return master
}
