package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/track"
)

func TestWordsOfANewerNodeDecode(t *testing.T) {
	const text = `{
		"pair": {"state": "novel"},
		"routers": [{"state": "novel", "nodes": [{"state": "novel"}], "trackers": [{"state": "novel"}]}],
		"anycast": [{"state": "novel"}],
		"directors": [{"routers": [{"state": "novel"}]}],
		"services": [{
			"forward": "novel",
			"pool": {"state": "novel"},
			"real": [{"health": "novel", "checks": [{"health": "novel"}]}]
		}]
	}`
	var s Status
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		t.Fatal(err)
	}
	again, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := strings.Count(string(again), "novel"), strings.Count(text, "novel"); got != want {
		t.Errorf("%d of %d words are kept: %s", got, want, again)
	}
	if s.Pair.Well() || s.Routers[0].State.Holds() || s.Services[0].Real[0].Health.Good() {
		t.Errorf("an unknown word counts as good: %s", again)
	}
}

// The status converts the results of checks and trackers by their words.
func TestHealthHasTheWordsOfChecksAndTrackers(t *testing.T) {
	tests := []struct {
		check   healthcheck.Status
		tracker track.Status
		want    Health
	}{
		{healthcheck.Up, track.Up, HealthUp},
		{healthcheck.Down, track.Down, HealthDown},
		{healthcheck.Unknown, track.Unknown, HealthUnknown},
	}
	for _, test := range tests {
		if Health(test.check) != test.want || Health(test.tracker.String()) != test.want {
			t.Errorf("a check is %q and a tracker %q, want %q", test.check, test.tracker, test.want)
		}
	}
}
