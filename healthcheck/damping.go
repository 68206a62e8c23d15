package healthcheck

import (
	"math"
	"time"
)

const (
	// flapHalfLife is the time after which a fall (a change from up to down) counts only half as much.
	flapHalfLife = 5 * time.Minute
	// flapThreshold is the Flaps.Level at which damping starts to raise Rise. Two falls stay below it, and so do three
	// that are several minutes apart.
	flapThreshold = 2.5
	// flapLimit is the maximum number of times that Rise is doubled.
	flapLimit = 3
)

// Flaps records how often a target went from up to down. Each time adds one to the level, which halves
// every five minutes. The zero value is a target that never went down.
type Flaps struct {
	Level float64   `json:"level,omitempty"`
	At    time.Time `json:"at,omitzero"` // the time to which Level refers
}

// at returns the level at the time now.
func (f Flaps) at(now time.Time) float64 {
	if f.Level <= 0 {
		return 0
	}
	age := max(0, now.Sub(f.At))
	halfLives := age.Seconds() / flapHalfLife.Seconds()
	return f.Level * math.Exp2(-halfLives)
}

// Fell returns f updated for a target that has gone down at now.
func (f Flaps) Fell(now time.Time) Flaps { return Flaps{Level: f.at(now) + 1, At: now} }

// Rise returns the number of successes after which the target is up again. Normally that is the parameter rise. If the
// target went down often, it is two, four or eight times as many.
func (f Flaps) Rise(now time.Time, rise int) int {
	over := f.at(now) - flapThreshold
	if over < 0 {
		return rise
	}
	doublings := min(int(over)+1, flapLimit)
	return rise << doublings
}
