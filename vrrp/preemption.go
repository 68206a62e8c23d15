package vrrp

import "time"

// Preemption is the part of a RouterConfig that says when a backup replaces a running master. Each field is described
// there.
type Preemption struct {
	Preempt      bool          `json:"preempt"`
	PreemptDelay time.Duration `json:"preempt_delay"`
	LastResort   bool          `json:"last_resort,omitempty"`
}

// SetPreemption replaces the fields that a Preemption has.
func (c *RouterConfig) SetPreemption(p Preemption) {
	c.Preempt = p.Preempt
	c.PreemptDelay = p.PreemptDelay
	c.LastResort = p.LastResort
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
