package testenv

import (
	"testing"
	"time"
)

func TestProbeRecordsLateSleepsOfEachProcessor(t *testing.T) {
	always, _ := StallProbe{Step: time.Millisecond, Least: -time.Hour}.Watch(t)
	never, stop := StallProbe{Step: time.Millisecond, Least: time.Hour}.Watch(t)
	for i := range Processors(t) {
		Await(t, "ten stalls", func() bool { return len(always[i].Lengths()) >= 10 })
	}
	stop()
	for _, s := range never {
		if lengths := s.Lengths(); len(lengths) > 0 {
			t.Errorf("stalls of %v, but only those of an hour count", lengths)
		}
	}
}
