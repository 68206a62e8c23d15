package director

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/elections"
	"github.com/haldir-lb/haldir/internal/daemon/verdictwatch"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// A node is upgraded while a failed server drains. That drain does not begin again.
func TestDrainOfAFailedServerOfEarlierReleasesIsResumed(t *testing.T) {
	testenv.StorySince(t, "0.8.0", "failed", func(t *testing.T, story string) {
		synctest.Test(t, func(t *testing.T) {
			n, recorded := resumeNode(t, story, "failed.json")
			want := recorded.Services[0].Real[1].DrainsUntil
			if got := n.secondServer().DrainsUntil; got.IsZero() || !got.Equal(want) {
				t.Errorf("the server drains until %v, want %v", got, want)
			}
		})
	})
}

// A node is upgraded in a peak of load. Its tracker keeps the longer timeout, and the time at which that began.
func TestPatienceOfEarlierReleasesIsResumed(t *testing.T) {
	testenv.StorySince(t, "0.8.0", "patient", func(t *testing.T, story string) {
		synctest.Test(t, func(t *testing.T) {
			var recorded elections.Saved
			testenv.Must(t, json.Unmarshal(testenv.Recorded(t, story, "run", "policy.json"), &recorded))
			n, status := resumeNode(t, story, "policy.json")
			target := status.Routers[0].Trackers[0].Target
			var timeout time.Duration
			var since time.Time
			n.onLoop(func() {
				timeout = n.director.elections.Trackers.Timeouts[target]
				since = n.director.elections.Saved().Trackers[target].PatientSince
			})
			want := recorded.Trackers[target].PatientSince
			if timeout == 0 || !since.Equal(want) {
				t.Errorf("the tracker is patient since %v with the timeout %v, want since %v", since, timeout, want)
			}
		})
	})
}

// A node that is upgraded after a pause still knows when the pause happened.
func TestPauseOfEarlierReleasesIsRemembered(t *testing.T) {
	testenv.StorySince(t, "0.10.0", "paused", func(t *testing.T, story string) {
		synctest.Test(t, func(t *testing.T) {
			var recorded elections.Saved
			testenv.Must(t, json.Unmarshal(testenv.Recorded(t, story, "run", "policy.json"), &recorded))
			n, _ := resumeNode(t, story, "policy.json")
			var got time.Time
			n.onLoop(func() { got = n.director.elections.Saved().Routers["edge"].PausedAt })
			if want := recorded.Routers["edge"].PausedAt; got.IsZero() || !got.Equal(want) {
				t.Errorf("the node paused at %v, want %v", got, want)
			}
		})
	})
}

// A node is upgraded during an outage. It still knows which parts of the verdict it has reported.
func TestTroublesOfEarlierReleasesAreResumed(t *testing.T) {
	testenv.StorySince(t, "0.8.0", "failed", func(t *testing.T, story string) {
		synctest.Test(t, func(t *testing.T) {
			var recorded savedVerdict
			testenv.Must(t, json.Unmarshal(testenv.Recorded(t, story, "run", "verdict.json"), &recorded))
			n, _ := resumeNode(t, story, "verdict.json")
			var got verdictwatch.Troubles
			n.onLoop(func() { got = n.director.peerTable.verdict.Troubles() })
			if len(got) == 0 || !maps.Equal(got, recorded.Troubles) {
				t.Errorf("the reported troubles are %v, want %v", got, recorded.Troubles)
			}
		})
	})
}

// A node is upgraded without its default route, and hears no other node to compare it with.
func TestLostRouteOfEarlierReleasesIsResumed(t *testing.T) {
	testenv.StorySince(t, "0.13.0", "lost-route", func(t *testing.T, story string) {
		synctest.Test(t, func(t *testing.T) {
			n := newRecordedNode(t, vrrptest.NewLAN(), story, "lvs1")
			n.setRoute("")
			n.start()
			settle(3 * election)
			n.killDirector()
			_ = n.endDirector()
			saved := testenv.Recorded(t, story, "run", "lacks.json")
			testenv.Must(t, os.WriteFile(filepath.Join(n.runDir, "lacks.json"), saved, 0o600))
			n.startDirector()
			n.reportLinks()
			settle(givesWayWithin)
			if got := n.priority(); got != vrrp.LastResort {
				t.Errorf("the priority is %d, want that of a last resort", got)
			}
		})
	})
}

// resumeNode starts lvs1 without a peer. At the time of the recording, it replaces the director. The new one finds the
// recorded health, and one file of the run directory. resumeNode also returns the recorded status.
func resumeNode(t *testing.T, story, file string) (*testNode, api.Status) {
	t.Helper()
	var status api.Status
	testenv.Must(t, json.Unmarshal(testenv.Recorded(t, story, "status.json"), &status))
	const startup = 2 * time.Minute // for the election and the end of the first director
	time.Sleep(time.Until(status.At) - startup)
	n := newRecordedNode(t, vrrptest.NewLAN(), story, "lvs1")
	n.start()
	settle(3 * election)
	n.killDirector()
	_ = n.endDirector()
	settle(time.Until(status.At))

	health := testenv.Recorded(t, story, "state", "health.json")
	testenv.Must(t, os.WriteFile(filepath.Join(n.state, "health.json"), health, 0o600))
	saved := testenv.Recorded(t, story, "run", file)
	testenv.Must(t, os.WriteFile(filepath.Join(n.runDir, file), saved, 0o600))
	n.startDirector()
	settle(time.Second)
	return n, status
}
