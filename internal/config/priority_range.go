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
}

// PriorityRange returns the effect that the trackers of a virtual router can have on a node with a
// base priority.
func (c *Config) PriorityRange(v VRRP, base uint8) PriorityRange {
	low := int(base)
	high := int(base)
	healthy := int(base)
	result := PriorityRange{}
	for _, t := range c.Trackers(v) {
		f := t.Factor()
		result.Out = result.Out || f.Disables()
		low += f.Worst()
		high += f.Best()
		healthy += max(f.Weight, 0)
		result.Worst = append(result.Worst, TrackerEffect{Tracker: t.Name(), Effect: worstEffect(f, base)})
	}

	result.Low = track.Clamp(base, low)
	result.High = track.Clamp(base, high)
	result.Healthy = track.Clamp(base, healthy)
	if base == track.Owner {
		result.Low = track.Owner
		result.High = track.Owner
		result.Healthy = track.Owner
	}
	return result
}

// worstEffect returns the text for TrackerEffect.Effect.
func worstEffect(f track.Factor, base uint8) string {
	switch {
	case f.NumberFromFile:
		return "-253..+254, or out"
	case f.Disables():
		return "out"
	case base == track.Owner:
		return "nothing"
	case f.Weight > 0:
		return fmt.Sprintf("%+d while up", f.Weight)
	}
	return fmt.Sprintf("%+d", f.Weight)
}
