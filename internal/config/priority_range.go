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
	// Out is true if the node can become ineligible.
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
	s := PriorityRange{}
	for _, t := range c.Trackers(v) {
		f := t.Factor()
		s.Out = s.Out || f.Disables()
		low = low + f.Worst()
		high = high + f.Best()
		healthy = healthy + max(f.Weight, 0)
		effect := "out"
		switch {
		case f.Reads:
			effect = "-253..+254, or out"
		case f.Disables():
		case base == track.Owner:
			effect = "nothing"
		case f.Weight > 0:
			effect = fmt.Sprintf("%+d while up", f.Weight)
		default:
			effect = fmt.Sprintf("%+d", f.Weight)
		}
		s.Worst = append(s.Worst, TrackerEffect{Tracker: t.Name(), Effect: effect})
	}
	s.Low = track.Clamp(base, low)
	s.High = track.Clamp(base, high)
	s.Healthy = track.Clamp(base, healthy)
	if base == track.Owner {
		s.Low = track.Owner
		s.High = track.Owner
		s.Healthy = track.Owner
	}
	return s
}
