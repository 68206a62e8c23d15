package config

import (
	"fmt"

	"github.com/haldir-lb/haldir/internal/track"
)

// PriorityRange is the effect that the trackers of a virtual router can have on a node.
type PriorityRange struct {
	// Low and High bound the effective priority.
	Low  uint8 `json:"low"`
	High uint8 `json:"high"`
	// Healthy is the priority while all trackers are up and no tracked file contains a number.
	Healthy uint8 `json:"healthy"`
	// Out is true if a tracker can make the node ineligible, which takes it out of the election.
	Out bool `json:"out"`
	// Worst lists the worst effect of each tracker: "out", or the change of the priority.
	Worst []TrackerEffect `json:"worst,omitempty"`
}

// TrackerEffect is the effect of one tracker.
type TrackerEffect struct {
	Tracker string `json:"tracker"`
	Effect  string `json:"effect"`
	// Factor is the tracker that Effect describes.
	Factor track.Factor `json:"-"`
}

// PriorityRange returns the effect that the trackers of a virtual router can have on a node with a
// base priority. Don't modify the result's Worst.
func (c *Config) PriorityRange(v VRRP, base uint8) PriorityRange {
	var effects trackerEffects
	switch facts := c.factsOf(v.Name); {
	case facts == nil:
		effects = sumEffects(v.Track, base == track.Owner)
	case base == track.Owner:
		effects = facts.effectsOnOwner()
	default:
		effects = facts.effects()
	}

	result := PriorityRange{
		Low:     track.Clamp(base, int(base)+effects.low),
		High:    track.Clamp(base, int(base)+effects.high),
		Healthy: track.Clamp(base, int(base)+effects.healthy),
		Out:     effects.out,
		Worst:   effects.worst,
	}
	if base == track.Owner {
		result.Low = track.Owner
		result.High = track.Owner
		result.Healthy = track.Owner
	}
	return result
}

// trackerEffects is a PriorityRange relative to the base priority.
type trackerEffects struct {
	low, high, healthy int
	out                bool
	worst              []TrackerEffect
}

func sumEffects(trackers []Tracker, isOwner bool) (sum trackerEffects) {
	for _, t := range trackers {
		f := t.Factor()
		sum.out = sum.out || f.Disables()
		sum.low += f.Worst()
		sum.high += f.Best()
		sum.healthy += max(f.Weight, 0)
		sum.worst = append(sum.worst, TrackerEffect{Tracker: t.Name(), Effect: worstEffect(f, isOwner), Factor: f})
	}
	return sum
}

// worstEffect returns the text for TrackerEffect.Effect.
func worstEffect(f track.Factor, isOwner bool) string {
	switch {
	case f.NumberFromFile:
		return "-253..+254, or out"
	case f.Disables():
		return "out"
	case isOwner:
		return "nothing"
	case f.Weight > 0:
		return fmt.Sprintf("%+d while up", f.Weight)
	}
	return fmt.Sprintf("%+d", f.Weight)
}
