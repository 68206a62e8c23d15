package status

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/track"
)

func TestVerdictReplacesOnlyTheProblemThatItNames(t *testing.T) {
	const tracker = "tcp 127.0.0.1:80"
	v := healthyView()
	v.Priorities = map[string]track.EffectivePriority{"edge": {DownServers: hindrance.Of(hindrance.ServerDown, tracker)}}
	for cause, want := range map[string]bool{tracker + " is down": true, "the firewall drops requests": false} {
		pair := api.PairStatus{State: api.PairNotServed, Lines: []string{"Not served: " + cause}}
		if got := v.verdictNames(pair, "edge", tracker); got != want {
			t.Errorf("%s: %v, want %v", cause, got, want)
		}
	}
}
