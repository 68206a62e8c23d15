package vrrp

import (
	"net/netip"
	"time"
)

// Preemption holds the RouterConfig fields that decide when a backup replaces a running master. See [RouterConfig] for
// what each one means.
type Preemption struct {
	Preempt         bool          `json:"preempt"`
	PreemptDelay    time.Duration `json:"preempt_delay"`
	LastResort      bool          `json:"last_resort,omitempty"`
	DelayAfterStall bool          `json:"delay_after_stall,omitempty"`
	ReclaimBelow    uint8         `json:"reclaim_below,omitempty"`
	SkipSkew        bool          `json:"skip_skew,omitempty"`
}

// SetPreemption copies each field of p to the field with the same name in c.
func (c *RouterConfig) SetPreemption(p Preemption) {
	c.Preempt = p.Preempt
	c.PreemptDelay = p.PreemptDelay
	c.LastResort = p.LastResort
	c.DelayAfterStall = p.DelayAfterStall
	c.ReclaimBelow = p.ReclaimBelow
	c.SkipSkew = p.SkipSkew
}

// SetPreemption changes one router's preemption settings, with the same effect as calling Set with those values. It
// does nothing if the delay is negative or the router wasn't in the last Set.
func (s *Speaker) SetPreemption(router string, p Preemption) {
	if p.PreemptDelay < 0 {
		return
	}
	change := func(cfg *RouterConfig) { cfg.SetPreemption(p) }
	s.post(func(now time.Time, l *loop) { l.change(now, router, change) })
}

// MasterPriority reports the priority that a backup's master is advertising; see [Speaker.MasterPriorities].
type MasterPriority struct {
	Router   string     `json:"router"`
	Priority uint8      `json:"priority"`
	At       time.Time  `json:"at"`              // when the advert that caused this report arrived
	Master   netip.Addr `json:"master,omitzero"` // the master that the backup follows
}

// MasterPriorities makes Run call fn when a router that has become backup hears its master for the first time, when
// that master's priority changes, and when another master replaces it. It does not report a resignation. fn must not
// block.
func (s *Speaker) MasterPriorities(fn func(MasterPriority)) {
	s.post(func(_ time.Time, l *loop) { l.onMasterPriority = fn })
}

// reportMasterPriority calls the Speaker.MasterPriorities callback if r is a backup and its master, or the priority
// just received, differs from the last report.
func (l *loop) reportMasterPriority(now time.Time, r *router, priority uint8) {
	if l.onMasterPriority == nil || r.state() != Backup || priority == 0 {
		return
	}
	memory, master := &r.machine.asBackup, r.machine.master
	if priority == memory.reportedPriority && master == memory.reportedMaster {
		return
	}
	memory.reportedPriority = priority
	memory.reportedMaster = master
	l.onMasterPriority(MasterPriority{Router: r.cfg.Name, Priority: priority, At: now, Master: master})
}
