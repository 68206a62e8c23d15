package elections

import "github.com/haldir-lb/haldir/internal/daemon/policy"

// Saved is what the policy remembers, for the next director process.
type Saved struct {
	Routers  map[string]policy.Memory  `json:"routers,omitempty"`
	Trackers map[string]policy.Tracker `json:"trackers,omitempty"`
}

// Saved returns what the policy remembers now.
func (e *Set) Saved() Saved {
	s := Saved{Trackers: e.Trackers.memory}
	for name, d := range e.Decisions {
		if !d.Routine() {
			put(&s.Routers, name, d.Memory)
		}
	}
	return s
}

// Resume continues with the result of Saved in an earlier process. It must precede the first Advance.
func (e *Set) Resume(s Saved) {
	e.Trackers.memory = s.Trackers
	for name, memory := range s.Routers {
		e.Decisions[name] = policy.Decision{Memory: memory}
	}
}
