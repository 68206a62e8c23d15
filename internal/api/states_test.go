package api

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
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
	if s.Pair.Well() || vrrpstate.Holds(s.Routers[0].State) || Healthy(s.Services[0].Real[0].Health) {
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
		if Health(test.check) != test.want || test.tracker.String() != test.want {
			t.Errorf("a check is %q and a tracker %q, want %q", test.check, test.tracker, test.want)
		}
	}
}

// Programs of other modules get a Status from lab.Node.Status. They cannot name its types, and use states as strings.
func TestWordsInTheStatusArePlainStrings(t *testing.T) {
	words := map[string]any{
		"the verdict":                   Status{}.Pair.State,
		"the state of a virtual router": RouterStatus{}.State,
		"the state of an anycast block": AnycastStatus{}.State,
		"the state of a pool":           PoolStatus{}.State,
		"the health of a real server":   RealStatus{}.Health,
		"the forwarding mode":           ServiceStatus{}.Forward,
	}
	for name, word := range words {
		if _, plain := word.(string); !plain {
			t.Errorf("%s has the type %T, want string", name, word)
		}
	}
}
