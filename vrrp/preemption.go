package vrrp

import (
	"net/netip"
	"time"
)

// Preemption is the part of a RouterConfig that says when a backup replaces a running master. Each field is described
// there.
type Preemption struct {
	Preempt         bool          `json:"preempt"`
	PreemptDelay    time.Duration `json:"preempt_delay"`
	LastResort      bool          `json:"last_resort,omitempty"`
	DelayAfterStall bool          `json:"delay_after_stall,omitempty"`
	ReclaimBelow    uint8         `json:"reclaim_below,omitempty"`
}

// SetPreemption replaces the fields that a Preemption has.
func (c *RouterConfig) SetPreemption(p Preemption) {
	c.Preempt = p.Preempt
	c.PreemptDelay = p.PreemptDelay
	c.LastResort = p.LastResort
	c.DelayAfterStall = p.DelayAfterStall
	c.ReclaimBelow = p.ReclaimBelow
}

// SetPreemption changes the preemption of one router, as a Set with these values would. It ignores a negative delay,
// and routers that were not in the last Set.
func (s *Speaker) SetPreemption(router string, p Preemption) {
	if p.PreemptDelay < 0 {
		return
	}
	change := func(cfg *RouterConfig) { cfg.SetPreemption(p) }
	s.post(func(now time.Time, l *loop) { l.change(now, router, change) })
}

// MasterPriority is the priority that a backup hears from its master.
type MasterPriority struct {
	Router   string     `json:"router"`
	Priority uint8      `json:"priority"`
	At       time.Time  `json:"at"`              // when the advert that caused this report arrived
	Master   netip.Addr `json:"master,omitzero"` // the master that the backup follows
}

// MasterPriorities makes Run call fn when a router that has become backup hears its master for the first time, when
// that master's priority changes, and when another master replaces it. It does not report a resignation. fn must not block.
func (s *Speaker) MasterPriorities(fn func(MasterPriority)) {
	s.post(func(_ time.Time, l *loop) { l.onMasterPriority = fn })
}

// reportMasterPriority calls the function of Speaker.MasterPriorities if an advert has news for it.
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
