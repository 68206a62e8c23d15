package elections

import "github.com/haldir-lb/haldir/internal/daemon/policy"

// Saved is the policy's memory in the form that the director writes to disk for the process that replaces it. Routers
// is keyed by virtual router name, and Trackers by the tracker's target.
type Saved struct {
	Routers  map[string]policy.Memory  `json:"routers,omitempty"`
	Trackers map[string]policy.Tracker `json:"trackers,omitempty"`
}

// Saved returns the state to pass to Resume in the next director process. It omits routers whose memory the next advert
// would restore anyway.
func (e *Set) Saved() Saved {
	s := Saved{Trackers: e.Trackers.memory}
	for name, d := range e.Decisions {
		if !d.Routine() {
			put(&s.Routers, name, d.Memory)
		}
	}
	return s
}

// Resume restores the state that an earlier director process got from Saved. Call it before the first Advance.
func (e *Set) Resume(s Saved) {
	e.Trackers.memory = s.Trackers
	for name, memory := range s.Routers {
		e.Decisions[name] = policy.Decision{Memory: memory}
	}
}
